/** A charge against a leased limit, by default 1,000 per minute. */
import { expect } from 'vitest';
import { Unit } from '../../../src/core/rules/unit.ts';
import type { Charge } from '../../../src/limiter/counter-store.ts';
import { group, type TestCharge } from '../../contract/charges.ts';
import type { LeasedReplica } from './leased-fleet.ts';

export const perMinute = (overrides: Partial<TestCharge> = {}): TestCharge => ({
  key: 'a',
  isLeased: true,
  unit: Unit.MINUTE,
  limit: 1000,
  ...overrides,
});

export async function chargeOne(replica: LeasedReplica, spec: TestCharge): Promise<Charge> {
  const [settled] = await replica.charge(group(spec));
  expect(settled?.failure).toBe(null);
  return settled?.charges[0] as Charge;
}

export const isOver = ({ after, limit }: Charge): boolean => after > limit.capacity;
