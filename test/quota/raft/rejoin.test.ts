import { expect, test } from 'vitest';
import type { Message } from '../../../src/quota/raft/message.ts';
import { EMPTY_DISK } from '../../../src/quota/raft/restored-state.ts';
import { createSnapshot } from '../../../src/quota/raft/snapshot.ts';
import { TestDisk } from './support/disk.ts';
import { createLeader, Fixture, T } from './support/fixture.ts';
import { TestCluster } from './support/test-cluster.ts';

const REJOIN_TERM = 3;
const OLD_INCARNATION = 7;
const HEARTBEATS = 10;

/** Node 1 leads term 1 and has committed `x` with node 3 only. Node 3 then loses its disk. */
class WipedCluster extends TestCluster {
  /** What node 3 sent while its disk was empty. */
  readonly sentWhileEmpty: Message[] = [];

  constructor() {
    super(3, { limits: { chunkBytesMax: 2 } });
    this.crash('3');
    this.host('3').incarnation = OLD_INCARNATION - 1;
    this.restart('3');
    this.elect('1');
    this.propose('1', 'x');
    this.deliverAll(({ to }) => to !== '2');
    this.crash('3');
    this.hosts.set('3', { ...this.host('3'), disk: new TestDisk(), incarnation: 0 });
    this.restart('3');
  }

  override deliverCopy(message: Message): void {
    const { incarnation, disk } = this.host('3');
    const isEmpty = incarnation < OLD_INCARNATION && disk.snapshot === null;
    if (isEmpty && message.from === '3') this.sentWhileEmpty.push(message);
    const rejoin = isEmpty && message.to === '3' && { rejoinTerm: REJOIN_TERM };
    const effects = this.input(message.to, { kind: 'message', message, ...rejoin });
    if (effects.some(({ kind }) => kind === 'take-snapshot')) this.snapshot(message.to);
  }
}

test('the leader succeeds itself until the rejoin term, and sends a snapshot of that term', () => {
  const cluster = new WipedCluster();
  cluster.snapshot('1');
  cluster.heartbeat('1', HEARTBEATS);
  expect(cluster.node('1')).toMatchObject({ term: REJOIN_TERM, role: { kind: 'leader' } });
  expect(cluster.host('3').stateMachine).toEqual(['x']);
  expect(cluster.host('3').disk.snapshot?.meta.term).toBe(REJOIN_TERM);
});

test('the voter confirms no heartbeat and no entry until the snapshot is durable', () => {
  const cluster = new WipedCluster();
  cluster.host('3').isDiskFast = false;
  cluster.heartbeat('1', HEARTBEATS);
  const sent = cluster.sentWhileEmpty.map(({ body }) =>
    'round' in body ? `${body.kind} ${body.round}` : body.kind,
  );
  expect(new Set(sent)).toEqual(new Set(['rejoin', 'snapshot-reply 0']));
  expect(cluster.host('3').pending).toMatchObject({
    sequence: 1,
    snapshot: { meta: { term: REJOIN_TERM } },
  });
});

test('the voter grants no vote and accepts no snapshot of an earlier term', () => {
  const cluster = new WipedCluster();
  cluster.snapshot('1');
  const { meta: snapshot, bytes } = cluster.node('1').snapshot!;
  const last = { index: 1, term: 1 };
  for (const body of [
    { kind: 'pre-vote', campaignTerm: REJOIN_TERM + 1, last },
    { kind: 'vote', last, isTransfer: true },
    { kind: 'timeout-now' },
    { kind: 'snapshot-chunk', snapshot, offset: 0, bytes, round: 1 },
  ] as const) {
    cluster.deliverCopy(cluster.forge('2', '3', REJOIN_TERM, body));
  }
  expect(cluster.network.map(({ body }) => body.kind)).toEqual(['rejoin']);
  expect(cluster.host('3').disk).toMatchObject(EMPTY_DISK);
});

