import { mkdtempSync, rmSync } from 'node:fs';
import { createServer, type Server, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { expect, test } from 'vitest';
import { ErrorCounts } from '../../../../src/counters/redis/error-counts.ts';
import { group, readings, sendCharge, sendGroups } from '../../../contract/charges.ts';
import { freePort } from '../../../support/free-ports.ts';
import { startRedis } from '../../../support/redis/redis-server.ts';
import { expectFasterThan } from '../../../support/timing.ts';
import { startFakeRedis } from '../fake-redis.ts';
import {
  createStore,
  expireStartAfterError,
  startFixture,
  waitForCalls,
  waitForHealth,
} from '../fixture.ts';

test('is unavailable before start and after close', async () => {
  const port = await freePort();
  const { store } = createStore(port);
  expect(store.isHealthy).toBe(false);
  expect(store.reconnects).toBe(0);
  const [result] = await sendGroups(store, [group({ key: 'k' })]);
  const text = `redis 127.0.0.1:${port}: no connection`;
  expect(result?.failure).toEqual({ code: 'unavailable', text });
  await store.close();
  expect(await sendCharge(store, { key: 'k' })).toBe('unavailable');
});

test('rejects start after startMaxMs, and connects once Redis is up', async () => {
  const port = await freePort();
  const { store, events } = createStore(port, { startMaxMs: 200, retryMaxMs: 50 });
  await expect(expireStartAfterError(store, 200, events)).rejects.toThrow(
    new RegExp(`^redis 127.0.0.1:${port} was not ready in 200 ms: .*ECONNREFUSED`),
  );
  const ready = waitForHealth(store, true);
  await using _ = await startRedis({ port });
  await ready;
  expect(await sendCharge(store, { key: 'k' })).toBe('0>1');
});

test('receives a reply that spans many socket reads intact', async () => {
  await using fixture = await startFixture();
  const text = Array.from({ length: 50_000 }, (_, index) => index).join();
  const reply = await fixture.store.evaluate('return ARGV[1]', 'k', [text]);
  expect(reply === text).toBe(true);
});

test('closes immediately between connection attempts', { tags: 'slow' }, async () => {
  const { store, events } = createStore(await freePort());
  const rejected = expect(store.start()).rejects.toThrow('closed before it was ready');
  await expect.poll(() => events.map(({ kind }) => kind)).toContain('error');
  const startMs = performance.now();
  await store.close();
  await rejected;
  expectFasterThan(performance.now() - startMs, 1000);
});

test('rejects start if the store is closed first', async () => {
  const { store } = createStore(await freePort());
  const started = store.start();
  const rejected = expect(started).rejects.toThrow('closed before it was ready');
  await store.close();
  await rejected;
});

test('reports a wrong password at start without revealing it', async () => {
  await using server = await startRedis({ args: ['--requirepass', 'right'], password: 'right' });
  const { store, events } = createStore(server.port, { startMaxMs: 2000, password: 's3cret' });
  await expect(expireStartAfterError(store, 2000, events)).rejects.toThrow(/WRONGPASS/);
  await store.close();
  const texts = events.map(({ text }) => text);
  expect(texts.length).toBeGreaterThan(0);
  expect(texts.join()).not.toContain('s3cret');
  const { store: right } = createStore(server.port, { password: 'right' });
  await right.start();
  expect(await sendCharge(right, { key: 'k' })).toBe('0>1');
});

const deniedCommands = [['-evalsha'], ['-eval', '-script']];
test.each(deniedCommands)('returns the NOPERM error for a user with %s', async (...denied) => {
  await using server = await startRedis();
  const admin = new Redis(server.port);
  await admin.acl('SETUSER', 'rl', 'on', '>pw', '~*', '+@all', ...denied);
  admin.disconnect();
  const { store } = createStore(server.port, { username: 'rl', password: 'pw' });
  await store.start();
  const [result] = await sendGroups(store, [group({ key: 'k' })]);
  expect(result?.failure?.code).toBe('refused');
  expect(result?.failure?.text).toMatch(/^redis: NOPERM /);
  expect(store.isHealthy).toBe(true);
});

test('counts over a Unix socket in the configured database', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'weir-redis-'));
  const path = join(folder, 's');
  await using fixture = await startFixture(
    { address: { path }, db: 3 },
    { args: ['--unixsocket', path] },
  );
  expect(await sendCharge(fixture.store, { key: 'k' })).toBe('0>1');
  await fixture.redis.select(3);
  expect(await fixture.redis.get('k')).toBe('1');
  expect(fixture.events[0]).toMatchObject({ kind: 'ready', address: path, text: 'connected' });
  rmSync(folder, { recursive: true });
});

test('treats a read-only replica as unavailable and reconnects', async () => {
  await using fixture = await startFixture();
  for (const reading of ['0>1', '1>2']) {
    await fixture.redis.replicaof('127.0.0.1', String(await freePort()));
    const lost = waitForHealth(fixture.store, false);
    const [result] = await sendGroups(fixture.store, [group({ key: 'k' })]);
    expect(result?.failure?.code).toBe('unavailable');
    expect(result?.failure?.text).toMatch(/^redis: READONLY /);
    await lost;
    await fixture.redis.replicaof('NO', 'ONE');
    await waitForHealth(fixture.store, true);
    expect(await sendCharge(fixture.store, { key: 'k' })).toBe(reading);
  }
});

