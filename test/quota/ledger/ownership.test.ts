/** The leader's rules, one at a time. `one-owner.test.ts` shows their effect on clients. */
import { expect, test } from 'vitest';
import { RESOURCES_MAX, SHARES_PER_SESSION_MAX } from '../../../src/core/rules/leased/bounds.ts';
import { type Quota, toLeasedQuota } from '../../../src/core/rules/leased/quota.ts';
import { Unit } from '../../../src/core/rules/unit.ts';
import type { Command } from '../../../src/quota/ledger/command.ts';
import { Ledger } from '../../../src/quota/ledger/ledger.ts';
import type { LeaseRequest } from '../../../src/quota/ledger/message.ts';
import { QUOTA_DEFAULTS } from '../../../src/quota/ledger/options.ts';
import { countCounters } from '../../../src/quota/ledger/ownership/closures.ts';
import { Ownership } from '../../../src/quota/ledger/ownership/ownership.ts';

const HOUR_MS = 3_600_000;
const START = 100 * HOUR_MS;
const quota = toLeasedQuota(10, Unit.HOUR);

const DAILY = toLeasedQuota(10, Unit.DAY);
const RATE = toLeasedQuota(10, Unit.SECOND);

/** The key tells the unit. */
function findQuota(resource: string): Quota {
  if (resource.startsWith('daily')) return DAILY;
  return resource.startsWith('rate') ? RATE : quota;
}

const createWant = (resource: string) => ({
  resource,
  quota: findQuota(resource),
  perSecond: 1,
  left: 0,
  need: 1,
});

/** A leader with one place for unnamed counters. */
class Leader {
  ts = START + 1000;
  readonly ledger = new Ledger();
  readonly named: Map<string, Quota>;
  ownership: Ownership;

  constructor(named: readonly string[] = []) {
    this.named = new Map(named.map((name) => [name, findQuota(name)]));
    this.join('first');
    this.ownership = this.elect();
  }

  elect(): Ownership {
    const options = { ...QUOTA_DEFAULTS, placesMax: 1 + this.named.size };
    this.ownership = new Ownership(options, this.ledger, () => this.named);
    this.ownership.recordRequest(1, { rosterId: 0 } as LeaseRequest);
    return this.ownership;
  }

  commit(commands: readonly Command[]): void {
    for (const command of commands) this.ledger.apply(command, 1);
  }

  join(instance: string): void {
    this.commit([{ kind: 'open-session', ts: this.ts, instance, incarnation: 1 }]);
  }

  open(resource: string): void {
    this.commit([{ kind: 'set-quota', ts: this.ts, resource, quota: findQuota(resource) }]);
  }

  grant(resource: string, amount: number): void {
    const generation = this.ledger.accounts.get(resource)?.shares.get(1)?.generation ?? 0;
    const target = { ts: this.ts, resource, session: 1, generation };
    this.commit([{ kind: 'allocate', ...target, amount, burst: 0 }]);
  }

  ask(resource: string) {
    const { admitted, commands } = this.ownership.admit([createWant(resource)], this.ts, () => []);
    return { isAdmitted: admitted.length > 0, commands };
  }

  getRoster(knownId = 0) {
    return this.ownership.buildRoster(knownId, this.ts);
  }
}

function createOversizedLeader(size = SHARES_PER_SESSION_MAX, named: string[] = []): Leader {
  const leader = new Leader(named);
  for (let index = 0; index < size; index++) leader.open(`k=${index}`);
  leader.grant('k=0', 3);
  return leader;
}

test('a closure is stored after the named accounts of its unit', () => {
  const leader = new Leader(['site=all', 'daily=all']);
  leader.open('k=a');
  expect(leader.ask('k=b').commands).toMatchObject([
    { resource: 'site=all' },
    { resource: '(closed:hour)' },
  ]);
});

test('a closure is announced only once it is stored', () => {
  const leader = new Leader();
  leader.open('k=a');
  const { commands } = leader.ask('k=b');
  expect(leader.getRoster().closed).toEqual([]);
  leader.commit(commands);
  expect(leader.getRoster().closed).toEqual([{ unit: Unit.HOUR, endsInMs: HOUR_MS - 1000 }]);
});

test('a new leader keeps a unit closed until its window ends, even with free places', () => {
  const leader = new Leader();
  leader.open('k=a');
  leader.commit(leader.ask('k=b').commands);
  leader.commit([{ kind: 'set-quota', ts: leader.ts, resource: 'k=a', quota: null }]);
  leader.elect();
  expect(leader.ask('k=b').isAdmitted).toBe(false);
  leader.ts = START + HOUR_MS;
  expect(leader.ask('k=b').isAdmitted).toBe(true);
});

