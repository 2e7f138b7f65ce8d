/** Freezes the leader past its lease and term, so it resumes believing that it still leads. */
import { expect, test } from 'vitest';
import { pause, until } from '../support/child.ts';
import { StallWatch } from '../support/runner/stall-watch.ts';
import { expectFasterThan } from '../support/timing.ts';
import { GroupFixture, HOT } from './quota/fixture.ts';
import { getReplicaIndex, type Replica } from './quota/fleet.ts';
import {
  expectAnswered,
  expectSound,
  expectStillLeader,
  expectWithinRate,
} from './quota/group-guarantees.ts';
import { parseLogLines } from './quota/group-log.ts';
import { GROUP_PROFILE } from './quota/profile.ts';
import { recordScenario } from './quota/record.ts';
import { isAdmitted } from './quota/traffic.ts';
import { waitForFullUse } from './quota/usage.ts';

const { settleMs, testMsMax } = GROUP_PROFILE;
/** With the following wait for full use, longer than an election plus all earlier leases. */
const FROZEN_MS = 12_000;
const STEPS_DOWN_MS_MAX = 3_000;

test(
  'a leader that resumes after its term steps down without exceeding the limit',
  async () => {
    await using fixture = await GroupFixture.start({ rules: [HOT] });
    const { fleet, traffic } = fixture;
    using load = await fixture.startLoad();
    await using stalls = new StallWatch();
    const watched = { load, traffic, rule: HOT };
    await waitForFullUse(watched);
    const stale = await fleet.leader();
    const term = await readTerm(stale);
    stale.freeze();
    const frozenMs = performance.now();
    const others = fleet.voters.filter((voter) => voter !== stale);
    await fleet.leader(others);
    const electedMs = performance.now();
    await pause(frozenMs + FROZEN_MS - performance.now());
    // The frozen leader's share has expired, so the others now hold the whole limit.
    await waitForFullUse(watched);
    const leader = await fleet.leader(others);
    const before = stale.log.length;
    const thawedMs = performance.now();
    stale.thaw();
    await until(
      () => parseLogLines(stale.log.slice(before)).some(isFollowerLine),
      (isFollower) => isFollower,
    );
    const downMs = performance.now();
    expectFasterThan(downMs - thawedMs, STEPS_DOWN_MS_MAX);
    await waitForFullUse(watched);
    await pause(settleMs);
    const report = await load.stop();

    expectAnswered(load.answers());
    const excess = expectWithinRate(traffic.filterAnswers(load, HOT), HOT);
    const index = getReplicaIndex(fleet, stale);
    await expectStillLeader(leader, stalls);
    await expect.poll(() => fleet.sum('weir_quota_leader')).toBe(1);
    expect(await readTerm(await fleet.leader())).toBeGreaterThan(term);
    const woken = [...load.answers()].filter(
      ({ target, sentMs, answeredMs }) =>
        target === index && sentMs < thawedMs && answeredMs > thawedMs,
    );
    expect(woken.length).toBeGreaterThan(0);
    await expectSound(fleet);
    recordScenario('leader frozen', {
      ...report.summary(),
      electedMs: electedMs - frozenMs,
      downMs: downMs - thawedMs,
      excess,
      woken: { sent: woken.length, admitted: woken.filter(isAdmitted).length },
    });
  },
  testMsMax,
);

async function readTerm(replica: Replica): Promise<number> {
  return (await replica.readMetrics())?.sum('weir_quota_term') ?? Number.NaN;
}

function isFollowerLine({ message, fields }: { message: string; fields: object }): boolean {
  return message === 'quota voter changed' && 'role' in fields && fields.role === 'follower';
}
