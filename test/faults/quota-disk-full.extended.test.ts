/** Fills the disk of a follower, then of the leader, then of every voter. */
import { expect, test } from 'vitest';
import { pause, until } from '../support/child.ts';
import { StallWatch } from '../support/runner/stall-watch.ts';
import { AMPLE, GroupFixture, HOT, PATIENT_ENV } from './quota/fixture.ts';
import { type Replica, waitForMetric } from './quota/fleet.ts';
import {
  expectAnswered,
  expectNoDenial,
  expectSound,
  expectStillLeader,
  expectWithinRate,
} from './quota/group-guarantees.ts';
import { parseLogLines } from './quota/group-log.ts';
import { GROUP_PROFILE } from './quota/profile.ts';
import { recordScenario } from './quota/record.ts';
import { SmallDisks } from './quota/small-disks.ts';
import type { LeasedRule } from './quota/traffic.ts';
import { waitForFullUse } from './quota/usage.ts';

const { settleMs, testMsMax } = GROUP_PROFILE;
/** Grants and reports for these limits write more than a disk page per renewal. */
const COUNTS: readonly LeasedRule[] = Array.from({ length: 20 }, (_, index) => ({
  key: `count-${index}`,
  unit: 'day',
  limit: 100_000_000,
  wanted: 10,
}));
/** Each replica reports every 2.5 s. */
const WRITTEN_MS_MAX = 60_000;
const CONNECTED_MS_MAX = 60_000;
/** Each poll scrapes every replica. */
const POLL_MS = 200;

test(
  'a voter with a full disk stops voting and logs it while decisions continue',
  async () => {
    using disks = new SmallDisks();
    await using fixture = await GroupFixture.start({
      rules: [HOT, AMPLE, ...COUNTS],
      env: () => PATIENT_ENV,
      getDataDirectory: (id) => disks.createDirectory(id),
    });
    const { fleet, traffic } = fixture;
    using load = await fixture.startLoad();
    await using stalls = new StallWatch();
    const watched = { load, traffic, rule: HOT };
    const settledMs = await waitForFullUse(watched);
    const first = await fleet.leader();
    const follower = fleet.voters.find((voter) => voter !== first) as Replica;

    disks.fill(follower);
    await waitForVoterFailure(follower);
    await expectStillLeader(first, stalls);
    disks.free(follower);
    await waitForVoterRecovery(follower);

    const leader = await fleet.leader();
    const fillMs = performance.now();
    disks.fill(leader);
    await waitForVoterFailure(leader);
    const endedMs = performance.now();
    await fleet.leader(fleet.voters.filter((voter) => voter !== leader));
    const movedMs = performance.now();
    await waitForFullUse(watched);
    await pause(settleMs);
    const report = await load.stop();

    expectAnswered(load.answers());
    const excess = expectWithinRate(traffic.filterAnswers(load, HOT), HOT);
    const steadyAnswers = [...traffic.filterAnswers(load, AMPLE)].filter(
      ({ sentMs }) => sentMs > settledMs,
    );
    const denied = expectNoDenial(steadyAnswers, stalls);
    await expectSound(fleet);
    recordScenario('disk full', {
      ...report.summary(),
      disk: disks.kind,
      endedMs: endedMs - fillMs,
      movedMs: movedMs - endedMs,
      excess,
      denied,
    });
  },
  testMsMax,
);

test(
  'voters elect a leader without a restart once their full disks have space',
  async () => {
    using disks = new SmallDisks();
    await using fixture = await GroupFixture.start({
      rules: [HOT, ...COUNTS],
      lessees: 0,
      getDataDirectory: (id) => disks.createDirectory(id),
    });
    const { fleet } = fixture;
    using load = await fixture.startLoad();
    for (const voter of fleet.voters) disks.fill(voter);
    // Writes stop without a majority, so one voter may never notice.
    const failed = (): Promise<number> => fleet.sum('weir_quota_voter_failed');
    await until(failed, (count) => count >= 2, WRITTEN_MS_MAX, POLL_MS);
    const freeMs = performance.now();
    for (const voter of fleet.voters) disks.free(voter);
    await fleet.leader();
    const ledMs = performance.now() - freeMs;
    await until(failed, (count) => count === 0, CONNECTED_MS_MAX, POLL_MS);
    await load.stop();
    recordScenario('all disks full', { disk: disks.kind, ledMs });
  },
  testMsMax,
);

async function waitForVoterRecovery(voter: Replica): Promise<void> {
  await waitForMetric(voter, 'weir_quota_voter_failed', (failed) => failed === 0, CONNECTED_MS_MAX);
  await waitForMetric(voter, 'weir_quota_peers', (peers) => peers === 2, CONNECTED_MS_MAX);
}

/** Resolves when the voter reports that it has failed. */
async function waitForVoterFailure(voter: Replica): Promise<void> {
  await waitForMetric(voter, 'weir_quota_voter_failed', (failed) => failed === 1, WRITTEN_MS_MAX);
  const logLine = await until(
    () => parseLogLines(voter.log).find(({ message }) => message.includes('voter stopped')),
    (line) => line !== undefined,
  );
  expect(logLine?.level).toBe('error');
  expect(logLine?.fields['error']).toMatch(/ENOSPC|EFBIG/);
}
