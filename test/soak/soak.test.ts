/**
 * Ages one deployment by eight months. Each month has a reload, a Redis restart, a replacement under a new name and a leader
 * change, all under traffic. The voters never restart, so whatever they leak adds up.
 */
import { expect, test } from 'vitest';
import type { WallMs } from '../../src/core/time.ts';
import { CHECKPOINT_ENTRIES } from '../../src/quota/peers/group/voter.ts';
import { describeWithMovedClock } from '../support/programs.ts';
import { EVENT_MS_MAX, until } from '../support/waiting.ts';
import { Deployment, probeAtRest } from './deployment.ts';
import type { Resources } from './probe.ts';
import { SMALL_LIMIT, SmallLimit } from './small-limit.ts';
import { syncRedisClocks, Traffic } from './traffic.ts';

const MONTHS = 8;
/** By this month, all code has run and the first usage has expired. */
const SETTLED_MONTH = 2;
const YEAR = new Date().getUTCFullYear() + 1;
const TEST_MS_MAX = 20 * 60_000;
const POLL_MS = 1000;
/** The grants for this many tenants fill the rest of the Raft log quickly. */
const SNAPSHOT_TENANTS = 30;
const TRIAL_LIMIT = 10;
/** Tenants never near their limit, so they are rejected only if a working leader takes over a second. */
const FALSE_REJECTION_RATIO_MAX = 0.01;
const MIB = 1024 * 1024;
/** How far a voter may exceed its memory of SETTLED_MONTH. This leaves room for a full Raft log. */
const MEMORY_GROWTH_MAX = { heapBytes: 3 * MIB, bufferBytes: MIB };
/** Less than one key, descriptor or timer per month. */
const COUNT_GROWTH_MAX = 2;
const COMPARED_MONTHS = 3;

interface Sample {
  readonly voters: readonly Resources[];
  readonly redisKeys: number;
}

function buildLimits(revision: number): string {
  return `domain: shop
customer_key: customer
charge: all_or_nothing
costs: upfront
descriptors:
  - key: customer
    rate_limit: { name: monthly, unit: month, starts_on: 1, requests_per_unit: ${100_000 + revision}, plans: { trial: ${TRIAL_LIMIT} }, keep_periods: 1 }
  - key: tenant
    on_store_failure: closed
    rate_limit: { unit: day, requests_per_unit: 100000, quota: leased }
  - key: site
    value: all
    on_store_failure: closed
    rate_limit: { unit: day, requests_per_unit: ${SMALL_LIMIT}, quota: leased }
  - key: sync
    on_store_failure: closed
    rate_limit: { unit: minute, requests_per_unit: 100000 }
`;
}

/** No window ends within hours of this time. */
function getNoon(month: number): WallMs {
  return Date.UTC(YEAR, month, 2, 12);
}

async function readUsage(
  deployment: Deployment,
  column: 'used' | 'allowed',
  options = '',
): Promise<Record<string, number>> {
  const output = await deployment.weir(`usage shop --limit monthly --json ${options}`.trim());
  const { usages } = JSON.parse(output) as {
    usages: { entries: { customer: string }; used: number; allowed: number }[];
  };
  return Object.fromEntries(usages.map((row) => [row.entries.customer, row[column]]));
}

/**
 * Replicas report their hits when they renew. A hit that the leader allowed too late stays counted. If a replica stops
 * while no leader responds, its unreported hits are stranded with its share.
 */
async function auditLedgers(
  { fleet }: Deployment,
  { leased }: Traffic,
  small: SmallLimit,
): Promise<void> {
  expect(leased.rejected, 'false rejections').toBeLessThan(
    FALSE_REJECTION_RATIO_MAX * leased.served,
  );
  const countedMin = leased.served + small.served;
  const usedMax =
    leased.served + leased.rejected + Math.min(SMALL_LIMIT, small.served + small.rejected);
  for (const voter of fleet.voters) {
    const readLedger = async () => {
      const metrics = await voter.readMetrics();
      const read = (state: string): number =>
        metrics?.sum('weir_quota_window_hits', `state="${state}"`) ?? 0;
      return {
        granted: read('granted'),
        used: read('used'),
        returned: read('returned'),
        stranded: read('stranded'),
      };
    };
    const ledger = await until(
      readLedger,
      ({ used, stranded }) => used + stranded >= countedMin,
      EVENT_MS_MAX,
      POLL_MS,
    );
    expect(
      ledger.used,
      `hits in the ledger of ${voter.id}: ${JSON.stringify(ledger)}`,
    ).toBeLessThanOrEqual(usedMax);
  }
}

async function waitForSnapshots({ fleet }: Deployment): Promise<void> {
  for (const voter of fleet.voters) {
    const readIndex = async (): Promise<number> =>
      (await voter.readMetrics())?.sum('weir_quota_applied_index') ?? 0;
    await until(readIndex, (index) => index > CHECKPOINT_ENTRIES, TEST_MS_MAX, POLL_MS);
  }
  expect(await fleet.sum('weir_quota_snapshots_total')).toBeGreaterThan(0);
}

