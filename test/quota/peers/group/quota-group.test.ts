import { create } from '@bufbuild/protobuf';
import { status } from '@grpc/grpc-js';
import { afterEach, describe, expect, it } from 'vitest';
import { Unit } from '../../../../src/core/rules/unit.ts';
import {
  LeaseRequestSchema,
  SpendRequestSchema,
} from '../../../../src/gen/weir/peer/v1/peer_pb.ts';
import { SpendResult } from '../../../../src/quota/ledger/spend-result.ts';
import { LEASE, SPEND } from '../../../../src/quota/peers/transport/peer-rpc.ts';
import { until } from '../../../support/child.ts';
import { TestLink } from '../support/exchange-fixture.ts';
import {
  type GroupFixture,
  LARGE_QUOTA,
  type Member,
  StallFreeFixture,
  WAIT_TIMEOUT_MS,
} from '../support/group-fixture.ts';

let fixture: GroupFixture;
afterEach(() => fixture.stop());

/** Resolves to the leader once `member` knows it. A slow disk can cause an election at any time. */
async function waitForKnownLeader(member: Member, among = fixture.members): Promise<Member> {
  const find = () =>
    among.find(({ id, isLeader }) => isLeader && id === member.group.status.leader);
  return (await until(find, (leader) => leader !== undefined, WAIT_TIMEOUT_MS))!;
}

describe('a standalone replica', () => {
  it('becomes leader immediately and leases to itself', async () => {
    fixture = new StallFreeFixture();
    const alone = await fixture.add({ nodeId: 'alone' });
    expect(alone.isLeader).toBe(true);
    alone.track('a');
    await alone.waitUntilAllowed('a');
    expect(alone.group.ledger?.sessions.size).toBe(1);
    expect(alone.group.status).toMatchObject({ leader: 'alone', clock: 'good', failure: null });
  });

  it('opens no session until a resource is tracked, then allows exactly the quota', async () => {
    fixture = new StallFreeFixture();
    const alone = await fixture.add({ nodeId: 'alone' });
    expect(alone.group.status.session).toBe(0);
    expect(alone.spend('a')).toBe(SpendResult.UNKNOWN);
    alone.track('a', { kind: 'count', limit: 5, unit: Unit.DAY });
    let admitted = 0;
    await until(
      () => {
        const result = alone.spend('a');
        if (result === SpendResult.SPENT) admitted += 1;
        return result;
      },
      (result) => result === SpendResult.OVER,
      WAIT_TIMEOUT_MS,
    );
    expect(admitted).toBe(5);
  });

  it('keeps its usage across a restart if it has a directory', { tags: 'slow' }, async () => {
    fixture = new StallFreeFixture();
    const directory = `${fixture.createTempDirectory()}/raft`;
    const before = await fixture.add({ nodeId: 'alone', directory });
    before.track('a', { kind: 'count', limit: 3, unit: Unit.DAY });
    await before.waitUntilAllowed('a');
    const readUsage = ({ group }: Member) => group.ledger?.accounts.get('a');
    await expect.poll(() => readUsage(before)).toMatchObject({ totals: { used: 1 } });
    await before.group.stop();
    const after = await fixture.add({ nodeId: 'alone', directory });
    expect(after.eventKinds()).toContain('storage-opened');
    await expect.poll(() => readUsage(after)).toMatchObject({ totals: { used: 1 } });
  });
});