test('a lost proposal frees its place', () => {
  const leader = new Leader();
  expect(leader.ask('k=a').isAdmitted).toBe(true);
  leader.ts += QUOTA_DEFAULTS.ttlMs;
  expect(leader.ask('daily=b').isAdmitted).toBe(false);
  leader.ts += 1;
  expect(leader.ask('k=b').isAdmitted).toBe(true);
});

test('the wants of one request share the free places, and a named one takes its own', () => {
  const { ownership, ts } = new Leader(['site=all']);
  const wants = ['site=all', 'k=a', 'k=a', 'k=b'].map(createWant);
  expect(ownership.admit(wants, ts, () => []).admitted).toEqual(wants.slice(0, 3));
});

test('the leader chooses the owners for at most 128 replicas', () => {
  const leader = new Leader();
  for (let replica = 2; replica <= 128; replica++) leader.join(`replica-${replica}`);
  expect(leader.ownership.isEnabled).toBe(true);
  leader.join('replica-129');
  expect(leader.ownership.isEnabled).toBe(false);
});

test('an eviction carries no hits of an earlier window', () => {
  const leader = createOversizedLeader();
  leader.ts += HOUR_MS;
  leader.commit(leader.ask('k=new').commands);
  expect(leader.getRoster()).toMatchObject({ closed: [{ unit: Unit.HOUR }], entries: [] });
});

test('a holder gets the roster again when carried hits change', () => {
  const leader = createOversizedLeader();
  leader.commit(leader.ask('k=new').commands);
  const { id, entries } = leader.getRoster();
  expect(entries).toMatchObject([{ carried: 3 }]);
  expect(leader.getRoster(id).entries).toBeNull();
  const items = [{ resource: 'k=0', window: START, used: 1, returned: 2 }];
  leader.commit([{ kind: 'report', ts: leader.ts, session: 1, sequence: 1, items }]);
  expect(leader.getRoster(id).entries).toMatchObject([{ carried: 1 }]);
});

test('a closure holds only for its unit and its window, and keeps the accounts that exist', () => {
  const leader = new Leader();
  leader.open('k=a');
  leader.commit(leader.ask('k=b').commands);
  expect([leader.ask('k=a'), countCounters(leader.ledger)]).toEqual([
    { isAdmitted: true, commands: [] },
    1,
  ]);
  leader.open('daily=a');
  expect(leader.ask('daily=a').isAdmitted).toBe(true);
  expect(leader.getRoster().entries).toHaveLength(1);
  leader.ts += HOUR_MS;
  const { commands } = leader.ask('k=b');
  expect(leader.getRoster().closed).toEqual([]);
  leader.commit(commands);
  expect(leader.getRoster().closed).toHaveLength(1);
});

test('per-second limits are closed for the rest of the minute', () => {
  const leader = new Leader();
  leader.open('k=a');
  leader.commit(leader.ask('rate=a').commands);
  expect(leader.getRoster().closed).toEqual([{ unit: Unit.SECOND, endsInMs: 59_000 }]);
});

test('a unit stays open if the leader can free a place instead', () => {
  const leader = new Leader();
  const removal: Command = { kind: 'set-quota', ts: leader.ts, resource: 'k=a', quota: null };
  const admit = (resource: string) =>
    leader.ownership.admit([createWant(resource)], leader.ts, () => [removal]);
  expect(admit('k=a').commands).toEqual([]);
  leader.open('k=a');
  expect(admit('k=b')).toEqual({ admitted: [], commands: [removal] });
  leader.commit([removal]);
  expect(admit('k=b').admitted).toHaveLength(1);
});

test('a closure pins its marker and the named accounts, until it ends', () => {
  const leader = new Leader(['site=all']);
  leader.open('k=a');
  leader.commit(leader.ask('k=b').commands);
  const listPinned = (time: number): string[] =>
    [...leader.ledger.accounts].flatMap(([key, account]) =>
      leader.ownership.isPinned(key, account, time) ? key : [],
    );
  expect(listPinned(START + HOUR_MS - 1)).toEqual(['site=all', '(closed:hour)']);
  expect(listPinned(START + HOUR_MS)).toEqual([]);
});

test('a named counter takes one place, with or without an account', () => {
  const leader = new Leader(['site=all']);
  const places = [leader.ownership.freePlaces];
  leader.ask('site=all');
  places.push(leader.ownership.freePlaces);
  leader.open('site=all');
  leader.ask('site=all');
  expect([...places, leader.ownership.freePlaces]).toEqual([1, 1, 1]);
});

test.each([
  [SHARES_PER_SESSION_MAX - 2, true],
  [SHARES_PER_SESSION_MAX - 1, false],
])('a named counter gets an account beside %i others: %s', (size, hasPlace) => {
  expect(createOversizedLeader(size, ['site=all']).ask('site=all').isAdmitted).toBe(hasPlace);
  const { commands } = createOversizedLeader(size, ['site=all']).ask('k=new');
  expect(commands).toHaveLength(hasPlace ? 2 : 1);
});

