/** Event recording against a real Redis, both healthy and failing. */
import { expect, test } from 'vitest';
import { INSTANCE_LENGTH_MAX } from '../../../src/core/events/event-codec.ts';
import { HybridClock } from '../../../src/core/hlc/hybrid-clock.ts';
import { formatHybridTime } from '../../../src/core/hlc/hybrid-time.ts';
import { EventLog } from '../../../src/telemetry/events/event-log.ts';
import type { EventSink, WriteOutcome } from '../../../src/telemetry/events/event-queue.ts';
import {
  BATCH_MAX,
  EVENT_QUEUE_MAX,
  EventQueue,
} from '../../../src/telemetry/events/event-queue.ts';
import { startFakeRedis } from '../../counters/redis/fake-redis.ts';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { expectFasterThan } from '../../support/timing.ts';
import { ENDLESS_GRACE_MS } from '../../support/waiting.ts';
import { Replica, readStoredEvents, STREAM, startFixture } from './fixture.ts';

test('writes each kind in order to its own stream, with its own sequence numbers', async () => {
  const { redis, replica } = await startFixture();
  const source = replica();
  source.audit(1);
  source.abuse('k');
  source.audit(2);
  await source.waitForWritten(3);
  const { instance, incarnation } = source.log;
  const entries = await redis.xrange(STREAM, '-', '+');
  expect(entries.map(([, fields]) => fields.slice(0, 6))).toEqual(
    Array.from({ length: 2 }, () => ['v', '1', 'kind', 'audit', 'name', 'rules-loaded']),
  );
  const events = await readStoredEvents(redis);
  expect(events).toMatchObject([
    { kind: 'audit', sequence: 1, details: { version: 1 }, instance, incarnation, term: null },
    { kind: 'audit', sequence: 2, details: { version: 2 }, instance, incarnation },
    { kind: 'abuse', sequence: 1, details: { key: 'k' }, instance, incarnation },
  ]);
  const times = [0, 2, 1].map((index) => formatHybridTime(events[index]!.at));
  expect(times).toEqual(times.toSorted());
  expect(await redis.keys('*')).toEqual(expect.arrayContaining([STREAM, `${STREAM}:abuse`]));
});

test('trims a stream to about maxLength, and abuse events never evict audit events', {
  tags: 'slow',
}, async () => {
  const { redis, replica } = await startFixture(['--stream-node-max-entries', '10']);
  const source = replica({ maxLength: 100 });
  source.audit(1);
  for (let i = 0; i < 400; i++) source.abuse(`k${i}`);
  await source.waitForWritten(401);
  expect(await redis.xlen(STREAM)).toBe(1);
  expect(await redis.xlen(`${STREAM}:abuse`)).toBeLessThanOrEqual(110);
});

test('distinguishes processes with the same name, even within one millisecond', () => {
  const deps = { clock: new HybridClock(), monotonic: () => 0, sink: new ManualSink() };
  const createLog = (instance: string, wallMs: number, random: number): EventLog =>
    new EventLog({ ...deps, instance, wall: () => wallMs, random: () => random });
  const first = createLog('a', 1000, 0.1);
  const sameMs = createLog('a', 1000, 0.9);
  const later = createLog('a', 1001, 0);
  expect(first.incarnation).toBeLessThan(sameMs.incarnation);
  expect(sameMs.incarnation).toBeLessThan(later.incarnation);
  expect(createLog('x'.repeat(999), 0, 0).instance).toHaveLength(INSTANCE_LENGTH_MAX);
});

test('writes events recorded during an outage once Redis is available', {
  tags: 'slow',
}, async () => {
  const { server, redis, replica } = await startFixture();
  await server.kill();
  const source = replica();
  source.audit(1);
  await source.waitForError('refused');
  // By now the write has been retried several times.
  await expect.poll(() => source.log.queues.audit.lagMs).toBeGreaterThan(500);
  expect([source.queued, source.log.queues.audit.written]).toEqual([1, 0]);
  const restarted = await startOwnRedis(server.port);
  await source.waitForWritten(1);
  expect(source.queued).toBe(0);
  expect(await readStoredEvents(redis)).toHaveLength(1);

  await restarted.kill();
  source.audit(2);
  await startOwnRedis(server.port);
  await source.waitForWritten(2);
  expect((await readStoredEvents(redis)).map(({ sequence }) => sequence)).toEqual([2]);
});

test('queues events while Redis hangs, and drops and counts the overflow', {
  tags: 'slow',
}, async () => {
  const { server, redis, replica } = await startFixture();
  const source = replica();
  source.audit(0);
  await source.waitForWritten(1);
  server.freeze();
  const startedAt = performance.now();
  for (let i = 1; i <= EVENT_QUEUE_MAX + 100; i++) source.audit(i);
  // Recording does not wait for Redis: a thousand events take less than one timeout.
  expectFasterThan(performance.now() - startedAt, 2000);
  const { audit: queue } = source.log.queues;
  expect([queue.queued, queue.dropped.queue]).toEqual([EVENT_QUEUE_MAX, 100]);
  await expect.poll(() => queue.lagMs).toBeGreaterThan(300);
  await source.waitForError('timed_out');
  server.thaw();
  await source.waitForWritten(1 + EVENT_QUEUE_MAX);
  expect([queue.queued, queue.lagMs]).toEqual([0, 0]);
  const sequences = new Set((await readStoredEvents(redis)).map(({ sequence }) => sequence));
  expect(sequences.size).toBe(1 + EVENT_QUEUE_MAX);
});

