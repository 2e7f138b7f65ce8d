/** Event replay against a real Redis: ordering, deduplication and invalid entries. */
import { describe, expect, onTestFinished, test } from 'vitest';
import { encodeEvent } from '../../../src/core/events/event-codec.ts';
import { RedisCommandError } from '../../../src/counters/redis/redis-commands.ts';
import { EventReplay } from '../../../src/telemetry/events/event-replay.ts';
import { GroupReader } from '../../../src/telemetry/events/group-reader.ts';
import type { EntryReader } from '../../../src/telemetry/events/stream-entry.ts';
import {
  FROM_NOW,
  PAGE_ENTRIES,
  StreamReader,
} from '../../../src/telemetry/events/stream-reader.ts';
import { createTestEvent } from '../../core/events/test-event.ts';
import { startOwnRedis } from '../../support/admin-replica.ts';
import {
  createCommands,
  type Fixture,
  listStreams,
  ReplayOutput,
  readAll,
  STREAM,
  startFixture,
} from './fixture.ts';

/** Follows the streams until the test ends. */
function follow({ target }: Fixture, from: string | EntryReader = '0-0') {
  const output = new ReplayOutput();
  const controller = new AbortController();
  const reader =
    typeof from === 'string' ? new StreamReader(createCommands(target), listStreams(), from) : from;
  const isShared = reader instanceof GroupReader;
  const run = output.run(reader, { signal: controller.signal, isShared });
  const stop = async (): Promise<void> => {
    controller.abort();
    await run;
  };
  onTestFinished(stop);
  return { output, stop };
}

/** Starts a Redis that has the audit events 1 to `count`. */
async function startWithEvents(count: number) {
  const fixture = await startFixture();
  const source = fixture.replica();
  for (let version = 1; version <= count; version += 1) source.audit(version);
  await source.waitForWritten(count);
  return { fixture, source };
}

async function waitForLines(output: ReplayOutput, count: number): Promise<void> {
  await expect.poll(() => output.lines.length).toBeGreaterThanOrEqual(count);
}

test('orders events causally across replicas with skewed clocks', async () => {
  const fixture = await startFixture();
  const behind = fixture.replica({ instance: 'behind', wall: () => Date.now() - 300 });
  const ahead = fixture.replica({ instance: 'ahead', wall: () => Date.now() + 150 });
  // Each replica receives the other's timestamp before it records its own event.
  for (let round = 1; round <= 5; round++) {
    const [from, to] = round % 2 === 1 ? [ahead, behind] : [behind, ahead];
    from.audit(round);
    const message = from.clock.tick(from.wall());
    expect(to.clock.receive(message, to.wall()).kind).toBe('accepted');
  }
  await Promise.all([ahead.waitForWritten(3), behind.waitForWritten(2)]);
  const { events } = await readAll(fixture.target);
  expect(events.map(({ details }) => details['version'])).toEqual([1, 2, 3, 4, 5]);
});

test('orders events by clock if the replicas exchanged no message', async () => {
  const fixture = await startFixture();
  const now = Date.now();
  const behind = fixture.replica({ instance: 'behind', wall: () => now - 300 });
  const ahead = fixture.replica({ instance: 'ahead', wall: () => now + 150 });
  ahead.audit(1);
  behind.audit(2);
  await Promise.all([ahead.waitForWritten(1), behind.waitForWritten(1)]);
  expect((await readAll(fixture.target)).lines).toEqual(['behind audit 1', 'ahead audit 1']);
});

test('reads both kinds or one kind, starting at a given entry', async () => {
  const fixture = await startFixture();
  const source = fixture.replica();
  for (const version of [1, 2, 3]) {
    source.audit(version);
    source.abuse(`k${version}`);
  }
  await source.waitForWritten(6);
  const all = await readAll(fixture.target);
  expect(all.lines).toEqual(
    [1, 2, 3].flatMap((number) => [`weir-0 audit ${number}`, `weir-0 abuse ${number}`]),
  );
  const id = all.ids[2] as string;
  const reader = new StreamReader(createCommands(fixture.target), listStreams().slice(0, 1), id);
  expect((await new ReplayOutput().run(reader)).lines).toEqual([
    'weir-0 audit 2',
    'weir-0 audit 3',
  ]);
  const limitedReader = new StreamReader(createCommands(fixture.target), listStreams(), '0-0');
  expect((await new ReplayOutput().run(limitedReader, { countMax: 4 })).lines).toEqual(
    all.lines.slice(0, 4),
  );
});