async function playMonth(
  deployment: Deployment,
  month: number,
  small: SmallLimit,
): Promise<Traffic> {
  const { fleet, redisNodes } = deployment;
  const { replicas, voters } = fleet;
  const traffic = new Traffic(month);
  const trial = `trial${month}`;
  await deployment.waitForSum('weir_quota_leased', replicas.length);
  await deployment.weir(`customer set shop customer=${trial} --plan trial --reason signed`);

  await traffic.sendDuring(replicas, () => deployment.reload(buildLimits(month + 1)));
  const restarted = redisNodes[month % redisNodes.length]!;
  await traffic.sendDuring(replicas, () => restarted.restart());
  await traffic.sendDuring(voters, () => deployment.replaceLessee(`pod-${month}`));
  if (month === MONTHS - 1)
    await traffic.sendDuring(replicas, () => waitForSnapshots(deployment), SNAPSHOT_TENANTS);
  await small.open(replicas[0]!);
  await auditLedgers(deployment, traffic, small);
  // The tenants pause, because their failure mode may reject them while there is no leader.
  await traffic.sendDuring(replicas, () => small.exhaustAcrossLeaderChange(deployment), 0);
  await auditLedgers(deployment, traffic, small);

  await deployment.waitForSum('weir_local_ledger_counters', 0);
  for (const metric of ['weir_local_hits_lost_total', 'weir_local_hits_unknown_total'])
    expect(await fleet.sum(metric), metric).toBe(0);
  await traffic.sendBurst(replicas, trial, TRIAL_LIMIT);
  expect(traffic.served[trial], `served to ${trial}`).toBe(TRIAL_LIMIT);
  expect(await readUsage(deployment, 'used'), `counted in month ${month}`).toEqual(traffic.served);
  await deployment.weir(`customer delete shop customer=${trial} --reason left`);
  return traffic;
}

async function takeSample(deployment: Deployment): Promise<Sample> {
  // The thread that parses the limits ends when idle. After a reload, every sample includes its descriptors.
  await deployment.reload(buildLimits(0));
  const voters = await Promise.all(deployment.fleet.voters.map(probeAtRest));
  return { voters, redisKeys: await deployment.countLastingKeys() };
}

/** Every month counts, because the snapshot frees whatever the Raft log has kept alive. */
function expectSteadyMemory(settled: Sample, { voters }: Sample): void {
  for (const [index, resources] of voters.entries()) {
    for (const name of ['heapBytes', 'bufferBytes'] as const) {
      const growth = resources[name] - settled.voters[index]![name];
      expect(growth, `growth of ${name} in voter-${index + 1}`).toBeLessThan(
        MEMORY_GROWTH_MAX[name],
      );
    }
  }
}

/** Calls in flight add to a count, so this compares the lowest of the last months with the highest of the first. */
function expectSteadyCount(name: string, counts: readonly number[]): void {
  const growth =
    Math.min(...counts.slice(-COMPARED_MONTHS)) - Math.max(...counts.slice(0, COMPARED_MONTHS));
  expect(growth, `growth of ${name}`).toBeLessThanOrEqual(COUNT_GROWTH_MAX);
}

function expectSteadyCounts(samples: readonly Sample[]): void {
  const keyCounts = samples.map(({ redisKeys }) => redisKeys);
  expectSteadyCount('Redis keys', keyCounts);
  for (const name of ['descriptors', 'timers'] as const) {
    // Unlike one voter's count, the total does not depend on which voter leads.
    const totals = samples.map(({ voters }) => voters.reduce((sum, voter) => sum + voter[name], 0));
    expectSteadyCount(name, totals);
  }
}

describeWithMovedClock('a deployment that runs for months', (faketime) => {
  test('counts and bills what it serves, and stops growing', { timeout: TEST_MS_MAX }, async () => {
    const deployment = await Deployment.start(faketime, getNoon(0), buildLimits(0));
    const samples: Sample[] = [];
    for (let month = 0; month < MONTHS; month++) {
      const small = new SmallLimit();
      const { served, leased } = await playMonth(deployment, month, small);
      const sample = await takeSample(deployment);
      samples.push(sample);
      process.stdout.write(`month ${month}: ${JSON.stringify({ leased, small, ...sample })}\n`);
      if (month > SETTLED_MONTH) expectSteadyMemory(samples[SETTLED_MONTH] as Sample, sample);
      await deployment.skipTo(getNoon(month + 1));
      await Promise.all(deployment.fleet.replicas.map(syncRedisClocks));
      const accepted = month === 0 ? '--accept partial_period' : '';
      const billed = await readUsage(
        deployment,
        'allowed',
        `--period previous --strict ${accepted}`,
      );
      expect(billed, `billed for month ${month}`).toEqual(served);
    }
    expectSteadyCounts(samples);
  });
});