test('reloads the script after SCRIPT FLUSH', async () => {
  const { redis, replica } = await startFixture();
  const source = replica();
  source.audit(1);
  await source.waitForWritten(1);
  for (const sequence of [2, 3]) {
    await redis.script('FLUSH');
    source.audit(sequence);
    await source.waitForWritten(sequence);
  }
  expect((await readStoredEvents(redis)).map(({ sequence }) => sequence)).toEqual([1, 2, 3]);
  expect(source.errorClasses).toEqual(['noscript']);
});

test('retries after an error reply until the cause is fixed', async () => {
  const { redis, replica } = await startFixture();
  await redis.set(STREAM, 'no stream');
  const source = replica();
  source.audit(1);
  source.abuse('k');
  await source.waitForError('wrongtype');
  // The other kind is not blocked.
  await expect.poll(() => source.log.queues.abuse.written).toBe(1);
  await redis.del(STREAM);
  await source.waitForWritten(2);
});

test('fences a leader once a leader of a later term has written', async () => {
  const { redis, replica } = await startFixture();
  const [old, next] = [replica({ instance: 'old' }), replica({ instance: 'next' })];
  old.audit(1, 4);
  await old.waitForWritten(1);
  next.audit(2, 5);
  await next.waitForWritten(1);
  // The old leader is partitioned and unaware. Only its events that carry a term are fenced.
  old.audit(3, 4);
  old.audit(4);
  await old.waitForWritten(2);
  expect(old.log.queues.audit.dropped.fenced).toBe(1);
  next.audit(5, 5);
  await next.waitForWritten(2);
  const recorded = (await readStoredEvents(redis)).map(({ term, details }) => [
    details['version'],
    term,
  ]);
  expect(recorded).toEqual([
    [1, 4],
    [2, 5],
    [4, null],
    [5, 5],
  ]);
  expect(await redis.get(`${STREAM}:term:group`)).toBe('5');
});

test("does not fence a reset group's leader, whose term is lower", async () => {
  const { redis, replica } = await startFixture();
  const [before, after] = [replica({ instance: 'before' }), replica({ instance: 'after' })];
  before.audit(1, 4, 'first-group');
  await before.waitForWritten(1);
  for (const term of [3, 2, undefined]) after.audit(2, term, term ? 'second-group' : null);
  await after.waitForWritten(2);
  expect((await readStoredEvents(redis)).map(({ term }) => term)).toEqual([4, 3, null]);
});

test('applies the fence within a batch that spans two terms', async () => {
  const { redis, replica } = await startFixture();
  await redis.set(`${STREAM}:term:group`, 'broken');
  const source = replica();
  for (const term of [1, 3, 2, 3]) source.audit(term, term);
  await source.waitForWritten(3);
  expect((await readStoredEvents(redis)).map(({ term }) => term)).toEqual([1, 3, 3]);
  expect(source.log.queues.audit.dropped.fenced).toBe(1);
});

test('flushes the queue on close, and counts what cannot be written', {
  tags: 'slow',
}, async () => {
  const { server, redis, replica } = await startFixture();
  const source = replica();
  source.audit(0);
  await source.waitForWritten(1);
  for (let i = 1; i <= 3 * BATCH_MAX; i++) source.audit(i);
  await source.log.close(ENDLESS_GRACE_MS);
  expect(await redis.xlen(STREAM)).toBe(1 + 3 * BATCH_MAX);
  source.audit(999);
  expect(source.log.queues.audit.dropped.stopped).toBe(1);

  const other = replica();
  other.audit(0);
  await other.waitForWritten(1);
  server.freeze();
  other.audit(1);
  const startedAt = performance.now();
  await other.log.close(200);
  expectFasterThan(performance.now() - startedAt, 5000);
  expect(other.log.queues.audit.dropped.stopped).toBe(1);
  server.thaw();
});

test('treats an unexpected reply as an error and retries the batch', async () => {
  await using fake = await startFakeRedis('+OK\r\n');
  const source = new Replica({ address: { host: '127.0.0.1', port: fake.port } });
  source.audit(1);
  await source.waitForError('unexpected');
  expect([source.queued, source.log.queues.audit.written]).toEqual([1, 0]);
});

/** Accepts batches and completes them only when `end` is called. */
class ManualSink implements EventSink {
  readonly batches: (readonly string[])[] = [];
  #done: ((outcome: WriteOutcome) => void) | null = null;

  write(...[, batch, done]: Parameters<EventSink['write']>): void {
    this.batches.push(batch.map(({ fields }) => fields[0] ?? ''));
    this.#done = done;
  }

  end(outcome: WriteOutcome): void {
    const done = this.#done;
    this.#done = null;
    done?.(outcome);
  }
}

const event = (name: string) => ({ fields: [name], term: null, groupId: null });

test('retries a batch with an unknown outcome before later events', async () => {
  const sink = new ManualSink();
  const queue = new EventQueue('audit', sink, () => performance.now());
  queue.push(event('a'));
  await expect.poll(() => sink.batches.length).toBe(1);
  queue.push(event('b'));
  queue.flushNow();
  sink.end({ kind: 'failed' });
  await expect.poll(() => sink.batches.length).toBe(2);
  sink.end({ kind: 'written', fenced: 0 });
  await expect.poll(() => queue.queued).toBe(0);
  expect(sink.batches).toEqual([['a'], ['a', 'b']]);
  expect(queue.written).toBe(2);
});
