/** Fleets and accessors for tests with a count quota `c` and a rate quota `r`. */
import type { Quota } from '../../../../src/core/rules/leased/quota.ts';
import { Unit } from '../../../../src/core/rules/unit.ts';
import type { CountAccount } from '../../../../src/quota/ledger/count-account.ts';
import type { HeldRate } from '../../../../src/quota/ledger/held-rate.ts';
import type { RateAccount } from '../../../../src/quota/ledger/rate-account.ts';
import { Fleet } from './fleet.ts';

export const COUNT: Quota = { kind: 'count', limit: 1000, unit: Unit.MINUTE };
export const RATE = { kind: 'rate', limit: 100, unit: Unit.SECOND, burst: 20 } satisfies Quota;

/** Creates a fleet whose holders all track the resource. The first holder is the leader's. */
export function createFleet(
  resource: string,
  quota: Quota,
  ...names: [string, ...string[]]
): Fleet {
  const fleet = new Fleet(...names);
  fleet.track(resource, quota, ...names);
  return fleet;
}

export const createCountFleet = (limit = 1000) => createFleet('c', { ...COUNT, limit }, 'a', 'b');
export const getCountAccount = (fleet: Fleet) => fleet.ledger.accounts.get('c') as CountAccount;
export const getRateAccount = (fleet: Fleet) => fleet.ledger.accounts.get('r') as RateAccount;
export const getShareSize = (fleet: Fleet, name: string) =>
  (fleet.findSpendableShare(name, 'r') as HeldRate | null)?.size ?? null;
