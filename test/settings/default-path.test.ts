import { expect, test } from 'vitest';
import { readSettings } from '../../src/settings/read-settings.ts';

const REDIS = { REDIS_URL: 'redis:6379' };
const UNWATCHED = { RUNTIME_WATCH_ROOT: 'false' };
const DEFAULT_PATH = { directory: '/srv/runtime_data/current/config' };
const EXAMPLES = { directoryFrom: 'shipped' };

test.each([
  [REDIS, true, { ...DEFAULT_PATH, watchRoot: '/srv/runtime_data/current' }],
  [UNWATCHED, true, { ...DEFAULT_PATH, watchRoot: null }],
  [{}, true, EXAMPLES],
  [{ ...REDIS, ...UNWATCHED }, false, EXAMPLES],
  [{ ...REDIS, ...UNWATCHED, LIMITS_DIRECTORY: '/own' }, true, { directory: '/own' }],
])("the limits of %j, if envoyproxy/ratelimit's default path exists: %s", (env, exists, limits) => {
  const result = readSettings(env, (path) => exists && path === '/srv/runtime_data');
  expect(result).toMatchObject({ settings: { limits } });
});
