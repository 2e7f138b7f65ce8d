/** Tests real-world setups: renamed commands, credential files, load balancers and wrong ports. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type Server } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { afterAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { buildClientOptions } from '../../../../src/counters/redis/connection/peer-options.ts';
import type { RedisEvent } from '../../../../src/counters/redis/redis-options.ts';
import { encodeAsPowerShell } from '../../../config/support.ts';
import { sendCharge } from '../../../contract/charges.ts';
import { resolvePem } from '../../../protocol/tls/pems.ts';
import { until } from '../../../support/child.ts';
import { type RedisNode, startRedisNode } from '../../../support/redis/redis-node.ts';
import { startRedis } from '../../../support/redis/redis-server.ts';
import { type OpenedStore, type OpenOptions, openStore } from '../fixture.ts';
import { startTlsFront } from '../tls-front.ts';

const home = mkdtempSync(join(tmpdir(), 'weir-as-found-'));
afterAll(() => rmSync(home, { recursive: true }));

/** Opens a store that is closed when the test ends. */
async function open(port: number, options: OpenOptions = {}): Promise<OpenedStore> {
  const opened = await openStore({ port, ...options });
  onTestFinished(() => opened[Symbol.asyncDispose]());
  return opened;
}

const REFUSED = { expectsError: true };

function getErrorClasses(events: readonly RedisEvent[]): (string | undefined)[] {
  return events.filter(({ kind }) => kind === 'error').map(({ row }) => row?.name);
}

describe('with renamed or forbidden commands', () => {
  test('counts without the optional commands', async () => {
    const removed = ['INFO', 'CLIENT', 'HELLO', 'COMMAND', 'ROLE', 'PING', 'CONFIG', 'SCRIPT'];
    // Keep PING, because the test uses it to wait for the server.
    const args = removed.filter((name) => name !== 'PING').flatMap((name) => removeCommand(name));
    await using server = await startRedis({ args });
    const { store, events, failure } = await open(server.port);
    expect(failure).toBeNull();
    expect(await sendCharge(store, { key: 'k' })).toBe('0>1');
    expect(getErrorClasses(events).filter((name) => name !== 'noscript')).toEqual([]);
  });

  test('is not ready and reports the reason if EVAL is missing', async () => {
    await using server = await startRedis({ args: removeCommand('EVAL') });
    const { store, events, failure } = await open(server.port, REFUSED);
    expect(failure).toMatch(/unknown command/);
    expect(store.isHealthy).toBe(false);
    expect(getErrorClasses(events)).toEqual(['unknown_command']);
  });

  test('keeps ioredis from writing to the console', async () => {
    const spies = (['warn', 'error', 'log'] as const).map((name) =>
      vi.spyOn(console, name).mockImplementation(() => {}),
    );
    onTestFinished(() => void vi.restoreAllMocks());
    await using server = await startRedis();
    const admin = new Redis(server.port, { retryStrategy: () => null });
    await admin.acl('SETUSER', 'u', 'on', '>p', '~*', '+@all', '-@dangerous');
    const login = { username: 'u', password: 'p' };
    expect((await open(server.port, login)).failure).toBeNull();
    // An unnecessary password doesn't block the connection, and Weir reports it itself.
    const needless = await open(server.port, { password: 'needless' });
    expect(needless.failure).toBeNull();
    expect(getErrorClasses(needless.events)).toEqual(['no_password']);
    for (const { mock } of spies) expect(mock.calls).toEqual([]);
    admin.disconnect();
  });
});

function removeCommand(name: string): string[] {
  return ['--rename-command', name, ''];
}

async function startSentinel(): Promise<RedisNode> {
  const file = join(home, 'sentinel.conf');
  const sentinel = await startRedisNode({
    name: 'sentinel',
    args: (port) => {
      writeFileSync(file, `port ${port}\nbind 127.0.0.1\nsentinel monitor rl 127.0.0.1 1 1\n`);
      return [file, '--sentinel'];
    },
  });
  onTestFinished(async () => {
    await sentinel.kill();
  });
  return sentinel;
}

