/** Restarts every replica in turn while a grpc-js client sends calls. */
import { expect, test } from 'vitest';
import { pause } from '../support/child.ts';
import { isLong } from './profile.ts';
import { AMPLE, GroupFixture } from './quota/fixture.ts';
import { waitForMetric } from './quota/fleet.ts';
import { expectSound } from './quota/group-guarantees.ts';
import { findLeadersByTerm } from './quota/group-log.ts';
import { LibraryCaller } from './quota/library-caller.ts';
import { GROUP_PROFILE } from './quota/profile.ts';
import { recordScenario } from './quota/record.ts';

const { settleMs, testMsMax } = GROUP_PROFILE;
const CONNECTED_MS_MAX = 60_000;
/** The time for a restarted replica to get a lease. */
const LEASED_MS_MAX = 60_000;
const SETTLED_MS = isLong ? 5_000 : 500;

test(
  'fails no call during a rolling restart of all replicas',
  async () => {
    await using fixture = await GroupFixture.start({ rules: [AMPLE] });
    const { fleet, traffic } = fixture;
    const { requests, ratePerSecond } = traffic;
    using caller = new LibraryCaller(fleet.targets, requests, ratePerSecond);
    await caller.start(CONNECTED_MS_MAX);
    await pause(settleMs);
    const before = { ...caller.outcomes };
    const durations: Record<string, unknown> = {};
    for (const replica of fleet.replicas) {
      const stopMs = performance.now();
      await replica.stop();
      const startMs = performance.now();
      await replica.start();
      const upMs = performance.now();
      await waitForMetric(replica, 'weir_quota_leased', (leased) => leased === 1, LEASED_MS_MAX);
      const leasedMs = performance.now() - upMs;
      durations[replica.id] = { stopMs: startMs - stopMs, startMs: upMs - startMs, leasedMs };
      await pause(SETTLED_MS);
    }
    await fleet.leader();
    const outcomes = await caller.stop();
    const terms = findLeadersByTerm(fleet.logs).size;
    expect(Object.keys(outcomes).filter((outcome) => outcome.startsWith('error'))).toEqual([]);
    await expectSound(fleet);
    recordScenario('rolling restart', { before, outcomes, took: durations, terms });
  },
  testMsMax,
);
