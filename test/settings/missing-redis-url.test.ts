/** A replica that is meant to use Redis does not silently count alone. */
import { expect, test } from 'vitest';
import { type Environment, readSettings } from '../../src/settings/read-settings.ts';
import { weirAsync } from '../cli/run-weir.ts';
import { startAdminReplica } from '../support/admin-replica.ts';

test.each<[string, Environment]>([
  ['REDIS_SOCKET_TYPE', { REDIS_SOCKET_TYPE: 'tcp', REDIS_ADDR: 'redis:6379' }],
  ['REDIS_SOCKET_TYPE', { REDIS_SOCKET_TYPE: 'unix' }],
  ['REDIS_AUTH', { REDIS_AUTH: 'secret', REDIS_URL: '', WORKERS: 'auto', SNAPSHOT_DIR: '/data' }],
  ['REDIS_AUTH_FILE', { REDIS_AUTH_FILE: '/secret' }],
  ['REDIS_TYPE', { REDIS_TYPE: 'single' }],
  ['REDIS_TLS', { REDIS_TLS: 'true' }],
  ['REDIS_ULR', { REDIS_ULR: 'redis:6379' }],
])('%s without REDIS_URL is refused, with no note about memory: %j', (name, env) => {
  const { notes, warnings, ...result } = readSettings(env);
  expect(result).toEqual({
    problems: [expect.stringContaining(`REDIS_URL must be set, because ${name} is set. To count`)],
  });
  expect([...notes, ...warnings].join()).not.toContain('memory');
});

test.each<Environment>([
  {},
  { REDIS_URL: '', BACKEND_TYPE: 'memory' },
  { REDIS_TLS: 'false', REDIS_AUTH: '', REDIS_TYPE: '' },
  { BACKEND_TYPE: 'memory', REDIS_AUTH: 'secret', REDIS_SOCKET_TYPE: 'tcp', REDIS_TLS: 'true' },
  { REDIS_PORT: 'tcp://192.0.2.1:6379', REDIS_SERVICE_HOST: '192.0.2.1' },
])('%j counts in memory', (env) => {
  expect(readSettings(env)).toMatchObject({ settings: { redis: null } });
});

test("BACKEND_TYPE=redis selects envoyproxy/ratelimit's default socket, as the refusal says", () => {
  const result = readSettings({ REDIS_SOCKET_TYPE: 'unix', BACKEND_TYPE: 'redis' });
  expect(JSON.stringify(result)).toContain('"path":"/var/run/nutcracker/ratelimit.sock"');
});

test('commands work without the REDIS_URL that an entrypoint gives only to the service', async () => {
  const files = { 'shop.yaml': 'domain: shop\ndescriptors: []\n' };
  const { httpPort, url } = await startAdminReplica({ files });
  const ports = { PORT: httpPort, ADMIN_PORT: new URL(url).port };
  const env = { ...ports, HOST: '127.0.0.1', REDIS_AUTH: 'secret' };
  for (const command of ['health', 'domains'])
    expect(await weirAsync([command], { env })).toMatchObject({ code: 0, errors: [] });
});
