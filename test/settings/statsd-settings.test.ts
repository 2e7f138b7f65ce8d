import { describe, expect, test } from 'vitest';
import { type Environment, readSettings } from '../../src/settings/read-settings.ts';

function readStatsd(env: Environment) {
  const result = readSettings(env);
  return 'settings' in result ? result.settings.metrics.statsd : result.problems;
}

function readNotes(env: Environment): readonly string[] {
  const result = readSettings({ LIMITS_DIRECTORY: '/limits', ...env });
  expect(result).toHaveProperty('settings');
  return result.notes;
}

describe('statsd metrics', () => {
  test('are disabled by default', () => {
    expect(readStatsd({ STATSD_PORT: 'tcp://10.0.0.1:8125', EXTRA_TAGS: 'env:prod' })).toBeNull();
    expect(readStatsd({ USE_STATSD: 'true', DISABLE_STATS: 'true' })).toBeNull();
  });

  test('are enabled by an address, unless USE_STATSD is false', () => {
    expect(readStatsd({ STATSD_HOST: '[::1]' })).toMatchObject({ dialect: 'statsd', host: '::1' });
    expect(readStatsd({ STATSD_PORT: '9125' })).toMatchObject({ host: 'localhost', port: 9125 });
    expect(readStatsd({ STATSD_HOST: 'statsd', USE_STATSD: 'false' })).toBeNull();
  });

  test("go to envoyproxy/ratelimit's default address with RUNTIME_ROOT, if a server listens", () => {
    const read = (env: Environment) => readStatsd({ RUNTIME_ROOT: '/data', ...env });
    expect(read({})).toMatchObject({ host: 'localhost', port: 8125, isOptional: true });
    for (const env of [{ USE_STATSD: 'true' }, { STATSD_PORT: '9125' }, { USE_DOG_STATSD: 'true' }])
      expect(read(env)).toMatchObject({ isOptional: false });
    for (const env of [{ USE_STATSD: 'false' }, { USE_PROMETHEUS: 'true' }, { DISABLE_STATS: '1' }])
      expect(read(env)).toBeNull();
  });

  test('find the uppercase variables of a lowercase mogrifier', () => {
    const statsd = readStatsd({
      USE_DOG_STATSD: 'true',
      USE_DOG_STATSD_MOGRIFIERS: 'hits',
      DOG_STATSD_MOGRIFIER_HITS_PATTERN: 'a',
      DOG_STATSD_MOGRIFIER_HITS_NAME: 'b',
    });
    expect(statsd).toMatchObject({ mogrifiers: [{ pattern: 'a', to: 'b' }] });
  });

  test('produce a note if STATSD_HOST is set with USE_PROMETHEUS', () => {
    const expected = ['STATSD_HOST has no effect while USE_PROMETHEUS is true'];
    expect(readNotes({ STATSD_HOST: 'statsd', USE_PROMETHEUS: 'true' })).toEqual(expected);
    expect(readNotes({ STATSD_HOST: 'statsd', USE_STATSD: 'false' })).toEqual([]);
    expect(readNotes({ STATSD_HOST: 'statsd', DISABLE_STATS: 'true' })).toEqual([]);
  });

  test('use TCP and the envoyproxy/ratelimit address by default', () => {
    expect(readStatsd({ USE_STATSD: 'true' })).toEqual({
      dialect: 'statsd',
      protocol: 'tcp',
      host: 'localhost',
      port: 8125,
      isOptional: false,
      everyMs: 10_000,
      tags: [],
      mogrifiers: [],
    });
  });

  test('have tags sorted by name, with separators replaced', () => {
    const env = { USE_STATSD: 'true', EXTRA_TAGS: 'team:edge,env:a.b:c|d,none:' };
    expect(readStatsd(env)).toMatchObject({
      tags: [
        ['env', 'a_b_c_d'],
        ['team', 'edge'],
      ],
    });
  });

  test('skip a malformed tag instead of failing at startup', () => {
    const env = { USE_STATSD: 'true', EXTRA_TAGS: 'env,team:edge' };
    expect(readStatsd(env)).toMatchObject({ tags: [['team', 'edge']] });
    expect(readNotes(env)).toEqual([
      'EXTRA_TAGS must be name:value pairs, so "env" is ignored; for example EXTRA_TAGS=env:prod,team:edge',
    ]);
  });

  test('have a minimum flush interval', () => {
    const env = { USE_STATSD: 'true', STATS_FLUSH_INTERVAL: '0' };
    expect(readStatsd(env)).toMatchObject({ everyMs: 100 });
    expect(readNotes(env)).toEqual(['STATS_FLUSH_INTERVAL is below the minimum: using 100ms']);
  });
});

describe('Datadog metrics', () => {
  test('use UDP and the standard Datadog tags', () => {
    const env = { USE_DOG_STATSD: 'true', DD_ENV: 'prod', DD_VERSION: '7', EXTRA_TAGS: 'a:b' };
    expect(readStatsd(env)).toMatchObject({
      dialect: 'dogstatsd',
      protocol: 'udp',
      tags: [
        ['env', 'prod'],
        ['version', '7'],
        ['a', 'b'],
      ],
    });
  });

  test('read mogrifiers by name and note their missing parts', () => {
    const env = {
      USE_DOG_STATSD: 'true',
      USE_DOG_STATSD_MOGRIFIERS: 'A,B',
      DOG_STATSD_MOGRIFIER_A_PATTERN: '^a$',
      DOG_STATSD_MOGRIFIER_A_NAME: 'x',
      DOG_STATSD_MOGRIFIER_A_TAGS: 'p:$1,q:r',
    };
    expect(readNotes(env)).toEqual([
      'no PATTERN specified for mogrifier B: set DOG_STATSD_MOGRIFIER_B_PATTERN',
      'no NAME specified for mogrifier B: set DOG_STATSD_MOGRIFIER_B_NAME',
    ]);
    expect(readStatsd(env)).toHaveProperty('mogrifiers', [
      { name: 'A', pattern: '^a$', to: 'x', tags: ['p:$1', 'q:r'] },
    ]);
  });
});

test('ignores a port variable that Kubernetes set for a Service, with a note', () => {
  const result = readSettings({
    STATSD_PORT: 'tcp://10.96.0.7:9125',
    GRPC_PORT: 'tcp://10.0.0.1:1',
  });
  expect(result).toHaveProperty('settings.server.grpc.port', 8081);
  expect(result.notes).toContainEqual(
    'STATSD_PORT="tcp://10.96.0.7:9125" is a Kubernetes service link and is ignored: ' +
      'using 8125. Set enableServiceLinks: false in the pod spec to remove such variables.',
  );
});
