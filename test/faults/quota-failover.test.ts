/** Kills the leader and restarts it with its disk while demand exceeds the limit. */
import { expect, test } from 'vitest';
import { pause } from '../support/child.ts';
import { StallWatch } from '../support/runner/stall-watch.ts';
import { expectTiming } from '../support/timing.ts';
import { AMPLE, GroupFixture, HOT, PATIENT_ENV } from './quota/fixture.ts';
import { type Fleet, getReplicaIndex } from './quota/fleet.ts';
import {
  expectAnswered,
  expectNoDenial,
  expectSound,
  expectWithinRate,
} from './quota/group-guarantees.ts';
import { GROUP_PROFILE } from './quota/profile.ts';
import { recordScenario } from './quota/record.ts';
import {
  countAdmittedPerSecond,
  measureReplicaRate,
  USED_MIN,
  waitForFullUse,
} from './quota/usage.ts';

const { kills, settleMs, testMsMax, slowShareMax } = GROUP_PROFILE;
const DOWN_MS = 1_000;
/**
 * The fraction of the survivors' shares used in each second of a failover. A starting process occupies a core for a
 * second.
 */
const USED_MEANWHILE_MIN = Math.min(USED_MIN, 0.8);

interface Failover {
  readonly killedMs: number;
  readonly ledMs: number;
  readonly fullMs: number;
  /** The hits per second that the other replicas hold. */
  readonly survivorRate: number;
}

test(
  'stays within limits, keeps using shares and rejects nothing extra when the leader is killed',
  async () => {
    await using fixture = await GroupFixture.start({ rules: [HOT, AMPLE], env: () => PATIENT_ENV });
    const { fleet, traffic } = fixture;
    using load = await fixture.startLoad();
    await using stalls = new StallWatch();
    const watched = { load, traffic, rule: HOT };
    const settledMs = await waitForFullUse(watched);
    // Heartbeats use EVAL and SET.
    const scriptCalls = () => fixture.countCommandCalls('evalsha');
    const scriptsBefore = await scriptCalls();
    let warmUpScripts = 0;
    const failovers: Failover[] = [];
    const restarted = new Set<number>();
    for (let kill = 0; kill < kills; kill += 1) {
      await pause(settleMs);
      const leader = await fleet.leader();
      const index = getReplicaIndex(fleet, leader);
      restarted.add(index);
      const survivorRate = HOT.limit - measureReplicaRate(watched, index);
      const killedMs = performance.now();
      await leader.kill();
      await pause(DOWN_MS);
      const scriptsUntilStart = await scriptCalls();
      await leader.start();
      warmUpScripts += (await scriptCalls()) - scriptsUntilStart;
      await fleet.leader();
      const ledMs = performance.now();
      failovers.push({ killedMs, ledMs, survivorRate, fullMs: await waitForFullUse(watched) });
    }
    const decisionsBefore = await readDecisions(fleet);
    await pause(settleMs);
    const endMs = performance.now();
    const slowShare = computeSlowShare(decisionsBefore, await readDecisions(fleet));
    const scripts = (await scriptCalls()) - scriptsBefore - warmUpScripts;
    const charged = await fleet.sum('weir_redis_charges_total');
    const report = await load.stop();

    expectAnswered(load.answers());
    const excess = expectWithinRate(traffic.filterAnswers(load, HOT), HOT);
    expectWithinRate(traffic.filterAnswers(load, AMPLE), AMPLE);
    const begins = [settledMs, ...failovers.map(({ fullMs }) => fullMs)];
    const ends = [...failovers.map(({ killedMs }) => killedMs), endMs];
    const calm = begins.flatMap((fromMs, index) =>
      countAdmittedPerSecond(watched, fromMs, ends[index] as number),
    );
    expectTiming(() =>
      expect(Math.min(...calm), String(calm)).toBeGreaterThanOrEqual(USED_MIN * HOT.limit),
    );
    const meanwhile = failovers.map(({ killedMs, fullMs, survivorRate }) => {
      const seconds = countAdmittedPerSecond(watched, killedMs, fullMs);
      expectTiming(() =>
        expect(Math.min(...seconds), String(seconds)).toBeGreaterThanOrEqual(
          USED_MEANWHILE_MIN * survivorRate,
        ),
      );
      return seconds;
    });
    // A restarted replica has lost its shares and must request new ones first.
    const survivorAnswers = [...traffic.filterAnswers(load, AMPLE)].filter(
      ({ sentMs, target }) => sentMs > settledMs && !restarted.has(target),
    );
    const denied = expectNoDenial(survivorAnswers, stalls);
    expect(scripts, 'script calls to Redis').toBe(0);
    // This covers the time of the restarts too. Each process writes its readiness counter once.
    expect(charged, 'charges in Redis').toBe(fleet.replicas.length);
    if (slowShareMax !== null) {
      expectTiming(() => expect(slowShare).toBeLessThanOrEqual(slowShareMax));
    }
    await expectSound(fleet);
    recordScenario('leader killed', {
      ...report.summary(),
      failovers: failovers.map(({ killedMs, ledMs, fullMs, survivorRate }) => ({
        ledMs: ledMs - killedMs,
        fullMs: fullMs - killedMs,
        survivorRate,
      })),
      excess,
      calm,
      meanwhile,
      denied,
      scripts,
      slowShare,
    });
  },
  testMsMax,
);

interface Decisions {
  readonly all: number;
  /** Decisions that took at most 1 ms. */
  readonly quick: number;
}

/** Reads the server-side latency histograms. */
async function readDecisions(fleet: Fleet): Promise<Decisions> {
  const name = 'ratelimit_service_response_time_seconds';
  const quick = await fleet.sum(`${name}_bucket`, 'ShouldRateLimit', 'le="0.001"');
  return { all: await fleet.sum(`${name}_count`, 'ShouldRateLimit'), quick };
}

/** Returns the fraction of slow decisions between two readings. */
function computeSlowShare(before: Decisions, after: Decisions): number {
  const all = after.all - before.all;
  expect(all).toBeGreaterThan(0);
  return 1 - (after.quick - before.quick) / all;
}