test('waits for pending charges on close, which is idempotent', async () => {
  await using fixture = await startFixture();
  const pending = sendGroups(fixture.store, [group({ key: 'k' })]);
  const closed = fixture.store.close();
  expect(fixture.store.close()).toBe(closed);
  expect(fixture.store.isHealthy).toBe(false);
  expect(await sendCharge(fixture.store, { key: 'k' })).toBe('unavailable');
  await closed;
  expect(readings(await pending)).toEqual([['0>1']]);
});

test('closes within the timeout if Redis hangs', { tags: 'slow' }, async () => {
  await using fixture = await startFixture({ timeoutMs: 100, silenceMaxMs: 60_000 });
  fixture.server.freeze();
  const pending = sendGroups(fixture.store, [group({ key: 'k' })]);
  const start = performance.now();
  await fixture.store.close();
  expectFasterThan(performance.now() - start, 1000);
  expect(readings(await pending)).toEqual([['timeout']]);
});

test('drops a peer that stays silent during the handshake', async () => {
  const sockets: Socket[] = [];
  const silentServer: Server = createServer((socket) => sockets.push(socket.on('error', () => {})));
  const port = await freePort();
  await new Promise<void>((resolve) => silentServer.listen(port, '127.0.0.1', resolve));
  const { store } = createStore(port, { silenceMaxMs: 50, startMaxMs: 5000 });
  const started = store.start().catch(() => {});
  await expect.poll(() => sockets.length).toBeGreaterThanOrEqual(3);
  await store.close();
  await started;
  silentServer.close();
});

test('drops the connection if a reply never completes', { tags: 'slow' }, async () => {
  await using fake = await startFakeRedis('$1000000\r\n');
  const errors = new ErrorCounts();
  const { store } = createStore(fake.port, { errors, timeoutMs: 100, silenceMaxMs: 400 });
  await store.start();
  const trickle = setInterval(() => fake.write('x'), 20);
  const lost = waitForHealth(store, false);
  expect(await sendCharge(store, { key: 'k' })).toBe('timeout');
  await lost;
  clearInterval(trickle);
  await waitForHealth(store, true);
  expect([...errors.entries()].map(({ labels }) => labels.class)).toContain('timed_out');
  await store.close();
});

test('fails sent and queued charges when the connection is cut', async () => {
  await using fixture = await startFixture();
  fixture.server.freeze();
  const pending = sendGroups(fixture.store, [group({ key: 'k' })]);
  await waitForCalls(fixture.store, 1);
  const queued = sendGroups(fixture.store, [group({ key: 'k' })]);
  const lost = waitForHealth(fixture.store, false);
  const killed = fixture.server.kill();
  await lost;
  await killed;
  expect(readings(await pending)).toEqual([['unavailable']]);
  expect(readings(await queued)).toEqual([['unavailable']]);
});

test('reports a server that is not Redis as a protocol error', async () => {
  const httpServer: Server = createServer((socket) => {
    socket.on('error', () => {});
    socket.end('HTTP/1.1 400 Bad Request\r\n\r\n');
  });
  const port = await freePort();
  await new Promise<void>((resolve) => httpServer.listen(port, '127.0.0.1', resolve));
  const { store, events } = createStore(port, { startMaxMs: 2000 });
  await expect(expireStartAfterError(store, 2000, events)).rejects.toThrow(/Unknown RESP type/);
  expect(events[0]).toMatchObject({
    kind: 'error',
    address: `127.0.0.1:${port}`,
    row: { name: 'protocol' },
    command: 'connect',
    leftOut: 0,
  });
  await store.close();
  httpServer.close();
});

test('reports an unresolvable host name', async () => {
  // A malformed name fails without a DNS query, which could be slow.
  const address = { host: 'redis..invalid', port: 6379 };
  const { store, events } = createStore(0, { address, startMaxMs: 4000 });
  const started = expect(store.start()).rejects.toThrow(/redis..invalid:6379/);
  await expect.poll(() => events.map(({ row }) => row?.name)).toContain('name_not_found');
  await store.close();
  await started;
});

test('counts every error, and reports how many events were suppressed', async () => {
  let now = 0;
  const errors = new ErrorCounts();
  await using fixture = await startFixture({ errors, monotonic: () => now });
  await fixture.redis.set('text', 'no number');
  const chargeInvalidKey = () => sendGroups(fixture.store, [group({ key: 'text' })]);
  await chargeInvalidKey();
  await chargeInvalidKey();
  await chargeInvalidKey();
  now += 10_000;
  await chargeInvalidKey();
  const errorEvents = fixture.events.filter(({ kind }) => kind === 'error');
  expect(errorEvents.map(({ row, leftOut }) => [row?.name, leftOut])).toEqual([
    ['err', 0],
    ['err', 2],
  ]);
  const node = `127.0.0.1:${fixture.server.port}`;
  expect([...errors.entries()]).toEqual([
    { labels: { class: 'err', node, command: expect.any(String) }, value: 4 },
  ]);
});
