/** Peer messages propagate the hybrid logical clock. */
import { create } from '@bufbuild/protobuf';
import { afterEach, describe, expect, it } from 'vitest';
import { HybridClock } from '../../../../src/core/hlc/hybrid-clock.ts';
import { compareTimes, type HybridTime } from '../../../../src/core/hlc/hybrid-time.ts';
import {
  ExchangeRequestSchema,
  HybridTimeSchema,
  LeaseRequestSchema,
  LeaseResponseSchema,
  SpendRequestSchema,
  SpendResponseSchema,
} from '../../../../src/gen/weir/peer/v1/peer_pb.ts';
import { PeerCounts } from '../../../../src/quota/peers/group/peer-counts.ts';
import { PeerTime } from '../../../../src/quota/peers/messages/wire-values.ts';
import { LEASE, SPEND } from '../../../../src/quota/peers/transport/peer-rpc.ts';
import type { PeerHandlers } from '../../../../src/quota/peers/transport/peer-server.ts';
import { until } from '../../../support/child.ts';
import {
  createMessage,
  openServer,
  TestLink,
  type TestServer,
} from '../support/exchange-fixture.ts';
import { GroupFixture, type Member, WAIT_TIMEOUT_MS } from '../support/group-fixture.ts';

const CALLER = { clusterId: 'test', nodeId: 'a', incarnation: 1n };

const HANDLERS: Partial<PeerHandlers> = {
  lease: () => Promise.resolve(create(LeaseResponseSchema)),
  spend: () => Promise.resolve(create(SpendResponseSchema)),
};

async function open(): Promise<{ peer: TestServer; client: TestLink }> {
  const peer = await openServer({ handlers: HANDLERS });
  return { peer, client: new TestLink(peer.port) };
}

/** Moves the clock ahead of wall time, as if it had received a timestamp from a fast peer. */
function advance(clock: HybridClock): HybridTime {
  const now = Date.now();
  const received = clock.receive({ wallMs: now + 490, counter: 0 }, now);
  if (received.kind !== 'accepted') throw new Error(received.kind);
  return received.time;
}

/** A hybrid clock is ahead of wall time only after receiving such a timestamp. */
const isAhead = (clock: HybridClock): boolean => clock.latest.wallMs > Date.now() + 50;

describe('a link', () => {
  it("propagates the sender's time", async () => {
    const { peer, client } = await open();
    const sendAndCheck = (): boolean => {
      advance(client.hybrid);
      client.link.send(createMessage('a'));
      return isAhead(peer.hybrid);
    };
    await until(sendAndCheck, Boolean, WAIT_TIMEOUT_MS);
  });

  it("propagates the responder's time back", async () => {
    const { peer, client } = await open();
    const advanceAndCheck = (): boolean => {
      advance(peer.hybrid);
      return isAhead(client.hybrid);
    };
    await until(advanceAndCheck, Boolean, WAIT_TIMEOUT_MS);
  });
});

const createTimestamp = (clock: HybridClock) =>
  create(HybridTimeSchema, { ...clock.tick(Date.now()) });

describe.each([
  ['a lease', LEASE, LeaseRequestSchema],
  ['a spend', SPEND, SpendRequestSchema],
])('%s request', (_name, method, schema) => {
  function call({ channel }: TestLink, clock: HybridClock | null) {
    const fields = { caller: CALLER, ...(clock && { time: createTimestamp(clock) }) };
    const request = create(schema as typeof LeaseRequestSchema, fields);
    return channel.call(method as typeof LEASE, request, WAIT_TIMEOUT_MS);
  }

  it('propagates time in both directions', async () => {
    const { peer, client } = await open();
    const clock = new HybridClock();
    const cause = advance(clock);
    const { time } = await call(client, clock);
    expect(compareTimes(peer.hybrid.latest, cause)).toBeGreaterThan(0);
    const { wallMs = 0, counter = 0 } = time ?? {};
    expect(compareTimes({ wallMs, counter }, cause)).toBeGreaterThan(0);
  });

  it('succeeds if the caller sends no time', async () => {
    const { peer, client } = await open();
    const { time } = await call(client, null);
    expect(time?.wallMs).toBeGreaterThan(0);
    expect(peer.counts.rejectedTimestamps).toBe(0);
  });
});