describe('a group of three voters', () => {
  it('has one leader, which leases to voters and non-voters', async () => {
    fixture = await StallFreeFixture.start(3);
    const lessee = await fixture.add({ nodeId: 'lessee' });
    for (const member of fixture.members) member.track('a');
    await Promise.all(fixture.members.map((member) => member.waitUntilAllowed('a')));
    // On a busy machine, voters may miss heartbeats and elect another leader.
    await until(
      () => ({
        leaders: fixture.members
          .filter(({ isLeader }) => isLeader)
          .map(({ id, group }) => [
            id,
            group.ledger?.sessions.size,
            group.getLeaseDeadlines().size,
          ]),
        known: lessee.group.status.leader,
      }),
      ({ leaders, known }) => leaders.join() === [known, 4, 4].join(),
      WAIT_TIMEOUT_MS,
    );
    expect(lessee.group.status).toMatchObject({ isVoter: false, raft: null });
    expect(lessee.group.getLeaseDeadlines().size).toBe(0);
    expect(lessee.group.ledger).toBeNull();
  });

  it('elects a new leader when the leader stops, and shares stay spendable', async () => {
    fixture = await StallFreeFixture.start(3);
    const lessee = await fixture.add({ nodeId: 'lessee' });
    const first = await fixture.waitForLeader();
    lessee.track('a');
    // Demand increases the share.
    await until(
      () => {
        lessee.spend('a', 20);
        return lessee.remaining('a');
      },
      (left) => left >= 20,
      WAIT_TIMEOUT_MS,
    );
    const session = lessee.group.status.session;
    await first.group.stop();
    const others = fixture.members.filter((member) => member !== first);
    // The share and the session outlive the old leader.
    expect(lessee.spend('a')).toBe(SpendResult.SPENT);
    const second = await waitForKnownLeader(lessee, others);
    await lessee.waitUntilAllowed('a');
    expect(lessee.group.status.session).toBe(session);
    expect(second.group.ledger?.sessions.get(session)).toMatchObject({ instance: 'lessee' });
  });

  it('catches up a voter that was down', { tags: 'slow' }, async () => {
    fixture = await StallFreeFixture.start(3);
    const leader = await fixture.waitForLeader();
    const stopped = fixture.members.find((member) => member !== leader)!;
    await stopped.group.stop();
    leader.track('a');
    await leader.waitUntilAllowed('a');
    const restarted = await fixture.restartVoter(stopped.id);
    await expect.poll(() => restarted.group.ledger?.accounts.has('a')).toBe(true);
  });

  it('rejects replicas from another cluster', { tags: 'slow' }, async () => {
    fixture = await StallFreeFixture.start(3);
    const leader = await fixture.waitForLeader();
    const stranger = await fixture.add({ nodeId: 'stranger', clusterId: 'other' });
    stranger.track('a');
    await expect.poll(() => stranger.group.counts.leases.no_leader).toBeGreaterThan(1);
    expect(stranger.spend('a')).toBe(SpendResult.EXPIRED);
    expect(leader.group.ledger?.sessions.size).toBe(0);
    const refused = fixture.members.flatMap(({ events }) => events);
    expect(refused).toContainEqual({
      kind: 'caller-refused',
      cause: 'cluster',
      caller: 'stranger',
      address: expect.stringMatching(/^127\.0\.0\.1:\d+$/),
      subject: '',
      reason: "QUOTA_CLUSTER_ID mismatch: the server has 'test', the caller has 'other'",
    });
  });

  it('lets the leader decide when a quota is too small to divide', { tags: 'slow' }, async () => {
    fixture = await StallFreeFixture.start(3);
    const few = { kind: 'rate', limit: 2, unit: Unit.HOUR, burst: 2 } as const;
    const leader = await fixture.waitForLeader();
    const lessees = await Promise.all(['a', 'b', 'c'].map((nodeId) => fixture.add({ nodeId })));
    const [requester] = lessees;
    for (const member of [leader, ...lessees]) member.track('few', few);
    await until(
      () => lessees.map((member) => member.spend('few')),
      (results) => results.includes(SpendResult.AT_LEADER),
      WAIT_TIMEOUT_MS,
    );
    const query = { resource: 'few', quota: few, hits: 1, least: 1 };
    const decided = await until(
      () => requester!.group.lessee.decide(query, 10_000),
      (reply) => reply !== null && reply.result !== SpendResult.INSUFFICIENT,
      WAIT_TIMEOUT_MS,
    );
    expect([SpendResult.SPENT, SpendResult.OVER]).toContain(decided?.result);
    const results = await Promise.all(
      Array.from({ length: 6 }, () => requester!.group.lessee.decide(query, 1000)),
    );
    expect(results.filter((reply) => reply?.result === SpendResult.SPENT).length).toBeLessThan(3);
  });
});

describe('a group without a majority', () => {
  it('grants nothing and reports the lost peers', { tags: 'slow' }, async () => {
    fixture = await StallFreeFixture.start(3);
    const leader = await fixture.waitForLeader();
    for (const member of fixture.members) if (member !== leader) await member.group.stop();
    await expect.poll(() => leader.isLeader).toBe(false);
    leader.track('a', LARGE_QUOTA);
    expect(leader.spend('a')).toBe(SpendResult.EXPIRED);
    const query = { resource: 'a', quota: LARGE_QUOTA, hits: 1, least: 1 };
    expect(await leader.group.lessee.decide(query, 200)).toBe(null);
    await leader.waitForEvent('peer-lost');
  });
});

describe('a voter with an unusable disk', () => {
  it('reports the failure and keeps working as a lessee', { tags: 'slow' }, async () => {
    fixture = await StallFreeFixture.start(2 + 1);
    const leader = await fixture.waitForLeader();
    const ended = fixture.members.find((member) => member !== leader)!;
    await ended.group.stop();
    const other = fixture.members.find((member) => member !== leader && member !== ended)!;
    const directory = fixture.getDirectory(other.id);
    const broken = await fixture.addVoter(ended.id, { directory });
    const failed = broken.events.find(({ kind }) => kind === 'voter-failed');
    expect(failed).toMatchObject({ error: { code: 'locked' } });
    expect(broken.group.status).toMatchObject({
      isVoter: true,
      raft: null,
      failure: { code: 'locked' },
    });
    broken.track('a');
    await broken.waitUntilAllowed('a');
    expect([leader, other]).toContain(await waitForKnownLeader(broken));
  });

  it('fails without a directory if it has peers', async () => {
    fixture = new StallFreeFixture();
    const voters = ['a', 'b', 'c'].map((id) => ({ id, host: '127.0.0.1', port: 1 }));
    const member = await fixture.add({ nodeId: 'a', voters });
    expect(member.events).toMatchObject([{ kind: 'voter-failed' }]);
  });
});

