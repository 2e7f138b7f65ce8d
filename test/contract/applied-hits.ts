/** The CounterStore contract for `appliedHits`. */
import { expect, test } from 'vitest';
import { Unit } from '../../src/core/rules/unit.ts';
import {
  createConcurrencyWindow,
  createMeteredWindow,
  EPOCH_CALENDAR,
} from '../../src/core/rules/window.ts';
import { ChargePolicy, type CounterStore } from '../../src/limiter/counter-store.ts';
import { fc } from '../support/seeded.ts';
import { buildGroup, charge, sendGroups } from './charges.ts';

const METER = { requests: 3, capacity: 3 };
const SLOTS = createConcurrencyWindow(3_600_000, 3);
const WINDOWS = [
  EPOCH_CALENDAR.getWindow(Unit.YEAR),
  createMeteredWindow(Unit.DAY, 1, { ...METER, algorithm: 'token_bucket' }),
  createMeteredWindow(Unit.DAY, 1, { ...METER, algorithm: 'sliding_window' }),
  SLOTS,
];
const CHARGE = fc.record({
  window: fc.constantFrom(...WINDOWS),
  used: fc.nat(3),
  hits: fc.nat(4),
  kind: fc.constantFrom('request', 'request', 'shadow', 'refund', 'payment'),
});
const GROUP = fc.record({
  inputs: fc.array(CHARGE, { minLength: 1, maxLength: 3 }),
  policy: fc.constantFrom(
    ChargePolicy.ALL,
    ChargePolicy.STOP_WHEN_OVER,
    ChargePolicy.ALL_OR_NOTHING,
  ),
  requestId: fc.constantFrom('', 'retried'),
});

/** `uniqueKey` returns a key that no other test uses. */
export function appliedHitsContract(store: () => CounterStore, uniqueKey: () => string): void {
  test('reports the hits by which each stored count has changed', async () => {
    const property = fc.property(GROUP, async ({ inputs, policy, requestId }) => {
      // The split stores shard by the last character.
      const counters = inputs.map((input, at) => ({ ...input, key: uniqueKey() + at, limit: 3 }));
      const send = async (
        describe: (counter: (typeof counters)[number]) => object,
        fields = {},
      ) => {
        const charges = counters.map((counter) => charge({ ...counter, ...describe(counter) }));
        await sendGroups(store(), [buildGroup(charges, fields)]);
        return charges;
      };
      await send(({ used }) => ({ hits: used }));
      for (let attempt = 0; attempt < (requestId === '' ? 1 : 2); attempt += 1) {
        const charges = await send(
          ({ kind, hits, window }) => ({
            isBinding: kind !== 'shadow',
            isRefund: kind === 'refund',
            isPayment:
              kind === 'payment' && hits > 0 && policy === ChargePolicy.ALL && window !== SLOTS,
            requiresQuota:
              kind === 'request' &&
              hits === 0 &&
              policy === ChargePolicy.ALL_OR_NOTHING &&
              window !== SLOTS,
          }),
          { policy, requestId },
        );
        // Without an ID, the reads could overtake a rollback that has one.
        const reads = await send(() => ({ hits: 0 }), { requestId: `read ${attempt}` });
        expect(charges.map(({ before, appliedHits }) => before + appliedHits)).toEqual(
          reads.map(({ after }) => after),
        );
      }
    });
    await fc.assert(property, { numRuns: 100 });
  });
}