test('reports that the address is a Sentinel, and stays unhealthy', async () => {
  const sentinel = await startSentinel();
  const { store, events, failure } = await open(sentinel.port, REFUSED);
  expect(failure).toMatch(/the server is a Sentinel that monitors rl$/);
  expect(store.isHealthy).toBe(false);
  expect(events[0]?.row?.advice).toContain('REDIS_TYPE=SENTINEL');
});

test('reports that a configured Sentinel is a Redis server', async () => {
  await using server = await startRedis();
  const address = { primary: 'rl', sentinels: [{ host: '127.0.0.1', port: server.port }] };
  const { events } = await open(0, { address, ...REFUSED });
  expect(events[0]?.row?.advice).toContain('The server is not a Sentinel');
});

test('names REDIS_SENTINEL_AUTH if a Sentinel requires a password', async () => {
  const sentinel = await startSentinel();
  await sentinel.call('ACL', 'SETUSER', 'default', 'resetpass', '>p');
  const address = { primary: 'rl', sentinels: [{ host: '127.0.0.1', port: sentinel.port }] };
  const { events } = await open(0, { address, ...REFUSED });
  expect(events[0]?.row).toMatchObject({ name: 'noauth' });
  expect(events[0]?.row?.advice).toContain('set REDIS_SENTINEL_AUTH');
});

test('counts every immediately closed connection, but throttles the events', async () => {
  const balancer: Server = createServer((socket) => socket.on('error', () => {}).end());
  await new Promise<void>((resolve) => balancer.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => void balancer.close());
  const { port } = balancer.address() as { port: number };
  const { events, errors, failure } = await open(port, { ...REFUSED, retryMaxMs: 20 });
  expect(failure).toMatch(/the peer closed the connection during the handshake$/);
  await until(
    () => [...errors.entries()].map(({ labels, value }) => [labels.class, value] as const),
    ([first]) => first?.[0] === 'hung_up' && first[1] >= 10,
  );
  expect(getErrorClasses(events)).toEqual(['hung_up']);
});

test('survives a second socket error', async () => {
  await using server = await startRedis();
  const address = { host: '127.0.0.1', port: server.port };
  const timeouts = { connectTimeoutMs: 5000, silenceMaxMs: 5000 };
  const redis = new Redis(buildClientOptions({ address, tls: null, ...timeouts }));
  const seen: string[] = [];
  redis.on('error', (error: Error) => seen.push(error.message));
  await redis.connect();
  redis.stream.emit('error', new Error('certificate refused'));
  // For example, a TLS alert that was already in transit.
  redis.stream.emit('error', new Error('alert'));
  expect(seen).toEqual(['certificate refused']);
  redis.disconnect();
});