test('reads a stream that is longer than one page', { tags: 'slow' }, async () => {
  const { fixture } = await startWithEvents(600);
  const { events, missing } = await readAll(fixture.target);
  expect(events.map(({ sequence }) => sequence)).toEqual(
    Array.from({ length: 600 }, (_, index) => index + 1),
  );
  expect(missing).toEqual([]);
});

test('emits duplicates once and reports gaps', async () => {
  const { fixture } = await startWithEvents(4);
  const entries = await fixture.redis.xrange(STREAM, '-', '+');
  // Simulate a retried batch and an entry that an operator deleted.
  for (const [, fields] of entries.slice(0, 2)) await fixture.redis.xadd(STREAM, '*', ...fields);
  await fixture.redis.xdel(STREAM, entries[2]?.[0] ?? '');
  const { lines, missing } = await readAll(fixture.target);
  expect(lines).toEqual([1, 2, 4].map((number) => `weir-0 audit ${number}`));
  expect(missing).toEqual(['weir-0 3-3']);
});

test('reports and skips invalid entries', async () => {
  const { fixture, source } = await startWithEvents(1);
  const [[, fields] = ['', []]] = await fixture.redis.xrange(STREAM, '-', '+');
  const junk = [
    ['temperature', '20'],
    ['v', '9'],
    ['v', '1', 'kind', 'audit', 'details', '{"a":'],
    fields.map((field) => (field === 'audit' ? 'abuse' : field)),
    ['\u0000\r\n', '\u001b[2J'],
  ];
  for (const values of junk) await fixture.redis.xadd(STREAM, '*', ...values);
  source.audit(2);
  await source.waitForWritten(2);
  const { lines, corrupt } = await readAll(fixture.target);
  expect(lines).toEqual(['weir-0 audit 1', 'weir-0 audit 2']);
  expect(corrupt.map((text) => text.replace(/^[\d-]+: /, ''))).toEqual([
    'missing field v: the entry was not written by Weir',
    'unsupported version "9"',
    'missing field from',
    'event kind abuse does not match the stream',
    'missing field v: the entry was not written by Weir',
  ]);
});

describe('follow mode', () => {
  test('emits new events, and starts at the end with FROM_NOW', { tags: 'slow' }, async () => {
    const { fixture, source } = await startWithEvents(1);
    // The first read determines where the end is, so it must precede the next event.
    const fromNow = new StreamReader(createCommands(fixture.target), listStreams(), FROM_NOW);
    expect(await fromNow.read()).toEqual([]);
    const [all, latest] = [follow(fixture), follow(fixture, fromNow)];
    await waitForLines(all.output, 1);
    source.audit(2);
    await Promise.all([waitForLines(all.output, 2), waitForLines(latest.output, 1)]);
    expect(latest.output.lines).toEqual(['weir-0 audit 2']);
    // Stopping flushes the buffered events.
    await all.stop();
    expect(all.output.lines).toEqual(['weir-0 audit 1', 'weir-0 audit 2']);
  });

  test('continues after the connection is closed', async () => {
    const { fixture, source } = await startWithEvents(1);
    const { output } = follow(fixture);
    await waitForLines(output, 1);
    await fixture.redis.call('client', ['KILL', 'TYPE', 'normal', 'SKIPME', 'yes']);
    source.audit(2);
    await waitForLines(output, 2);
    expect(output.lines).toEqual(['weir-0 audit 1', 'weir-0 audit 2']);
  });

  test('reports an outage, and continues on a server whose clock is behind', {
    tags: 'slow',
  }, async () => {
    const { fixture, source } = await startWithEvents(1);
    const [[, fields] = ['', []]] = await fixture.redis.xrange(STREAM, '-', '+');
    await fixture.redis.xadd(STREAM, `${Date.now() + 5000}-0`, ...fields);
    const { output } = follow(fixture);
    await waitForLines(output, 1);
    await fixture.server.kill();
    await expect.poll(() => output.errors.length).toBeGreaterThan(0);
    expect(output.errors[0]).toMatch(/^redis 127\.0\.0\.1:\d+: .*\. [A-Z].*[.?]$/);
    const restarted = await startOwnRedis(fixture.server.port);
    source.audit(2);
    await waitForLines(output, 2);
    expect(output.lines).toEqual(['weir-0 audit 1', 'weir-0 audit 2']);

    await restarted.kill();
    await startOwnRedis(fixture.server.port);
    source.audit(3);
    await waitForLines(output, 3);
    expect(output.lines.slice(2)).toEqual(['weir-0 audit 3']);
  });

  test('recreates the consumer group after the streams are deleted', { tags: 'slow' }, async () => {
    const { fixture, source } = await startWithEvents(1);
    const options = { group: 'g', consumer: 'c', from: '0-0', claimAfterMs: 60_000 };
    const reader = new GroupReader(createCommands(fixture.target), listStreams(), options);
    const { output } = follow(fixture, reader);
    await waitForLines(output, 1);
    await fixture.redis.flushall();
    source.audit(2);
    await waitForLines(output, 2);
    expect(output.lines).toEqual(['weir-0 audit 1', 'weir-0 audit 2']);
    expect(output.errors[0]).toContain('NOGROUP');
  });
});