test('an eviction keeps only the named counters, and opens those that have no account', () => {
  const leader = createOversizedLeader(SHARES_PER_SESSION_MAX, [
    'k=1',
    'site=all',
    'daily=a',
    'daily=b',
  ]);
  leader.open('daily=a');
  const { commands } = leader.ask('k=0');
  expect(commands).toMatchObject([{ resource: 'site=all' }, { resource: '(evicted:hour)' }]);
  leader.commit(commands);
  leader.elect();
  const admitted = ['k=0', 'k=1', 'site=all', 'daily=b'].map((key) => leader.ask(key).isAdmitted);
  expect(admitted).toEqual([false, true, true, true]);
  expect(leader.getRoster().entries?.map(({ carried }) => carried)).toEqual([3, null, null]);
});

test.each([
  ['an idle rate', 0, '(closed:hour)'],
  ['a rate with a share', 1, '(evicted:hour)'],
])('a ledger that is filled up by %s', (_, amount, marker) => {
  const leader = createOversizedLeader(SHARES_PER_SESSION_MAX - 1);
  leader.open('rate=a');
  leader.grant('rate=a', amount);
  const { commands } = leader.ask('k=new');
  expect(commands[0]).toMatchObject({ resource: marker });
  leader.commit(commands);
  expect(leader.getRoster().entries).toHaveLength(amount === 0 ? SHARES_PER_SESSION_MAX - 1 : 1);
});

test('a ledger without room for a marker announces its eviction anyway', () => {
  const leader = createOversizedLeader(RESOURCES_MAX);
  leader.ask('k=new');
  expect(leader.getRoster().closed).toHaveLength(1);
});

test('the leader chooses no owners while a replica ignores rosters, or before any has asked', () => {
  const leader = new Leader();
  leader.join('old');
  leader.ownership.recordRequest(2, {} as LeaseRequest);
  leader.ownership.prune();
  leader.open('k=a');
  expect(leader.ask('k=b')).toEqual({ isAdmitted: true, commands: [] });
  leader.commit([{ kind: 'close-session', ts: leader.ts, session: 2 }]);
  expect(leader.ownership.isEnabled).toBe(true);
  leader.commit([{ kind: 'close-session', ts: leader.ts, session: 1 }]);
  leader.join('silent');
  expect(leader.ownership.isEnabled).toBe(false);
});

test('a silent replica keeps the leader from starting an eviction, but not from continuing one', () => {
  const leader = createOversizedLeader();
  const { commands } = leader.ask('k=new');
  leader.join('silent');
  expect(leader.elect().isEnabled).toBe(false);
  leader.commit(commands);
  expect(leader.elect().isEnabled).toBe(true);
  leader.ts += HOUR_MS;
  leader.open('k=0');
  expect(leader.elect().isEnabled).toBe(false);
});

test('a holder gets the roster again when one kept counter replaces another', () => {
  const leader = new Leader();
  leader.open('k=a');
  leader.commit(leader.ask('k=b').commands);
  const { id, entries } = leader.getRoster();
  leader.commit([{ kind: 'set-quota', ts: leader.ts, resource: 'k=a', quota: null }]);
  leader.open('k=c');
  const next = leader.getRoster(id);
  expect([next.id, next.entries?.length]).toEqual([id + 1, 1]);
  expect(next.entries).not.toEqual(entries);
});

test('a holder gets the roster again when it loses its last entry or changes one of several', () => {
  const leader = createOversizedLeader();
  for (const key of ['k=1', 'k=2']) leader.grant(key, 3);
  leader.commit(leader.ask('k=new').commands);
  const { id } = leader.getRoster();
  const items = [{ resource: 'k=2', window: START, used: 0, returned: 3 }];
  leader.commit([{ kind: 'report', ts: leader.ts, session: 1, sequence: 1, items }]);
  expect(leader.getRoster(id).entries).toHaveLength(2);
  leader.grant('k=1', 1);
  expect(leader.getRoster(id + 1).entries).toMatchObject([{ carried: 3 }, { carried: 4 }]);
});

test("a roster follows the ledger's time if the leader's clock is behind", () => {
  const leader = new Leader();
  leader.open('k=a');
  leader.commit(leader.ask('k=b').commands);
  leader.ts -= 2000;
  expect(leader.getRoster().closed).toEqual([{ unit: Unit.HOUR, endsInMs: HOUR_MS - 1000 }]);
});

test("an old marker does not make an eviction close the marker's unit", () => {
  const leader = new Leader();
  leader.open('k=a');
  leader.commit(leader.ask('rate=a').commands);
  leader.ts += 60_000;
  for (let index = 0; index < SHARES_PER_SESSION_MAX; index++) leader.open(`k=${index}`);
  expect(leader.ask('k=new').commands).toMatchObject([{ resource: '(evicted:hour)' }]);
});
