/** The certificate, not the name that a caller claims, determines who may get or end a lease. */
import { create } from '@bufbuild/protobuf';
import { status } from '@grpc/grpc-js';
import { afterEach, describe, expect, it } from 'vitest';
import {
  LeaseRequestSchema,
  type LeaseResponse,
  LedgerVersionSchema,
  QuotaSchema,
  SpendRequestSchema,
  type SpendResponse,
} from '../../../../src/gen/weir/peer/v1/peer_pb.ts';
import { LEASE, SPEND } from '../../../../src/quota/peers/transport/peer-rpc.ts';
import type { PeerTls } from '../../../../src/quota/peers/transport/peer-tls.ts';
import { until } from '../../../support/child.ts';
import { TestLink } from '../support/exchange-fixture.ts';
import { GroupFixture, type Member, WAIT_TIMEOUT_MS } from '../support/group-fixture.ts';
import { loadTls } from '../support/peer-tls.ts';

/** Certificates from one CA, for the voters' host, a replica and an unrelated client. */
const [VOTER, REPLICA, STRANGER] = [loadTls('server'), loadTls('envoy'), loadTls('stranger')];
const DENIED = { code: status.PERMISSION_DENIED };

let fixture: GroupFixture;
afterEach(() => fixture.stop());

/** Long enough that the leader does not change on a busy machine. */
const ELECTION_MS = 3000;

async function startGroup(peerNames: readonly string[]) {
  fixture = await GroupFixture.start(3, { tls: VOTER, peerNames, electionTimeoutMs: ELECTION_MS });
  const leader = await fixture.waitForLeader();
  const replica = await fixture.add({ nodeId: 'replica', tls: REPLICA });
  replica.track('a');
  await replica.waitUntilAllowed('a');
  return { leader, replica };
}

/** Calls the leader with the given certificate and any claimed node ID. */
function createCaller(leader: Member, tls: PeerTls) {
  const link = new TestLink(fixture.getPort(leader.id), { tls, nodeId: 'nobody' });
  const callerAs = (nodeId: string) => ({ clusterId: 'test', nodeId, incarnation: 1n });
  const quota = create(QuotaSchema, { limit: 1_000_000n, unit: 4 });
  return {
    link,
    lease: (nodeId: string, options: { session?: bigint; isLeaving?: boolean } = {}) => {
      const caller = callerAs(nodeId);
      const wants = [{ resource: 'a', quota, perSecond: 1e6, need: 1_000_000n }];
      const { session = 0n, isLeaving = false } = options;
      const base = create(LeaseRequestSchema, { caller, version: 1, id: 1n, health: 1, wants });
      const request = { ...base, session, isLeaving, seen: create(LedgerVersionSchema) };
      return link.channel.call(LEASE, request, WAIT_TIMEOUT_MS);
    },
    spend: (nodeId: string) => {
      const caller = callerAs(nodeId);
      const base = create(SpendRequestSchema, { caller, version: 1, resource: 'a', hits: 1n });
      return link.channel.call(SPEND, { ...base, quota }, WAIT_TIMEOUT_MS);
    },
  };
}

/** Polls, because a commit may take longer than one call waits. */
const waitForGrant = (call: () => Promise<LeaseResponse>): Promise<unknown> =>
  until(
    async () => (await call()).outcome.case,
    (outcome) => outcome === 'granted',
    WAIT_TIMEOUT_MS,
  );

const listRejections = (member: Member): object[] =>
  member.events.filter(({ kind }) => kind === 'caller-refused');

describe('a certificate from the peer CA without a peer name', () => {
  it('is rejected on every call and reported with address, reason and subject', async () => {
    const { leader, replica } = await startGroup(['envoy.test']);
    const { link, lease, spend } = createCaller(leader, STRANGER);
    const calls: (() => Promise<LeaseResponse | SpendResponse>)[] = [
      'stranger',
      replica.id,
    ].flatMap((id) => [() => lease(id), () => spend(id)]);
    for (const call of calls) await expect(call()).rejects.toMatchObject(DENIED);
    await link.waitForDisconnect();
    expect(link.link.isConnected).toBe(false);
    expect(listRejections(leader)).toContainEqual({
      kind: 'caller-refused',
      cause: 'name',
      caller: 'stranger',
      address: expect.stringMatching(/^127\.0\.0\.1:\d+$/),
      subject: 'CN=stranger',
      reason: "the certificate matches no name in QUOTA_PEER_NAMES for replica 'stranger'",
    });
    expect(leader.group.counts.rejections.name).toBe(4);
    await replica.waitUntilAllowed('a');
    expect(
      [...leader.group.ledger!.sessions.values()].map(({ instance }) => instance),
    ).not.toContain('stranger');
  });

  it('is accepted if no peer names are configured', async () => {
    const { leader } = await startGroup([]);
    const { lease } = createCaller(leader, STRANGER);
    await waitForGrant(() => lease('stranger'));
  });
});

describe.each([
  ['with names', ['envoy.test', 'spiffe://weir.test/*']],
  ['without names', []],
])('one replica cannot end the session of another, %s', (_, names) => {
  it("by using its name, its session ID or a voter's name", async () => {
    const { leader, replica } = await startGroup(names);
    const session = BigInt(replica.group.status.session);
    const { lease, spend } = createCaller(leader, STRANGER);
    await expect(lease(replica.id, { session, isLeaving: true })).rejects.toMatchObject(DENIED);
    await expect(spend(replica.id)).rejects.toMatchObject(DENIED);
    for (const { id } of fixture.voters) {
      await expect(lease(id, { isLeaving: true })).rejects.toMatchObject(DENIED);
    }
    const { outcome } = await lease('stranger', { session, isLeaving: true });
    expect(outcome.case).toBe('refused');
    expect(leader.group.ledger?.sessions.has(Number(session))).toBe(true);
    const before = replica.group.counts.leases.granted;
    await expect.poll(() => replica.group.counts.leases.granted).toBeGreaterThan(before);
    expect(replica.group.status.session).toBe(Number(session));
  });
});

it('a name with {id} authorizes only that replica', async () => {
  const { leader } = await startGroup(['{id}.test', 'spiffe://weir.test/{id}', 'envoy.test']);
  const { lease } = createCaller(leader, STRANGER);
  await waitForGrant(() => lease('stranger'));
  await expect(lease('other')).rejects.toMatchObject(DENIED);
});