describe("a leader's clock that is an hour ahead", () => {
  it('is reported, without affecting leadership, leases or windows', { tags: 'slow' }, async () => {
    fixture = await StallFreeFixture.start(3);
    const leader = await fixture.waitForLeader();
    leader.track('a');
    await leader.waitUntilAllowed('a');
    const { time: timeBefore } = leader.group.ledger!;
    leader.wallShiftMs = 3_600_000;
    await expect.poll(() => leader.group.status.clock).toBe('off');
    leader.track('b');
    await leader.waitUntilAllowed('b');
    await leader.waitUntilAllowed('a');
    expect(leader.isLeader).toBe(true);
    expect(leader.group.ledger!.time).toBeGreaterThan(timeBefore);
    expect(leader.group.ledger!.time).toBeLessThan(Date.now() + 60_000);
    expect(leader.events).toContainEqual(
      expect.objectContaining({ kind: 'clock', id: null, state: 'off' }),
    );
  });
});

describe('a leader with a skewed clock and only one other voter', () => {
  it('keeps granting, and lessees do not consider their own clocks skewed', {
    tags: 'slow',
  }, async () => {
    fixture = await StallFreeFixture.start(3);
    const first = await fixture.waitForLeader();
    const [stopped, ...others] = fixture.members.filter((member) => member !== first);
    await stopped!.group.stop();
    const leader = await fixture.waitForLeader([first, ...others]);
    leader.wallShiftMs = 60_000;
    // Makes the lessee send its first request to the leader.
    const position = fixture.voters.findIndex(({ id }) => id === leader.id) / fixture.voters.length;
    const clocks = { ...fixture.time, random: () => position + 0.1 };
    const lessee = await fixture.add({ nodeId: 'lessee', clocks });
    lessee.track('a');
    await expect
      .poll(() => lessee.events)
      .toContainEqual(expect.objectContaining({ kind: 'clock', id: leader.id }));
    expect(lessee.group.status.clock).toBe('good');
    await lessee.waitUntilAllowed('a');
  });
});

describe('a follower', () => {
  it('redirects spend queries to the leader', { tags: 'slow' }, async () => {
    fixture = await StallFreeFixture.start(3);
    const leader = await fixture.waitForLeader();
    const follower = fixture.members.find((member) => member !== leader)!;
    const linked = new TestLink(fixture.getPort(follower.id));
    const request = create(SpendRequestSchema, {
      caller: { clusterId: 'test', nodeId: 'x' },
      version: 1,
      resource: 'a',
      quota: { limit: 1n, unit: 1 },
      hits: 1n,
    });
    const callFollower = async () => {
      const { outcome } = await linked.channel.call(SPEND, request, WAIT_TIMEOUT_MS);
      return outcome.case === 'notLeader' ? outcome.value.leader : outcome.case;
    };
    await expect.poll(callFollower).toBe(leader.id);
  });

  it("redirects a lessee, whose listeners receive the leader's responses", {
    tags: 'slow',
  }, async () => {
    fixture = await StallFreeFixture.start(3);
    const lessee = await fixture.add({ nodeId: 'lessee' });
    const outcomes: string[] = [];
    const unsubscribe = lessee.group.lessee.onResponse((outcome) => outcomes.push(outcome));
    lessee.track('a');
    await lessee.waitUntilAllowed('a');
    expect(outcomes).toContain('accepted');
    await waitForKnownLeader(lessee);
    const { monotonic, wall } = fixture.time;
    expect(lessee.group.lessee.findSpendableShare('a', monotonic(), wall())).not.toBeNull();
    unsubscribe();
    const { length } = outcomes;
    const before = lessee.group.counts.leases.granted;
    await expect.poll(() => lessee.group.counts.leases.granted).toBeGreaterThan(before + 1);
    expect(outcomes).toHaveLength(length);
  });
});

describe('lease requests with an unknown version', () => {
  it('are rejected', { tags: 'slow' }, async () => {
    fixture = await StallFreeFixture.start(3);
    const leader = await fixture.waitForLeader();
    const linked = new TestLink(fixture.getPort(leader.id));
    const caller = { clusterId: 'test', nodeId: 'new', incarnation: 1n };
    for (const [method, schema] of [
      [LEASE, LeaseRequestSchema],
      [SPEND, SpendRequestSchema],
    ] as const) {
      const request = create(schema as typeof LeaseRequestSchema, { caller, version: 2 });
      await expect(
        linked.channel.call(method as typeof LEASE, request, WAIT_TIMEOUT_MS),
      ).rejects.toMatchObject({ code: status.FAILED_PRECONDITION });
    }
    const request = create(LeaseRequestSchema, { caller, version: 1 });
    await expect(linked.channel.call(LEASE, request, WAIT_TIMEOUT_MS)).rejects.toMatchObject({
      code: status.INVALID_ARGUMENT,
    });
  });
});
