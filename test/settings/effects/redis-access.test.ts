/** The settings that exist twice: for the main Redis, and for the per-second Redis. */
// @module-tag slow
import { writeFileSync } from 'node:fs';
import { Socket } from 'node:net';
import { join, relative } from 'node:path';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { AUTO_TIMEOUT_MS_MAX } from '../../../src/core/call-timeout.ts';
import { Unit } from '../../../src/core/rules/unit.ts';
import type { Environment } from '../../../src/settings/read-settings.ts';
import { createLimitsDirectory } from '../../config/support.ts';
import { settleCharge } from '../../contract/charges.ts';
import { startTlsFront } from '../../counters/redis/tls-front.ts';
import { resolvePem } from '../../protocol/tls/pems.ts';
import { startRedisStore } from '../../service/stores/test-stores.ts';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { startRedisNode } from '../../support/redis/redis-node.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { DistantLink } from '../../support/servers/distant-link.ts';
import { GOOGLE_TOKEN, useGoogleMock } from '../../support/servers/google-mock.ts';

const WITH_PASSWORD = { args: ['--requirepass', 'secret'], password: 'secret' };
/** Redis cannot verify an IAM token, so this user accepts any password. */
const WITH_IAM_USER = { args: ['--user', 'weir', 'on', 'nopass', '~*', '+@all'] };
const IAM = {
  TLS: 'true',
  AWS_IAM_AUTH: 'true',
  AWS_IAM_CACHE_NAME: 'orders',
  AWS_IAM_USER_ID: 'weir',
};

describe.each([
  { prefix: 'REDIS', other: 'REDIS_PERSECOND', unit: Unit.WEEK },
  { prefix: 'REDIS_PERSECOND', other: 'REDIS', unit: Unit.SECOND },
])('$prefix', ({ prefix, other, unit }) => {
  /** The names in `own` get the prefix. The other Redis is a plain server, which must stay reachable too. */
  async function expectCounted(port: number, own: Environment, shared: Environment = {}) {
    const suffixes = Object.entries({ URL: `127.0.0.1:${port}`, TIMEOUT: '1m', ...own });
    const { guard } = await startRedisStore({
      REDIS_PERSECOND: 'true',
      [`${other}_URL`]: `127.0.0.1:${(await startOwnRedis()).port}`,
      ...Object.fromEntries(suffixes.map(([suffix, value]) => [`${prefix}_${suffix}`, value])),
      ...shared,
    });
    const counted = await settleCharge(guard, { key: 'k', unit });
    expect(counted).toMatchObject({ after: 1, degraded: null });
  }

  async function captureIamToken(own: Environment, shared: Environment): Promise<URL> {
    await using server = await startRedis(WITH_IAM_USER);
    await using front = await startTlsFront(server.port);
    const keys = { AWS_ACCESS_KEY_ID: 'AKID', AWS_SECRET_ACCESS_KEY: 'secret' };
    const env = { ...keys, REDIS_TLS_CACERT: resolvePem('ca'), ...shared };
    await expectCounted(front.port, { ...IAM, ...own }, env);
    const token = /\S+X-Amz-Signature\S+/.exec(Buffer.concat(front.chunks).toString());
    return new URL(`http://${token?.[0]}`);
  }

  test('_AUTH logs in', async () => {
    await using server = await startRedis(WITH_PASSWORD);
    await expectCounted(server.port, { AUTH: 'secret' });
  });

  test('_AUTH_FILE logs in', async () => {
    await using server = await startRedis(WITH_PASSWORD);
    const directory = createLimitsDirectory({ auth: 'secret\n' });
    await expectCounted(server.port, { AUTH_FILE: join(directory, 'auth') });
  });

  test('_GCP_IAM_AUTH logs in with a Google token', async () => {
    await useGoogleMock();
    const args = ['--requirepass', GOOGLE_TOKEN];
    await using server = await startRedis({ args, password: GOOGLE_TOKEN });
    await expectCounted(server.port, { GCP_IAM_AUTH: 'true' });
  });

  test('_SOCKET_TYPE=unix accepts a relative path', async () => {
    const path = join(createLimitsDirectory(), 'redis.sock');
    await using server = await startRedis({ args: ['--unixsocket', path] });
    await expectCounted(server.port, { SOCKET_TYPE: 'unix', URL: relative('.', path) });
  });

  test('_TYPE and _SENTINEL_AUTH find the primary through a Sentinel with a password', async () => {
    await using server = await startRedis();
    const file = join(createLimitsDirectory(), 'sentinel.conf');
    const monitor = `sentinel monitor rl 127.0.0.1 ${server.port} 1`;
    const sentinel = await startRedisNode({
      name: 'sentinel',
      args: (port) => {
        writeFileSync(file, `port ${port}\nbind 127.0.0.1\n${monitor}\n`);
        return [file, '--sentinel'];
      },
    });
    onTestFinished(async () => {
      await sentinel.kill();
    });
    await sentinel.call('ACL', 'SETUSER', 'default', 'resetpass', '>secret');
    await expectCounted(server.port, {
      TYPE: 'SENTINEL',
      URL: `rl,${sentinel.address}`,
      SENTINEL_AUTH: 'secret',
    });
  });

  test.each([{ TIMEOUT: '1m' }, { TIMEOUT: '1ms', IO_TIMEOUT: '1m' }])(
    '%j waits longer than the default timeout',
    async (timeouts) => {
      await using server = await startRedis();
      await using link = await DistantLink.start(server.port, AUTO_TIMEOUT_MS_MAX + 100);
      await expectCounted(link.port, timeouts);
    },
  );

  test('_TCP_KEEPALIVE applies to the connection', async () => {
    await using server = await startRedis();
    const spy = vi.spyOn(Socket.prototype, 'setKeepAlive');
    onTestFinished(() => spy.mockRestore());
    await expectCounted(server.port, { TCP_KEEPALIVE: '7s' });
    const { calls, contexts } = spy.mock;
    const sockets = contexts.filter((_, index) => calls[index]?.[1] === 7000) as Socket[];
    expect(sockets.at(-1)?.remotePort).toBe(server.port);
  });

  test('_TLS and _AWS_IAM_* send a token for the cache, user and region', async () => {
    const own = { AWS_IAM_REGION: 'eu-west-1', AWS_IAM_SERVERLESS: 'true' };
    const { host, searchParams } = await captureIamToken(own, { AWS_REGION: 'us-east-2' });
    expect(host).toBe('orders');
    expect(Object.fromEntries(searchParams)).toMatchObject({
      User: 'weir',
      ResourceType: 'ServerlessCache',
      'X-Amz-Credential': expect.stringMatching(/^AKID\/\d+\/eu-west-1\//),
    });
  });

  test.each(['AWS_REGION', 'AWS_DEFAULT_REGION'])(
    'a token is for a replication group in %s by default',
    async (name) => {
      const { searchParams } = await captureIamToken({}, { [name]: 'us-east-2' });
      expect(searchParams.get('X-Amz-Credential')).toContain('/us-east-2/');
      expect(searchParams.has('ResourceType')).toBe(false);
    },
  );
});
