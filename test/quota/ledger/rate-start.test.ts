/** The first shares of a rate quota are sized for a demand of one hit, so they must be corrected quickly. */
import { expect, test } from 'vitest';
import { toLeasedQuota } from '../../../src/core/rules/leased/quota.ts';
import { Unit } from '../../../src/core/rules/unit.ts';
import type { GrantedLease } from '../../../src/quota/ledger/message.ts';
import { Fleet } from './support/fleet.ts';

const NAMES = ['a', 'b', 'c'];

/** Returns a fleet in which every replica has had one hit, and holds a small share of 150 hits/s. */
function startRate(): Fleet {
  const fleet = new Fleet('a', 'b', 'c');
  fleet.track('rate', toLeasedQuota(150, Unit.SECOND), ...NAMES);
  for (const name of NAMES) fleet.spend(name, 'rate', 1);
  for (const name of [...NAMES, ...NAMES, ...NAMES]) fleet.renew(name);
  return fleet;
}

/** Time passes around the hits, because the demand estimate is cached. */
function addDemand(fleet: Fleet, hits: number): void {
  fleet.now += 50;
  fleet.spendEach('c', 'rate', hits);
  fleet.now += 50;
}

const exchange = (fleet: Fleet, name: string) => fleet.exchange(name).response as GrantedLease;

test('raises an outgrown share in the same response, and asks the holder to poll', () => {
  const fleet = startRate();
  addDemand(fleet, 15);
  const { grants, pollMs } = exchange(fleet, 'c');
  expect(grants.find((grant) => grant.kind === 'rate')?.rate).toBeGreaterThanOrEqual(64);
  expect(pollMs).toBe(400);
});

test('polls more often only until freed capacity is granted again', () => {
  const fleet = startRate();
  addDemand(fleet, 50);
  fleet.renew('c');
  for (const name of ['a', 'b', 'a', 'b']) fleet.renew(name);
  expect(exchange(fleet, 'c').pollMs).toBe(100);
  fleet.tick();
  expect(exchange(fleet, 'c').pollMs).toBe(400);
});
