/** The receiver's checks of a message. */
import { expect, test } from 'vitest';
import { Unit } from '../../../src/core/rules/unit.ts';
import { MemoryCounterStore } from '../../../src/counters/memory/memory-counter-store.ts';
import { Inbox } from '../../../src/counters/siblings/inbox.ts';
import { createKey, seal } from '../../../src/counters/siblings/seal.ts';
import { testRounds } from '../../support/runner/rounds.ts';
import { fc } from '../../support/seeded.ts';

const NOW = Date.UTC(2030, 0);
const WINDOW = { unit: Unit.HOUR, multiplier: 1, keySuffix: '', lengthMs: 3_600_000, meter: null };
const SECTION = { capacity: 9, window: WINDOW, start: NOW, scope: 's', changes: [['ann', 1]] };
const BUCKET = { algorithm: 'token_bucket', requests: 9, capacity: 9 };

function createInbox() {
  const clock = { now: NOW };
  const store = new MemoryCounterStore({ now: () => clock.now });
  const inbox = new Inbox(store, () => clock.now);
  const sealSection = (fields = {}, sentAt = clock.now) =>
    seal(JSON.stringify([{ sentAt, sections: [SECTION, { ...SECTION, ...fields }] }]), inbox.key);
  return { clock, store, inbox, sealSection };
}

test('accepts a message once, and does not reveal its keys', () => {
  const { clock, store, inbox, sealSection } = createInbox();
  const message = sealSection({}, NOW + 1000);
  expect(message.includes('ann')).toBe(false);
  expect([inbox.receive(message), store.keyCount]).toEqual([true, 1]);
  for (const ms of [0, 2000, 2001]) {
    clock.now = NOW + ms;
    expect(inbox.receive(message)).toBe(false);
  }
});

test('refuses a message with any byte changed or missing, or for another key', () => {
  const { store, inbox, sealSection } = createInbox();
  const message = sealSection();
  for (const [index, byte] of message.entries()) {
    expect(inbox.receive(Uint8Array.from(message).with(index, byte ^ 2))).toBe(false);
    expect(inbox.receive(message.subarray(0, index))).toBe(false);
  }
  expect(inbox.receive(seal('[]', createKey()))).toBe(false);
  expect([store.keyCount, inbox.receive(message)]).toEqual([0, true]);
});

test.each([
  [-1001, false],
  [-1000, true],
  [1001, false],
])('a batch that is dated %i ms from now is accepted: %s', (ms, isAccepted) => {
  const { store, inbox, sealSection } = createInbox();
  expect(inbox.receive(sealSection({}, NOW + ms))).toBe(isAccepted);
  expect(store.keyCount).toBe(Number(isAccepted));
});

test.each([
  { capacity: -1 },
  { start: '0' },
  { scope: 's'.repeat(2049) },
  { isShortened: 2 },
  { changes: [] },
  { changes: [['ann', 0.5]] },
  { changes: [['ann', 1, -1]] },
  { changes: [[7, 1]] },
  { changes: Array.from({ length: 4000 }, () => ['ann', 1]) },
  { window: { ...WINDOW, unit: Unit.UNKNOWN } },
  { window: { ...WINDOW, multiplier: 0 } },
  { window: { ...WINDOW, lengthMs: 0 } },
  { window: { ...WINDOW, keySuffix: '<' } },
  { window: { ...WINDOW, meter: { ...BUCKET, algorithm: 'concurrent' } } },
  { window: { ...WINDOW, meter: { ...BUCKET, requests: 2 ** 32 } } },
])('applies nothing of a message with an invalid section (%#)', (fields) => {
  const { store, inbox, sealSection } = createInbox();
  expect([inbox.receive(sealSection(fields)), store.keyCount]).toEqual([false, 0]);
});

test.each([
  ['3 tokens ago', NOW - 300, 2],
  ['in the future', NOW + 300, 5],
  ['0, as by the previous release', 0, 5],
])('of 5 hits of a token bucket that are dated %s, the undrained ones count', (_, start, count) => {
  const { store, inbox, sealSection } = createInbox();
  const window = {
    ...WINDOW,
    unit: Unit.SECOND,
    lengthMs: 1000,
    meter: { ...BUCKET, requests: 10 },
  };
  inbox.receive(sealSection({ window, start, changes: [['bob', 5]] }));
  const name = { key: 'sbob', scope: 's', suffix: 'bob' };
  expect(store.listTables().flatMap(([, table]) => table.get(name)?.count ?? [])).toEqual([count]);
});

test('accepts at most 2,000 messages in 2 s', { tags: 'slow' }, () => {
  const { clock, inbox } = createInbox();
  const receive = () => inbox.receive(seal('[]', inbox.key));
  expect(Array.from({ length: 2100 }, receive).filter(Boolean)).toHaveLength(2000);
  clock.now += 2001;
  expect(receive()).toBe(true);
});

/** Mostly keeps `valid`, so that many messages pass the validation with one unusual field. */
function damage(valid: unknown): fc.Arbitrary<unknown> {
  const fields = Object.entries(valid ?? {}).map(([name, field]) => [name, field] as const);
  let kept: fc.Arbitrary<unknown> = fc.constant(valid);
  if (Array.isArray(valid)) kept = fc.tuple(...valid.map(damage));
  else if (typeof valid === 'object' && valid !== null)
    kept = fc.record(Object.fromEntries(fields.map(([name, field]) => [name, damage(field)])));
  return fc.oneof(
    { arbitrary: kept, weight: 30 },
    fc.constantFrom(0, 1, -1, 2 ** 32 - 1, 2 ** 53 - 1, 1 - 2 ** 53, 1e308),
    fc.jsonValue({ maxDepth: 1 }),
  );
}

testRounds(
  'no sealed message throws or corrupts a count',
  { short: 200, long: 5000 },
  async (numRuns) => {
    const sections = [null, BUCKET, { ...BUCKET, algorithm: 'sliding_window' }].map((meter) => ({
      ...SECTION,
      start: meter === null ? NOW : NOW - 200_000,
      window: { ...WINDOW, meter },
      changes: [['ann', 3, 5]],
    }));
    const { clock, store, inbox } = createInbox();
    const results = new Set<boolean>();
    const check = (section: unknown): void => {
      clock.now += 2;
      const text = JSON.stringify([{ sentAt: clock.now, sections: [section] }]);
      results.add(inbox.receive(seal(text, inbox.key)));
      for (const [, table] of store.listTables()) {
        const count = table.get({ key: 'sann', scope: 's', suffix: 'ann' })?.count ?? 0;
        expect(Number.isInteger(count) && count >= 0, `${count} after ${text}`).toBe(true);
      }
    };
    await fc.assert(fc.property(fc.oneof(...sections.map(damage)), check), { numRuns });
    expect(results.size).toBe(2);
  },
);