test.each([
  [REJOIN_TERM - 1, 'rejoin'],
  [REJOIN_TERM, 'append-reply'],
])('the voter answers a complete snapshot of term %i with %s', (term, kind) => {
  const cluster = new WipedCluster();
  const { meta: snapshot, bytes } = createSnapshot({ index: 2, term }, Buffer.from('[]'));
  const chunk = { kind: 'snapshot-chunk', snapshot, offset: 0, bytes, round: 1 } as const;
  cluster.deliverCopy(cluster.forge('1', '3', REJOIN_TERM, chunk));
  const sent = cluster.network.filter(({ from }) => from === '3');
  expect(sent.map(({ body }) => body.kind)).toEqual([kind]);
  expect(cluster.host('3').disk.snapshot !== null).toBe(term === REJOIN_TERM);
});

test('the leader reports and repairs a follower that returns with an outdated disk', () => {
  const cluster = new TestCluster(3);
  cluster.elect('1');
  const outdated = structuredClone(cluster.host('3').disk);
  cluster.propose('1', 'x');
  cluster.heartbeat('1');
  cluster.crash('2');
  cluster.crash('3');
  Object.assign(cluster.host('3').disk, outdated);
  cluster.restart('3');
  cluster.propose('1', 'y');
  cluster.heartbeat('1', HEARTBEATS);
  expect(cluster.host('1').stateMachine).toEqual(['x', 'y']);
  expect(cluster.effects.filter(({ effect }) => effect.kind === 'dropped')).toEqual([
    { id: '1', effect: { kind: 'dropped', from: '3', reason: 'outdated-disk' } },
  ]);
});

test('a delayed message of the old process does not shut out the rejoined voter', () => {
  const cluster = new WipedCluster();
  cluster.heartbeat('1', HEARTBEATS);
  const vote = { kind: 'vote', last: { index: 2, term: 1 }, isTransfer: true } as const;
  cluster.deliverCopy({
    ...cluster.forge('3', '1', REJOIN_TERM - 1, vote),
    incarnation: OLD_INCARNATION,
  });
  cluster.propose('1', 'y');
  cluster.deliverAll(({ to }) => to !== '2');
  expect(cluster.host('1').stateMachine).toEqual(['x', 'y']);
});

test('however often the voter asks, the leader takes one snapshot and sends it once', () => {
  const fixture = createLeader();
  const ask = (): string[] => {
    const sent = fixture.receive('3', 1, { kind: 'rejoin', rejoinTerm: 1 }).map(({ body }) => body);
    return [...sent, ...fixture.effects('take-snapshot')].map(({ kind }) => kind);
  };
  expect(ask(), 'before an entry of its term is applied').toEqual([]);
  fixture.match('2', 1);
  expect(ask()).toEqual(['take-snapshot']);
  fixture.cluster.host('1').isDiskFast = false;
  fixture.cluster.snapshot('1');
  expect(ask(), 'before the snapshot is durable').toEqual([]);
  fixture.persist();
  expect([ask(), ask()]).toEqual([['snapshot-chunk'], []]);
});

test('a follower and a leader in a transfer ignore a request to rejoin', () => {
  const leader = createLeader();
  leader.cluster.input('1', { kind: 'transfer', id: 1, to: '2' });
  for (const fixture of [new Fixture(), leader])
    expect(fixture.receive('3', 1, { kind: 'rejoin', rejoinTerm: REJOIN_TERM })).toEqual([]);
});

test('an entry stays committed if a follower that acknowledged it has lost it', () => {
  const fixture = createLeader();
  fixture.propose('x');
  fixture.match('3', 2);
  fixture.wait(T / 10);
  fixture.reject('3', 2, { index: 2, term: null }, 2);
  expect(fixture.effects('dropped')).toMatchObject([{ reason: 'outdated-disk' }]);
  fixture.match('3', 1);
  expect(fixture.node.commit).toBe(2);
});
