/** Consumer groups against a real Redis: each event reaches exactly one consumer. */
import { expect, test } from 'vitest';
import { GroupReader } from '../../../src/telemetry/events/group-reader.ts';
import type { StreamEntry } from '../../../src/telemetry/events/stream-entry.ts';
import { FROM_NOW } from '../../../src/telemetry/events/stream-reader.ts';
import { until } from '../../support/child.ts';
import {
  createCommands,
  type Fixture,
  listStreams,
  ReplayOutput,
  STREAM,
  startFixture,
} from './fixture.ts';

interface ConsumerOptions {
  readonly consumer?: string;
  readonly from?: string;
  readonly claimAfterMs?: number;
}

function createReader({ target }: Fixture, options: ConsumerOptions = {}): GroupReader {
  return new GroupReader(createCommands(target), listStreams(), {
    group: 'siem',
    consumer: 'one',
    from: '0-0',
    claimAfterMs: 3_600_000,
    ...options,
  });
}

/** Reads and acknowledges entries until the end of the streams. */
function consume(fixture: Fixture, options: ConsumerOptions = {}): Promise<ReplayOutput> {
  return new ReplayOutput().run(createReader(fixture, options), { isShared: true });
}

async function startFixtureWithEvents(count: number) {
  const fixture = await startFixture();
  const source = fixture.replica();
  for (let i = 1; i <= count; i++) source.audit(i);
  source.abuse('k');
  await source.waitForWritten(count + 1);
  return { fixture, source };
}

const listSequences = (entries: readonly StreamEntry[]): number[] =>
  entries.map(({ fields }) => Number(fields?.[(fields.indexOf('seq') ?? 0) + 1]));

test('does not redeliver acknowledged events', async () => {
  const { fixture, source } = await startFixtureWithEvents(2);
  expect((await consume(fixture)).lines).toHaveLength(3);
  expect((await consume(fixture)).lines).toEqual([]);
  expect((await consume(fixture, { consumer: 'two', claimAfterMs: 0 })).lines).toEqual([]);
  source.audit(3);
  await source.waitForWritten(4);
  expect((await consume(fixture)).lines).toEqual(['weir-0 audit 3']);
});

test('two consumers share the events', { tags: 'slow' }, async () => {
  const { fixture } = await startFixtureWithEvents(400);
  const [one, two] = await Promise.all(
    ['one', 'two'].map((consumer) => consume(fixture, { consumer })),
  );
  const all = [...(one?.lines ?? []), ...(two?.lines ?? [])];
  expect(new Set(all).size).toBe(401);
  expect(all).toHaveLength(401);
  // Events delivered to the other consumer are not reported as missing.
  expect([one?.missing, two?.missing]).toEqual([[], []]);
});

test('redelivers events to a consumer that exited before acknowledging them', async () => {
  const { fixture } = await startFixtureWithEvents(2);
  expect(listSequences(await createReader(fixture).read())).toEqual([1, 2, 1]);
  const again = await consume(fixture);
  expect(again.lines.toSorted()).toEqual(['weir-0 abuse 1', 'weir-0 audit 1', 'weir-0 audit 2']);
});

test("claims another consumer's pending events after claimAfterMs", async () => {
  const { fixture } = await startFixtureWithEvents(2);
  await createReader(fixture).read();
  expect((await consume(fixture, { consumer: 'two' })).lines).toEqual([]);
  const output = await consume(fixture, { consumer: 'two', claimAfterMs: 1 });
  expect(output.lines.toSorted()).toEqual(['weir-0 abuse 1', 'weir-0 audit 1', 'weir-0 audit 2']);
});

test('reports once an entry that was trimmed before it was acknowledged', async () => {
  const { fixture } = await startFixtureWithEvents(2);
  await createReader(fixture).read();
  await fixture.redis.xtrim(STREAM, 'MAXLEN', 1);
  const again = await consume(fixture);
  expect(again.corrupt).toEqual([
    expect.stringMatching(/^\d+-\d+: the entry was trimmed before it was acknowledged$/),
  ]);
  expect(again.lines.toSorted()).toEqual(['weir-0 abuse 1', 'weir-0 audit 2']);
  expect((await consume(fixture)).corrupt).toEqual([]);
});

test('reports a trimmed entry to the consumer that claims it', async () => {
  const { fixture } = await startFixtureWithEvents(2);
  await createReader(fixture).read();
  await fixture.redis.xtrim(STREAM, 'MAXLEN', 1);
  const output = await consume(fixture, { consumer: 'two', claimAfterMs: 1 });
  expect(output.corrupt).toHaveLength(1);
  expect(output.lines.toSorted()).toEqual(['weir-0 abuse 1', 'weir-0 audit 2']);
});

test('acknowledges an invalid entry so that it is not redelivered', async () => {
  const { fixture } = await startFixtureWithEvents(0);
  await fixture.redis.xadd(STREAM, '*', 'temperature', '20');
  expect((await consume(fixture)).corrupt).toHaveLength(1);
  expect((await consume(fixture)).corrupt).toEqual([]);
});

test('emits a duplicate once and acknowledges both entries', async () => {
  const { fixture } = await startFixtureWithEvents(1);
  const [[, fields] = ['', []]] = await fixture.redis.xrange(STREAM, '-', '+');
  await fixture.redis.xadd(STREAM, '*', ...fields);
  const output = await consume(fixture);
  expect(output.lines.toSorted()).toEqual(['weir-0 abuse 1', 'weir-0 audit 1']);
  expect((await fixture.redis.xpending(STREAM, 'siem'))[0]).toBe(0);
});

test('applies the start position only to a new group', async () => {
  const { fixture, source } = await startFixtureWithEvents(2);
  expect((await consume(fixture, { from: FROM_NOW })).lines).toEqual([]);
  source.audit(3);
  await source.waitForWritten(4);
  const later = await consume(fixture, { from: '0-0' });
  expect(later.lines).toEqual(['weir-0 audit 3']);
});

test('emits and acknowledges every event once after a lost connection', {
  tags: 'slow',
}, async () => {
  const { fixture, source } = await startFixtureWithEvents(50);
  const controller = new AbortController();
  const output = new ReplayOutput();
  const run = output.run(createReader(fixture), {
    isShared: true,
    signal: controller.signal,
    windowMs: 500,
  });
  // Wait until the events are buffered but not yet acknowledged.
  await until(
    () => fixture.redis.xpending(STREAM, 'siem').catch(() => [0]),
    ([n]) => Number(n) > 0,
  );
  await fixture.redis.call('client', ['KILL', 'TYPE', 'normal', 'SKIPME', 'yes']);
  source.audit(51);
  await expect.poll(() => output.lines.length).toBeGreaterThanOrEqual(52);
  const pending = async (): Promise<unknown> => (await fixture.redis.xpending(STREAM, 'siem'))[0];
  await expect.poll(pending).toBe(0);
  controller.abort();
  await run;
  expect(output.lines).toHaveLength(52);
  expect(new Set(output.lines).size).toBe(52);
});
