/** Partitions the leader from its peers while callers still reach it, then heals the network. */
import { expect, test } from 'vitest';
import { pause, until } from '../support/child.ts';
import { expectTiming } from '../support/timing.ts';
import { isLong } from './profile.ts';
import { brokenBy } from './quota/broken-by.ts';
import { GroupFixture, HOT, LESSEES, VOTERS } from './quota/fixture.ts';
import { getReplicaIndex } from './quota/fleet.ts';
import type { FleetAnswer } from './quota/fleet-load.ts';
import { expectAnswered, expectSound, expectWithinRate } from './quota/group-guarantees.ts';
import { createNetwork } from './quota/network.ts';
import { GROUP_PROFILE } from './quota/profile.ts';
import { recordScenario } from './quota/record.ts';
import { isAdmitted } from './quota/traffic.ts';
import {
  countAdmittedPerSecond,
  measureReplicaRate,
  USED_MIN,
  waitForFullUse,
} from './quota/usage.ts';

const { settleMs, testMsMax } = GROUP_PROFILE;
/** A lease lasts 10 s and is renewed every 2.5 s. */
const LEASE_MS = 10_000;
const SPENT_MS_MIN = 5_000;
const SETTLED_MS = isLong ? 6_000 : 1_500;
/** The time for a late replica to get a share. */
const SHARE_MS_MAX = 60_000;
/** With the following wait for full use, long enough for an election and for all earlier leases to expire. */
const CUT_MS = isLong ? 15_000 : 12_000;

/** Asserts that a partitioned replica stops spending when its lease expires. Returns how long it spent. */
function expectSpentByLease(
  own: readonly FleetAnswer[],
  { cutMs, healedMs }: { readonly cutMs: number; readonly healedMs: number },
): number {
  const spent = own.filter((answer) => isAdmitted(answer) && answer.answeredMs < healedMs);
  // A decision made under the lease can be delivered after it, so the send time is what proves a violation.
  const spentMs = Math.max(...spent.map(({ sentMs }) => sentMs)) - cutMs;
  expectTiming(() => expect(spentMs).toBeGreaterThan(SPENT_MS_MIN));
  expect(spentMs).toBeLessThan(LEASE_MS);
  return spentMs;
}

test(
  'a partitioned leader spends until its lease expires, is replaced and rejoins',
  async () => {
    using network = createNetwork(VOTERS + LESSEES);
    await using fixture = await GroupFixture.start({ rules: [HOT], network });
    const { fleet, traffic } = fixture;
    using load = await fixture.startLoad();
    const watched = { load, traffic, rule: HOT };
    await waitForFullUse(watched);
    // The first replica held the whole limit. Redistributing it takes up to 3 s.
    await pause(SETTLED_MS);
    const partitioned = await fleet.leader();
    const index = getReplicaIndex(fleet, partitioned);
    network.cut(index);
    const cutMs = performance.now();
    await fleet.leader(fleet.voters.filter((voter) => voter !== partitioned));
    const electedMs = performance.now();
    await pause(cutMs + CUT_MS - performance.now());
    await waitForFullUse(watched);
    expect(await partitioned.isLeader()).toBe(false);
    network.heal(index);
    const healedMs = performance.now();
    await waitForFullUse(watched);
    // The other replicas can use the whole limit before this one has reconnected.
    await until(
      () => measureReplicaRate(watched, index),
      (perSecond) => perSecond > 0,
      SHARE_MS_MAX,
    );
    await pause(settleMs);
    const report = await load.stop();

    expectAnswered(load.answers());
    const excess = expectWithinRate(load.answers(), HOT);
    const own = [...load.answers()].filter((answer) => answer.target === index);
    const spentMs = expectSpentByLease(own, { cutMs, healedMs });
    const first = own.find((answer) => isAdmitted(answer) && answer.answeredMs > healedMs);
    expect(first).toBeDefined();
    // The partitioned replica holds at most a quarter of the limit.
    const meanwhile = countAdmittedPerSecond(watched, cutMs, healedMs);
    expectTiming(() =>
      expect(Math.min(...meanwhile), String(meanwhile)).toBeGreaterThan(
        USED_MIN * HOT.limit * 0.75,
      ),
    );
    await expectSound(fleet);
    recordScenario('leader cut off', {
      ...report.summary(),
      network: network.constructor.name,
      electedMs: electedMs - cutMs,
      spentMs,
      backMs: (first?.answeredMs as number) - healedMs,
      excess,
      meanwhile,
    });
  },
  testMsMax,
);

/** Hits per second. A single allowed hit does not prove that the replica has a share. */
const SHARE_MIN = 20;
/** Longer than a lease. */
const BROKEN_MS = 11_000;

test(
  'detects a lease that never expires on a partitioned replica',
  async () => {
    using network = createNetwork(VOTERS + 1);
    const env = () => brokenBy('a lease never ends');
    await using fixture = await GroupFixture.start({ rules: [HOT], network, lessees: 1, env });
    const { traffic } = fixture;
    using load = await fixture.startLoad();
    await until(
      () => measureReplicaRate({ load, traffic, rule: HOT }, VOTERS),
      (perSecond) => perSecond > SHARE_MIN,
      SHARE_MS_MAX,
    );
    network.cut(VOTERS);
    const cutMs = performance.now();
    await pause(BROKEN_MS);
    const healedMs = performance.now();
    await load.stop();
    const own = [...load.answers()].filter(({ target }) => target === VOTERS);
    expect(() => expectSpentByLease(own, { cutMs, healedMs })).toThrow(`less than ${LEASE_MS}`);
  },
  testMsMax,
);

/** Covers an election and enough double spending to exceed the burst. Shorter than a lease. */
const TWICE_MS = 9_000;

// Only the long form has the machine to itself. A busy machine can leave enough of the limit unused to hide this bug.
if (isLong) {
  test(
    'detects a new leader that does not wait for earlier leases',
    async () => {
      using network = createNetwork(VOTERS + LESSEES);
      const env = () => brokenBy('a new leader does not wait');
      await using fixture = await GroupFixture.start({ rules: [HOT], network, env });
      const { fleet, traffic } = fixture;
      using load = await fixture.startLoad();
      await waitForFullUse({ load, traffic, rule: HOT });
      await pause(SETTLED_MS);
      network.cut(getReplicaIndex(fleet, await fleet.leader()));
      await pause(TWICE_MS);
      await load.stop();
      expect(() => expectWithinRate(load.answers(), HOT)).toThrow('allowed beyond the rate');
    },
    testMsMax,
  );
}
