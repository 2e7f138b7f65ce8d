/**
 * Gives a quota group twice as many tenants as its ledger has places, and checks what each tenant gets from the ledger
 * and Redis together. The limits fail closed, so not even a fault may exceed them.
 */
import { PLACES_MAX } from '../../../src/core/rules/leased/bounds.ts';
import { toLeasedQuota } from '../../../src/core/rules/leased/quota.ts';
import { Unit } from '../../../src/core/rules/unit.ts';
import type { TestCharge } from '../../contract/charges.ts';
import { violated } from '../violation.ts';
import { TenantFleet } from './tenant-fleet.ts';

export const LIMIT = 8;
export const SITE = createRequest('site', Unit.HOUR);
export const NAMED = new Map([[SITE.key, toLeasedQuota(LIMIT, Unit.HOUR)]]);
const MINUTE_MS = 60_000;

export function createRequest(key: string, unit: Unit): TestCharge {
  return { key, unit, limit: LIMIT, isLeased: true, failureMode: 'closed' };
}

export function createTenants(prefix: string, length: number, unit: Unit): TestCharge[] {
  return Array.from({ length }, (_, index) => createRequest(`${prefix}=${index}`, unit));
}

/** Throws a Violation. Every hundredth seed has the real number of places, and the others are quicker with fewer. */
export async function checkTenants(seed: number): Promise<void> {
  const placesMax = seed % 100 === 1 ? PLACES_MAX : 12 + (seed % 9);
  const fleet = new TenantFleet({ seed, placesMax, replicas: 2 + (seed % 3), named: NAMED });
  try {
    await checkOverflow(fleet);
    await checkTurnover(fleet);
  } finally {
    fleet.close();
  }
}

/** Plays the last three minutes of an hour. In the second one, idle tenants free places that others must not take. */
async function checkOverflow(fleet: TenantFleet): Promise<void> {
  const hourly = createTenants('hourly', fleet.placesMax, Unit.HOUR);
  const [early, late] = ['early', 'late'].map((name) =>
    createTenants(name, fleet.placesMax, Unit.MINUTE),
  );
  await sendWithFaults(fleet, [...hourly, ...early!]);
  await expectLimits(fleet, early!);
  await fleet.advance(2 * MINUTE_MS - fleet.now);
  await sendWithFaults(fleet, [...hourly, ...late!]);
  await expectLimits(fleet, [...hourly, ...late!, SITE]);
  expectLeased(fleet, [SITE]);
}

/** After the overflow, more tenants come and go than the ledger has places. */
async function checkTurnover(fleet: TenantFleet): Promise<void> {
  for (let minute = 5; minute < 10; minute++) {
    await fleet.advance(minute * MINUTE_MS - fleet.now);
    const visitors = createTenants(`visitor-${minute}`, fleet.placesMax >> 2, Unit.MINUTE);
    await expectLimits(fleet, visitors);
    expectLeased(fleet, visitors);
  }
}

async function sendWithFaults(fleet: TenantFleet, tenants: readonly TestCharge[]): Promise<void> {
  const { random, replicas } = fleet;
  const pickReplica = (): number => random.between(0, replicas.length - 1);
  await fleet.advance(1000);
  fleet.loss = random.pick([0, 0.05, 0.2]);
  await fleet.advance(5000, () => {
    if (random.isTrue(0.03)) fleet.elect(pickReplica());
    for (let sent = 0; sent < tenants.length / 50; sent++) fleet.send(random.pick(tenants));
  });
  fleet.loss = 0;
  await fleet.settle();
  await fleet.advance(3000);
  await fleet.restart([pickReplica()]);
}

async function expectLimits(fleet: TenantFleet, tenants: readonly TestCharge[]): Promise<void> {
  await fleet.exhaust(tenants);
  // A replica returns unspent hits once its demand has decayed, and the others see them with their next renewal.
  await fleet.advance(12_000);
  await fleet.exhaust(tenants);
  for (const { key } of tenants) {
    const allowed = fleet.countAllowed(key);
    if (allowed !== LIMIT) violated('one owner', `${key} got ${allowed} of ${LIMIT} hits`);
  }
}

function expectLeased(fleet: TenantFleet, tenants: readonly TestCharge[]): void {
  for (const tenant of tenants)
    if (fleet.countInRedis(tenant) > 0) violated('free places', `Redis counted ${tenant.key}`);
}
