/** A fleet that sells plans is upgraded from the previous release and rolled back, under traffic and through a Redis outage. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { describeWithReleased, PREVIOUS_RELEASE } from '../../support/programs.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { SERVICE_MAIN } from '../../support/service.ts';
import { ensureTimeInWindow } from '../../support/window.ts';
import { PaidFleet, QUOTAS } from './paid-fleet.ts';

const RAISED_QUOTA = 400_000;
const EXHAUSTED = `OVER_LIMIT ${QUOTAS.free}`;
/** Each group has a customer for each kind of change, and is named after the state of the fleet that makes the changes. */
const GROUPS = ['old', 'mixed', 'new'] as const;
type Group = (typeof GROUPS)[number];

/** The customer, a command in which `@` is the domain and the descriptor, and the answer afterward. */
type Change = readonly [customer: string, command: string, answer: string];
const CHANGES: readonly Change[] = [
  ['upgraded', 'customer set @ --plan pro', `OK ${QUOTAS.pro}`],
  ['unpaid', 'customer block @', 'OVER_LIMIT 0'],
  ['raised', `override set @ --limit ${RAISED_QUOTA} --for 1h`, `OK ${RAISED_QUOTA}`],
];
const REVERSALS: readonly Change[] = [
  ['upgraded', 'customer set @ --plan basic', `OK ${QUOTAS.basic}`],
  ['unpaid', 'customer unblock @', `OK ${QUOTAS.basic}`],
  ['raised', 'override clear @', EXHAUSTED],
];

async function applyChanges(
  fleet: PaidFleet,
  main: string,
  group: Group,
  changes: readonly Change[],
) {
  await Promise.all(
    changes.map(([customer, command, answer]) => {
      const name = `${customer}-${group}`;
      const line = `${command.replace('@', `shop customer=${name}`)} --reason test`;
      return fleet.expectChange(name, answer, () => fleet.weir(main, line));
    }),
  );
}

/** Starts three replicas and the traffic. Customers who will be blocked have a plan, and the others use up the free quota. */
async function startSelling(fleet: PaidFleet, main: string): Promise<void> {
  const free = ['free', ...GROUPS.flatMap((group) => [`upgraded-${group}`, `raised-${group}`])];
  const paying = GROUPS.map((group) => `unpaid-${group}`);
  await fleet.addReplica(main);
  for (const name of paying)
    await fleet.weir(main, `customer set shop customer=${name} --plan basic --reason test`);
  await Promise.all([fleet.addReplica(main), fleet.addReplica(main)]);
  for (const name of paying) fleet.addCustomer(name, `OK ${QUOTAS.basic}`);
  for (const name of free) fleet.addCustomer(name, `OK ${QUOTAS.free}`);
  await Promise.all(free.map((name) => fleet.expectChange(name, EXHAUSTED)));
}

/** Returns each customer's billed hits. Any note fails the command, except that recording began in mid-month. */
async function readBills(fleet: PaidFleet, main: string): Promise<Record<string, number>> {
  const command = 'usage shop --limit monthly --format csv --strict --accept partial_period';
  const [titles = [], ...rows] = (await fleet.weir(main, command))
    .trim()
    .split('\n')
    .map((line) => line.trim().split(','));
  const [name, allowed] = [titles.indexOf('key_customer'), titles.indexOf('allowed')];
  return Object.fromEntries(rows.map((row) => [row[name], Number(row[allowed])]));
}

describeWithReleased(PREVIOUS_RELEASE, 'an upgrade and a rollback under traffic', (previous) => {
  test.each(['', 'charge: all_or_nothing'])(
    'fail no call, keep plans, blocks and overrides, and bill exactly the allowed hits, with %j',
    async (charge) => {
      await ensureTimeInWindow(86_400, 120);
      const directory = mkdtempSync(join(tmpdir(), 'weir-redis-'));
      onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
      const args = ['--dir', directory, '--appendonly', 'yes'];
      await using redis = await startRedis({ args });
      await using fleet = new PaidFleet(redis.port, charge);
      await startSelling(fleet, previous);
      await applyChanges(fleet, previous, 'old', CHANGES);

      await fleet.replaceOldest(SERVICE_MAIN);
      await applyChanges(fleet, SERVICE_MAIN, 'mixed', CHANGES);
      await fleet.replaceOldest(SERVICE_MAIN);

      await redis.stop();
      await fleet.awaitRounds(30);
      for (const { service } of fleet.replicas) {
        const readLocal = () => service.metricSum('weir_degraded_charges_total', 'mode="local"');
        await expect.poll(readLocal).toBeGreaterThan(0);
      }
      await using _ = await startRedis({ args, port: redis.port });

      await fleet.replaceOldest(SERVICE_MAIN);
      await applyChanges(fleet, SERVICE_MAIN, 'old', REVERSALS);
      await applyChanges(fleet, SERVICE_MAIN, 'new', CHANGES);
      // The changelog's step for retries that the previous release has counted.
      const free = 'shop customer=free --limit monthly';
      await fleet.weir(
        SERVICE_MAIN,
        `counter credit ${free} --down-to ${QUOTAS.free} --reason upgrade`,
      );

      await fleet.replaceOldest(previous);
      await applyChanges(fleet, previous, 'mixed', REVERSALS);
      await fleet.replaceOldest(previous);
      await fleet.replaceOldest(previous);

      const allowed = await fleet.stopTraffic();
      expect(allowed['free']).toBe(QUOTAS.free);
      await expect.poll(() => readBills(fleet, previous), { interval: 500 }).toEqual(allowed);
      await fleet.addReplica(SERVICE_MAIN);
      expect(await readBills(fleet, SERVICE_MAIN)).toEqual(allowed);
    },
  );
});