describe('PeerTime', () => {
  const counts = new PeerCounts();
  const clock = new HybridClock();
  const time = new PeerTime(clock, () => 1000, counts);

  it.each([
    ['a missing timestamp', undefined, 0],
    ['a timestamp slightly ahead', { wallMs: 1400, counter: 3 }, 0],
    ['a timestamp too far ahead', { wallMs: 1501, counter: 0 }, 1],
    ['a fractional timestamp', { wallMs: 0.5, counter: 0 }, 2],
    ['a timestamp of NaN', { wallMs: Number.NaN, counter: 0 }, 3],
  ])('handles %s', (_name, sent, rejectedCount) => {
    time.observe({ time: sent === undefined ? undefined : create(HybridTimeSchema, sent) });
    expect(counts.rejectedTimestamps).toBe(rejectedCount);
    expect(clock.latest.wallMs).toBeLessThanOrEqual(1400);
  });

  it('stamps outgoing messages after the latest accepted time', () => {
    expect(time.stamp()).toMatchObject({ wallMs: 1400, counter: 5 });
  });
});

it('processes a message even if its timestamp is rejected', async () => {
  const { peer, client } = await open();
  const stream = client.channel.openExchangeStream();
  const message = create(HybridTimeSchema, { wallMs: Date.now() + 60_000 });
  stream?.write(create(ExchangeRequestSchema, { caller: CALLER, probe: 1n, time: message }));
  stream?.on('error', () => {});
  const responded = new Promise((resolve) => stream?.once('data', resolve));
  await responded;
  stream?.cancel();
  expect(peer.counts.rejectedTimestamps).toBe(1);
  expect(peer.hybrid.latest.wallMs).toBeLessThan(Date.now() + 1000);
});

describe('a group of replicas', () => {
  let fixture: GroupFixture;
  afterEach(() => fixture.stop());

  it.each([
    ['voters', 3, 0],
    ['a lessee and its leader', 1, 1],
  ])('propagates time between %s', { tags: 'slow' }, async (_name, voters, lessees) => {
    fixture = await GroupFixture.start(voters);
    if (lessees > 0) await fixture.add({ nodeId: 'lessee' });
    await fixture.waitForLeader();
    const [first, second] = fixture.members as [Member, Member];
    const waitForPropagation = (from: Member, to: Member): Promise<boolean> =>
      until(
        () => {
          advance(from.hybrid);
          for (const member of fixture.members) {
            member.track('a');
            member.spend('a', 100);
          }
          return isAhead(to.hybrid);
        },
        Boolean,
        WAIT_TIMEOUT_MS,
      );
    await waitForPropagation(first, second);
    // Waits until wall time catches up with the clock.
    await expect.poll(() => isAhead(first.hybrid)).toBe(false);
    await waitForPropagation(second, first);
  });

  it('reports an expired session once, on the leader', { tags: 'slow' }, async () => {
    fixture = await GroupFixture.start(1);
    const lessee = await fixture.add({ nodeId: 'lessee' });
    const leader = await fixture.waitForLeader();
    lessee.track('a');
    await lessee.waitUntilAllowed('a');
    const { session } = lessee.group.status;
    lessee.group.lessee.stop();
    const findExpiries = () => leader.events.filter(({ kind }) => kind === 'session-expired');
    await until(findExpiries, ({ length }) => length > 0, WAIT_TIMEOUT_MS);
    const { term } = leader.group.status.raft ?? {};
    expect(findExpiries()).toEqual([
      { kind: 'session-expired', instance: 'lessee', session, term },
    ]);
    expect(leader.group.ledger?.sessions.has(session)).toBe(false);
  });
});
