/** Covers the batching of concurrent charges into leader queries. */
import { describe, expect, test } from 'vitest';
import { SpendResult } from '../../../src/quota/ledger/spend-result.ts';
import { chargeOne, isOver, perMinute } from './leased-charges.ts';
import { createLessee, LeasedFleet } from './leased-fleet.ts';

describe('concurrent charges without a share', () => {
  test('are batched into one query, and its rejection is cached', async () => {
    const { fleet, b } = createLessee();
    const respond = fleet.delayDecision({ result: SpendResult.OVER, admitted: 0 });
    const results = Array.from({ length: 50 }, () => chargeOne(b, perMinute()));
    await Promise.resolve();
    const more = Array.from({ length: 50 }, () => chargeOne(b, perMinute()));
    expect(fleet.queries).toMatchObject([{ hits: 50, least: 1 }]);
    respond();
    expect((await Promise.all([...results, ...more])).every(isOver)).toBe(true);
    expect(isOver(await chargeOne(b, perMinute()))).toBe(true);
    expect(fleet.queries).toHaveLength(1);
    fleet.now += 101;
    expect(isOver(await chargeOne(b, perMinute()))).toBe(true);
    expect(fleet.queries).toHaveLength(2);
  });

  test('receive the granted hits in order', async () => {
    const fleet = new LeasedFleet('lead', 'b');
    const decisions = [
      { result: SpendResult.SPENT, admitted: 5 },
      { result: SpendResult.OVER, admitted: 0 },
      { result: SpendResult.OVER, admitted: 0 },
    ];
    fleet.decideOverride = async () => decisions.shift() ?? null;
    const b = fleet.replica('b');
    const hits = [2, 4, 2, 3];
    const results = await Promise.all(
      hits.map((count) => chargeOne(b, perMinute({ hits: count }))),
    );
    expect(results.map(isOver)).toEqual([false, true, false, true]);
    expect(fleet.queries).toMatchObject([
      { hits: 11, least: 2 },
      { hits: 7, least: 4 },
      { hits: 3, least: 3 },
    ]);
    expect(b.store.counts.wastedHits).toBe(1);
  });

  test('retry the share after a lease response', async () => {
    const { fleet, b } = createLessee();
    const respond = fleet.delayDecision({ result: SpendResult.SPENT, admitted: 1 });
    const first = chargeOne(b, perMinute());
    await Promise.resolve();
    const second = chargeOne(b, perMinute());
    fleet.renew('b');
    respond();
    await Promise.all([first, second]);
    expect(fleet.queries).toHaveLength(1);
    expect(b.store.counts.results).toMatchObject({ leader: 1, share: 1 });
  });
});
