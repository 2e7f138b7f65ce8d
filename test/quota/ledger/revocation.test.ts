/** The leader may reuse a part of a share only after the share's holder has stopped using that part. */
import { expect, test } from 'vitest';
import { HeldRate } from '../../../src/quota/ledger/held-rate.ts';
import { QUOTA_DEFAULTS } from '../../../src/quota/ledger/options.ts';
import {
  COUNT,
  createCountFleet,
  getCountAccount,
  getRateAccount,
  getShareSize,
  RATE,
} from './support/count-and-rate.ts';
import { Fleet } from './support/fleet.ts';

/** Holder `a` has the whole rate, and has not yet learned that the leader has halved the limit. */
function startRevocation(): Fleet {
  const fleet = new Fleet('a');
  fleet.track('r', RATE, 'a');
  fleet.advance(5000, () => fleet.spendEach('a', 'r', 10));
  expect(getShareSize(fleet, 'a')?.rate).toBe(100);
  fleet.set('r', { ...RATE, limit: 50 });
  fleet.now += QUOTA_DEFAULTS.renewMs;
  fleet.tick();
  return fleet;
}

const listHeldRates = (fleet: Fleet): number[] =>
  Array.from(getRateAccount(fleet).shares.values(), ({ held }) => held.rate);

test('a share stays allocated while the responses that lower it are lost', () => {
  const fleet = startRevocation();
  for (let lost = 0; lost < 3; lost += 1) fleet.respond(fleet.request('a'));
  expect([getShareSize(fleet, 'a')?.rate, ...listHeldRates(fleet)]).toEqual([100, 100]);
  fleet.renew('a');
  expect([getShareSize(fleet, 'a')?.rate, ...listHeldRates(fleet)]).toEqual([50, 100]);
  fleet.renew('a');
  expect(listHeldRates(fleet)).toEqual([50]);
});

test('a holder acknowledges a lowered share without waiting for its next renewal', () => {
  const fleet = startRevocation();
  fleet.renew('a');
  expect(fleet.holder('a').nextRequestAt).toBe(fleet.now + QUOTA_DEFAULTS.urgentMs);
});

test.each([
  { rate: 100, burst: 20, isLowered: false },
  { rate: 101, burst: 21, isLowered: false },
  { rate: 99, burst: 20, isLowered: true },
  { rate: 100, burst: 19, isLowered: true },
])('from 100/s and a burst of 20, $rate/s and $burst is lower: $isLowered', (size) => {
  const share = new HeldRate(RATE, 0);
  const grant = { kind: 'rate', resource: 'r', tokens: 0, beyond: 'over' } as const;
  share.applyGrant({ ...grant, rate: 100, burst: 20 }, 0);
  expect(share.applyGrant({ ...grant, rate: size.rate, burst: size.burst }, 1)).toBe(
    size.isLowered,
  );
});

test('a holder returns the hits of a lowered count quota without waiting for its next renewal', () => {
  const fleet = createCountFleet();
  fleet.advance(3000, () => fleet.spendEach('a', 'c', 4));
  fleet.set('c', { ...COUNT, limit: 10 });
  const renewAndMeasureDelay = (): number => {
    fleet.renew('a');
    return fleet.holder('a').nextRequestAt - fleet.now;
  };
  fleet.now += QUOTA_DEFAULTS.renewMs;
  expect(renewAndMeasureDelay()).toBe(QUOTA_DEFAULTS.urgentMs);
  expect(renewAndMeasureDelay()).toBe(QUOTA_DEFAULTS.renewMs);
  const { granted, used, returned } = getCountAccount(fleet).totals;
  expect(granted - returned).toBe(used);
});
