/** Checks concurrency limits against an oracle that knows only which requests arrived, were allowed, and ended. */
import { expect, test } from 'vitest';
import { createConcurrencyWindow } from '../../../src/core/rules/window.ts';
import { MemoryCounterStore } from '../../../src/counters/memory/memory-counter-store.ts';
import type { Charge } from '../../../src/limiter/counter-store.ts';
import { chargeSync, formatReading } from '../../contract/charges.ts';
import { deriveSeed, fc } from '../../support/seeded.ts';

const START = 1_700_000_000_123;
const EXPIRES_MS = 20_000;
/** A slot expires at most this late. */
const SLICE_MS = 1000;

interface Upload {
  readonly time: number;
  readonly slot: number;
}

const steps = fc.array(
  fc.record({
    afterMs: fc.oneof(fc.constant(0), fc.nat(300), fc.nat(3000), fc.nat(30_000)),
    /** The index of an allowed request to end, or null for a new arrival. */
    ends: fc.option(fc.nat(1000), { nil: null }),
    /** The release is never sent. */
    isLost: fc.boolean(),
  }),
  { maxLength: 200 },
);
const limits = fc.integer({ min: 1, max: 6 });
const RUNS = { seed: deriveSeed(11), numRuns: 500 };

function createCounter(limit: number) {
  const clock = { now: START };
  const store = new MemoryCounterStore({ now: () => clock.now });
  const fields = { key: 'k', window: createConcurrencyWindow(EXPIRES_MS, limit), limit };
  const send = (extra: Partial<Charge> = {}) => chargeSync(store, { ...fields, ...extra });
  return { clock, send };
}

test('never exceeds the limit with unexpired requests, and frees a released slot immediately', async () => {
  await fc.assert(
    fc.property(steps, limits, (generated, limit) => {
      const { clock, send } = createCounter(limit);
      const inFlight: Upload[] = [];
      const countYoungerThan = (ms: number): number =>
        inFlight.filter(({ time }) => clock.now - time < ms).length;
      for (const { afterMs, ends, isLost } of generated) {
        clock.now += afterMs;
        if (ends !== null && inFlight.length > 0) {
          const index = ends % inFlight.length;
          // A request whose release is lost stays in flight until it expires.
          if (!isLost) send({ isRefund: true, slot: inFlight.splice(index, 1)[0]?.slot ?? 0 });
          continue;
        }
        const mayBeAllowed = countYoungerThan(EXPIRES_MS) < limit;
        const mustBeAllowed = countYoungerThan(EXPIRES_MS + SLICE_MS) < limit;
        const { after, slot = 0 } = send();
        const isAllowed = after <= limit;
        if (isAllowed) expect(mayBeAllowed).toBe(true);
        if (mustBeAllowed) expect(isAllowed).toBe(true);
        expect(slot > 0).toBe(isAllowed);
        if (isAllowed) inFlight.push({ time: clock.now, slot });
      }
    }),
    RUNS,
  );
});

test('releases the oldest slot if none is named, so that the others do not expire early', () => {
  const counter = createCounter(2);
  const { clock } = counter;
  const send = (isRefund = false): string => formatReading(counter.send({ isRefund }));
  expect(send()).toBe('0>1');
  clock.now += EXPIRES_MS / 2;
  expect([send(), send(true)]).toEqual(['1>2', '2>1']);
  clock.now += EXPIRES_MS / 2 + SLICE_MS;
  expect([send(), send(true), send(true), send(true)]).toEqual(['1>2', '2>1', '1>0', '0>0']);
});

test('keeps slots after a small backward clock step, and expires them after a large one', () => {
  const { clock, send } = createCounter(1);
  const { slot = 0 } = send();
  clock.now -= 5 * SLICE_MS;
  expect(send({ isRefund: true, slot }).after).toBe(0);
  expect(send().after).toBe(1);
  clock.now -= 1000 * SLICE_MS;
  expect(send().after).toBe(2);
  clock.now += EXPIRES_MS + SLICE_MS;
  expect(send().after).toBe(1);
});