describe('a credential file', () => {
  const path = join(home, 'auth');
  const fastRetry = { authFile: path, retryMaxMs: 50 };

  test('is reread for each connection', async () => {
    await using server = await startRedis({ args: ['--requirepass', 'one'], password: 'one' });
    writeFileSync(path, ' one\n');
    const { store, failure } = await open(server.port, fastRetry);
    expect(failure).toBeNull();
    const admin = new Redis(server.port, { password: 'one', retryStrategy: () => null });
    await admin.acl('SETUSER', 'bob', 'on', '>two:three', '~*', '+@all');
    writeFileSync(path, 'bob:two:three');
    await admin.config('SET', 'requirepass', 'other');
    const before = store.reconnects;
    await admin.call('CLIENT', 'KILL', 'TYPE', 'normal', 'SKIPME', 'yes');
    await expect.poll(() => store.reconnects).toBeGreaterThan(before);
    expect(await sendCharge(store, { key: 'k' })).toBe('0>1');
    expect(await admin.client('LIST')).toContain('user=bob');
    admin.disconnect();
  });

  test('can be written by PowerShell', async () => {
    await using server = await startRedis({ args: ['--requirepass', 'one'], password: 'one' });
    writeFileSync(path, encodeAsPowerShell('one\n'));
    const { store, failure } = await open(server.port, { ...fastRetry, ...REFUSED });
    expect(failure).toBeNull();
    expect(await sendCharge(store, { key: 'k' })).toBe('0>1');
  });

  test.each([
    ['missing', () => rmSync(path, { force: true }), /auth cannot be read: ENOENT$/],
    ['empty', () => writeFileSync(path, '\n'), /redis credential file .*auth is empty$/],
  ])('is retried while it is %s', async (_what, prepare, text) => {
    await using server = await startRedis({ args: ['--requirepass', 'p'], password: 'p' });
    prepare();
    const { store, events, failure } = await open(server.port, { ...fastRetry, ...REFUSED });
    expect(failure).toMatch(text);
    expect(getErrorClasses(events)).toEqual(['auth_file']);
    writeFileSync(path, 'p');
    await expect.poll(() => store.isHealthy).toBe(true);
  });
});

describe('TLS', () => {
  const tls = { caPath: null, certPath: null, keyPath: null, skipsHostnameVerification: false };
  const withCa = { ...tls, caPath: resolvePem('ca') };

  test('sends SNI for a host name but not for an IP address', { tags: 'slow' }, async () => {
    await using server = await startRedis();
    await using front = await startTlsFront(server.port);
    const { port } = front;
    const byName = await open(0, { address: { host: 'localhost', port }, tls: withCa });
    const byAddress = await open(port, { tls: withCa });
    expect([byName.failure, byAddress.failure]).toEqual([null, null]);
    expect(front.names).toEqual(['localhost', '']);
  });

  test("accepts a seed's host name for a cluster node announced by IP address", {
    tags: 'slow',
  }, async () => {
    await using server = await startRedis();
    await using front = await startTlsFront(server.port, 'envoy');
    const withSeeds = { ...withCa, clusterHosts: ['10.0.0.1', 'envoy.test'] };
    expect((await open(front.port, { tls: withSeeds })).failure).toBeNull();
    expect(front.names).toEqual(['envoy.test']);
    const other = { ...withCa, clusterHosts: ['other.test'] };
    const { failure } = await open(front.port, { tls: other, ...REFUSED });
    expect(failure).toMatch(/127\.0\.0\.1 is not in the cert's list/);
    await using byAddress = await startTlsFront(server.port);
    expect((await open(byAddress.port, { tls: other })).failure).toBeNull();
  });

  test('trusts the system CAs in addition to a custom CA', { tags: 'slow' }, async () => {
    await using server = await startRedis();
    await using front = await startTlsFront(server.port);
    const system = { file: resolvePem('ca') };
    expect((await open(front.port, { tls: { ...tls, system } })).failure).toBeNull();
    const folders = `/nowhere:${join(resolvePem('ca'), '..')}`;
    expect((await open(front.port, { tls: { ...tls, system: { folders } } })).failure).toBeNull();
    const other = { ...tls, system, caPath: resolvePem('stranger') };
    expect((await open(front.port, { tls: other })).failure).toBeNull();
  });

  test('trusts only the custom CA if host name verification is skipped', async () => {
    await using server = await startRedis();
    await using front = await startTlsFront(server.port);
    const value = { ...tls, system: { file: resolvePem('ca') }, skipsHostnameVerification: true };
    expect((await open(front.port, { tls: value })).failure).toBeNull();
    const withOtherCa = { ...value, caPath: resolvePem('stranger') };
    const { failure, events } = await open(front.port, { tls: withOtherCa, ...REFUSED });
    expect(failure).toMatch(/certificate/);
    expect(getErrorClasses(events)).toEqual(['tls']);
  });
});
