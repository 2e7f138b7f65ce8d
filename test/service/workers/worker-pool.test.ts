/** The supervisor's view of its workers, with real processes that run peer-process.ts. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { expect, onTestFinished, test, vi } from 'vitest';
import type { WorkerReport } from '../../../src/service/workers/protocol.ts';
import { NO_RULES } from '../../../src/service/workers/retained-rules.ts';
import { WorkerChild, type WorkerExit } from '../../../src/service/workers/worker-child.ts';
import { WorkerPool } from '../../../src/service/workers/worker-pool.ts';
import { createTestTelemetry } from '../../telemetry/test-telemetry.ts';

const SCRIPT = new URL('peer-process.ts', import.meta.url);

interface Peer {
  readonly worker: WorkerChild;
  readonly reports: WorkerReport[];
  readonly ended: Promise<WorkerExit>;
}

const FILES_MAX = 200;

let number = 0;

function start(behavior: string, script = SCRIPT): Peer {
  const reports: WorkerReport[] = [];
  const { promise: ended, resolve } = Promise.withResolvers<WorkerExit>();
  number += 1;
  const child = fork(script, [behavior], {
    serialization: 'advanced',
    // A low limit lets a test exhaust the file descriptors.
    execPath: '/bin/sh',
    execArgv: ['-c', `ulimit -n ${FILES_MAX}; exec "$0" "$@"`, process.execPath],
  });
  const worker = new WorkerChild(number, child, {
    onReport: (_worker, report) => reports.push(report),
    onExit: (_worker, exit) => resolve(exit),
  });
  onTestFinished(() => worker.kill());
  return { worker, reports, ended };
}

async function startServing(behavior: string): Promise<Peer> {
  const peer = start(behavior);
  peer.worker.sendRules(NO_RULES);
  await expect.poll(() => peer.reports.map(({ kind }) => kind)).toContain('ready');
  peer.worker.commit(0);
  await expect.poll(() => peer.worker.state).toBe('serving');
  return peer;
}

function createPool(size: number, ...peers: readonly Peer[]): WorkerPool {
  const pool = new WorkerPool(size, createTestTelemetry().telemetry);
  for (const { worker } of peers) pool.add(worker);
  return pool;
}

/** Opens connections that are paused, as on the supervisor's port. */
async function openConnections(count: number): Promise<{ accepted: Socket[]; peers: Socket[] }> {
  const accepted: Socket[] = [];
  const server = createServer({ pauseOnConnect: true }, (socket) => {
    socket.on('error', () => {});
    accepted.push(socket);
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => void server.close());
  const { port } = server.address() as { port: number };
  const peers = Array.from({ length: count }, () => connect(port, '127.0.0.1'));
  for (const peer of peers) {
    peer.on('error', () => {});
    onTestFinished(() => void peer.destroy());
  }
  await expect.poll(() => accepted.length).toBe(count);
  return { accepted, peers };
}

async function readUntilClose(peer: Socket): Promise<string> {
  let text = '';
  peer.setEncoding('utf8').on('data', (part: string) => {
    text += part;
  });
  await once(peer, 'close');
  return text;
}

test('hands each connection to the worker that has the fewest', { tags: 'slow' }, async () => {
  const [first, other] = [await startServing('responsive'), await startServing('responsive')];
  const pool = createPool(2, first, other);
  expect(pool.whyUnhealthy).toBeNull();
  const { accepted, peers } = await openConnections(6);
  for (const socket of accepted) pool.dispatch(socket);
  expect([first.worker.load, other.worker.load]).toEqual([3, 3]);
  expect(await Promise.all(peers.map(readUntilClose))).toEqual(
    Array.from({ length: 6 }, () => 'taken'),
  );
  await expect.poll(() => first.reports.at(-1)).toEqual({ kind: 'connection-ack', connections: 3 });
});

test('reassigns the queued connections of a worker that exits', { tags: 'slow' }, async () => {
  const stalled = await startServing('stalled');
  const pool = createPool(2, stalled);
  const { accepted, peers } = await openConnections(3);
  for (const socket of accepted) pool.dispatch(socket);
  expect(await readUntilClose(peers[0] as Socket)).toBe('taken');
  expect(stalled.worker.load).toBe(3);
  const other = await startServing('responsive');
  pool.add(other.worker);
  stalled.worker.kill();
  const exit = await stalled.ended;
  expect(exit).toMatchObject({ signal: 'SIGKILL', wasHung: false });
  expect(exit.sockets).toHaveLength(2);
  pool.remove(stalled.worker, exit);
  expect(await Promise.all(peers.slice(1).map(readUntilClose))).toEqual(['taken', 'taken']);
});

test('loses one connection at a worker without file descriptors and sends the next elsewhere', {
  tags: 'slow',
}, async () => {
  // Node warns about the lost connection.
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
  onTestFinished(() => warn.mockRestore());
  const full = await startServing('full');
  const other = await startServing('responsive');
  const pool = createPool(2, full, other);
  const { accepted, peers } = await openConnections(4);
  const [lost, ...next] = accepted as [Socket, ...Socket[]];
  const texts = peers.map(readUntilClose);
  pool.dispatch(lost);
  await expect.poll(() => full.worker.load).toBe(Number.POSITIVE_INFINITY);
  expect(await texts[0]).toBe('');
  for (const socket of next.slice(1)) pool.dispatch(socket);
  expect(await Promise.all(texts.slice(2))).toEqual(['taken', 'taken']);
  // The query makes the worker free its descriptors and report its connection count.
  full.worker.query('counts').catch(() => {});
  await expect.poll(() => full.worker.load).toBe(0);
  pool.dispatch(next[0] as Socket);
  expect(await texts[1]).toBe('taken');
  expect(full.worker.load).toBe(1);
});

test('does not hand over a connection that closed while queued', { tags: 'slow' }, async () => {
  const stalled = await startServing('stalled');
  const { accepted } = await openConnections(2);
  const [first, second] = accepted as [Socket, Socket];
  second.destroy();
  stalled.worker.handOver(first);
  stalled.worker.handOver(second);
  stalled.worker.kill();
  expect((await stalled.ended).sockets).toEqual([second]);
  stalled.worker.handOver(second);
  expect(stalled.worker.state).toBe('ended');
});

test('queues at most 1,024 connections per worker', async () => {
  const stalled = await startServing('stalled');
  const { accepted } = await openConnections(2);
  const [first, waiting] = accepted as [Socket, Socket];
  stalled.worker.handOver(first);
  for (let count = 0; count < 1024; count += 1) stalled.worker.handOver(waiting);
  expect(waiting.destroyed).toBe(false);
  stalled.worker.handOver(waiting);
  expect(waiting.destroyed).toBe(true);
});

test('closes connections and fails queries when no worker serves', async () => {
  const starting = start('responsive');
  const pool = createPool(3, starting);
  expect(pool.whyUnhealthy).toMatch(/^worker \d+ is starting, 2 of 3 workers will be replaced$/);
  const { accepted, peers } = await openConnections(1);
  pool.dispatch(accepted[0] as Socket);
  expect(await readUntilClose(peers[0] as Socket)).toBe('');
  expect(await pool.replica.json('{}')).toMatchObject({
    status: 503,
    reason: 'no worker is available',
  });
  await expect(pool.replica.profile('cpu', 1)).rejects.toThrow('no worker is serving');
  expect([...(await pool.listStatLines())]).toEqual([]);
});

test('sends overrides to current and future workers', { tags: 'slow' }, async () => {
  const [first, other] = [await startServing('responsive'), await startServing('responsive')];
  const pool = createPool(2, first);
  pool.setOverrides({ version: 7, overrides: [], credits: [] });
  await expect.poll(() => first.worker.load).toBe(7);
  pool.add(other.worker);
  await expect.poll(() => other.worker.load).toBe(7);
});

test('names an unhealthy worker', async () => {
  const unhealthy = await startServing('unhealthy');
  const pool = createPool(1, unhealthy);
  expect(pool.whyUnhealthy).toBe(`worker ${unhealthy.worker.number} is unhealthy`);
  expect(pool.whyNotReady).toBe(`worker ${unhealthy.worker.number} is unhealthy`);
});

test('stays ready while a worker is being replaced', { tags: 'slow' }, async () => {
  const serving = await startServing('responsive');
  expect(createPool(2, serving, start('responsive')).whyNotReady).toBeNull();
  expect(createPool(2, start('responsive')).whyNotReady).toBe('no worker is serving');
});

test('uses a draining worker for queries and connections when none serves', {
  tags: 'slow',
}, async () => {
  const peer = await startServing('ignores-stop');
  const pool = createPool(1, peer);
  peer.worker.stop();
  expect(pool.whyUnhealthy).toBe(`worker ${peer.worker.number} is draining`);
  const { accepted, peers } = await openConnections(2);
  const texts = peers.map(readUntilClose);
  pool.dispatch(accepted[0] as Socket);
  expect(await texts[0]).toBe('taken');
  const other = await startServing('responsive');
  pool.add(other.worker);
  pool.dispatch(accepted[1] as Socket);
  await texts[1];
  await expect.poll(() => other.worker.load).toBe(1);
  const result = pool.replica.json('{}');
  peer.worker.kill();
  expect(await result).toMatchObject({ status: 503 });
});

test("a worker's OperationError keeps its code, and a missing worker is unavailable", {
  tags: 'slow',
}, async () => {
  const peer = await startServing('responsive');
  const { replica } = createPool(1, peer);
  const query = { domain: 'shop', entries: [], limit: '' };
  await expect(replica.readCounters(query)).rejects.toMatchObject({
    code: 'not-found',
    message: 'no limit',
  });
  peer.worker.kill();
  await peer.ended;
  await expect(replica.readCounters(query)).rejects.toMatchObject({ code: 'unavailable' });
});

test('rejects a query if the worker fails, has exited or has too many pending', {
  tags: 'slow',
}, async () => {
  const peer = await startServing('responsive');
  await expect(peer.worker.query('json', '')).rejects.toThrow('unsupported query');
  expect(await peer.worker.query('counts')).toBeNull();
  peer.worker.kill();
  await peer.ended;
  await expect(peer.worker.query('counts')).rejects.toThrow(
    'has exited or has too many pending queries',
  );
  peer.worker.stop();
  expect(peer.worker.state).toBe('ended');

  const unresponsive = await startServing('stalled');
  const pending = Array.from({ length: 1024 }, () =>
    unresponsive.worker.query('counts').catch((error: Error) => error.message),
  );
  await expect(unresponsive.worker.query('counts')).rejects.toThrow(
    'has exited or has too many pending queries',
  );
  unresponsive.worker.kill();
  expect(new Set(await Promise.all(pending))).toEqual(
    new Set([`worker ${unresponsive.worker.number} exited`]),
  );
});

test('does not wait indefinitely for the counts of a worker', { tags: 'slow' }, async () => {
  const pool = createPool(1, await startServing('stalled'));
  expect([...(await pool.listStatLines())]).toEqual([]);
});

test('kills a worker after 5 missed heartbeats', { tags: 'slow' }, async () => {
  const peer = await startServing('responsive');
  for (let check = 0; check < 5; check += 1) peer.worker.checkHeartbeat();
  expect(await peer.worker.query('counts')).toBeNull();
  for (let check = 0; check < 5; check += 1) peer.worker.checkHeartbeat();
  expect(peer.worker.state).toBe('serving');
  peer.worker.checkHeartbeat();
  peer.worker.checkHeartbeat();
  expect(await peer.ended).toMatchObject({ signal: 'SIGKILL', wasHung: true });
});

test('allows a worker 60 checks before its first message', async () => {
  const peer = start('silent');
  for (let check = 0; check < 60; check += 1) peer.worker.checkHeartbeat();
  expect(peer.worker.state).toBe('starting');
  peer.worker.checkHeartbeat();
  expect(await peer.ended).toMatchObject({ wasHung: true });
});

test('delivers the last message of a worker before its exit', { tags: 'slow' }, async () => {
  const peer = start('reports-then-exits');
  expect(await peer.ended).toMatchObject({ code: 3, signal: null });
  expect(peer.reports).toEqual([{ kind: 'failed', text: 'final report' }]);
});