test('fails with advice if Redis is unavailable at the start', async () => {
  const { target, server } = await startFixture();
  await server.kill();
  const failed = readAll(target);
  await expect(failed).rejects.toThrow(RedisCommandError);
  await expect(failed).rejects.toThrow(/ECONNREFUSED.*\. Nothing is listening at this address/);
});

test('fails with advice if the key is not a stream', async () => {
  const { target, redis } = await startFixture();
  await redis.set(STREAM, 'x');
  const failed = readAll(target);
  await expect(failed).rejects.toThrow(/WRONGTYPE.*\. A counter's key holds other data/);
  await expect(failed).rejects.toMatchObject({ replyError: expect.stringMatching(/^WRONGTYPE/) });
});

test('emits an entry once if it is read again while buffered', () => {
  const output: string[] = [];
  const replay = new EventReplay(
    { windowMs: 1000, isShared: true, countMax: Infinity },
    { event: (_event, id) => output.push(id), missing: () => {}, corrupt: () => {} },
  );
  const entry = { kind: 'audit', id: '5-0', fields: encodeEvent(createTestEvent()) } as const;
  replay.add([entry]);
  replay.add([entry]);
  expect([output, replay.takeFinishedEntries()]).toEqual([[], []]);
  replay.flush();
  expect([output, replay.takeFinishedEntries()]).toEqual([['5-0'], [{ kind: 'audit', id: '5-0' }]]);
  // The acknowledgment was lost, so the entry is redelivered. It is acknowledged but not emitted again.
  replay.add([entry]);
  replay.flush();
  expect([output, replay.takeFinishedEntries()]).toEqual([['5-0'], [{ kind: 'audit', id: '5-0' }]]);
});

test('keeps a sparse stream from overtaking one with many pages', () => {
  const output: [at: number, isLate: boolean][] = [];
  const replay = new EventReplay(
    { windowMs: 1000, isShared: false, countMax: Infinity },
    {
      event: (event, _, isLate) => output.push([event.at.wallMs, isLate]),
      missing: () => {},
      corrupt: () => {},
    },
  );
  const entry = (kind: 'audit' | 'abuse', sequence: number, ms: number) => {
    const at = { wallMs: ms, counter: 0 };
    return { kind, id: `${ms}-0`, fields: encodeEvent(createTestEvent({ kind, sequence, at })) };
  };
  const many = Array.from({ length: 600 }, (_, at) => entry('abuse', at + 1, 2000 * (at + 1)));
  // Each batch holds at most one page per stream, as Redis would return it.
  const few = [entry('audit', 1, 900_001), entry('audit', 2, 1_100_001)];
  replay.add([...many.slice(0, PAGE_ENTRIES), ...few]);
  replay.add(many.slice(PAGE_ENTRIES, 2 * PAGE_ENTRIES));
  replay.add(many.slice(2 * PAGE_ENTRIES));
  replay.flush();
  expect(output).toEqual(output.toSorted(([a], [b]) => a - b).map(([at]) => [at, false]));
  expect(output.length).toBe(602);
});
