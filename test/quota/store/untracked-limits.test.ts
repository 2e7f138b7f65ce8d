/** New counters use the inner store while the ledger is full, and are leased once it has space. */
import { beforeEach, describe, expect, test } from 'vitest';
import { RESOURCES_MAX } from '../../../src/core/rules/leased/bounds.ts';
import { type Quota, toLeasedQuota } from '../../../src/core/rules/leased/quota.ts';
import { Unit } from '../../../src/core/rules/unit.ts';
import { ChargePolicy } from '../../../src/limiter/counter-store.ts';
import { HeldRoster } from '../../../src/quota/ledger/ownership/roster.ts';
import { SpendResult } from '../../../src/quota/ledger/spend-result.ts';
import type { LeasedShares } from '../../../src/quota/store/leased-shares.ts';
import { UntrackedLimits } from '../../../src/quota/store/untracked-limits.ts';
import { buildGroup, charge, group, type TestCharge } from '../../contract/charges.ts';
import { isOver } from './leased-charges.ts';
import { LeasedFleet, type LeasedReplica } from './leased-fleet.ts';

const STEP_MS = 50;
const LATE: TestCharge = {
  key: 'late',
  isLeased: true,
  unit: Unit.HOUR,
  limit: 1000,
  failureMode: 'open',
};

let fleet: LeasedFleet;
let b: LeasedReplica;
beforeEach(() => {
  fleet = new LeasedFleet('lead', 'b');
  fleet.decideOverride = async () => ({ result: SpendResult.INSUFFICIENT, admitted: 0 });
  b = fleet.replica('b');
});

function fillLedger(): void {
  for (let step = 0; step < RESOURCES_MAX; step += 1) setQuota(`k${step}`, true);
}

function setQuota(resource: string, exists: boolean): void {
  const quota = exists ? toLeasedQuota(5, Unit.HOUR) : null;
  fleet.apply([{ kind: 'set-quota', ts: fleet.moment.wall, resource, quota }]);
}

/** Advances time and renews `b`'s lease without ticking the grantor, so that no resource is removed. */
function advance(ms: number, onStep?: () => void): void {
  for (const end = fleet.now + ms; fleet.now < end;) {
    fleet.now += STEP_MS;
    onStep?.();
    if (fleet.now >= fleet.holder('b').nextRequestAt) fleet.renew('b');
  }
}

/** Charges once and returns what decided the charge. */
async function chargeAndLocate(
  spec: TestCharge = LATE,
): Promise<'store' | 'failure mode' | 'lease'> {
  const before = b.store.counts.results.untracked;
  const [settled] = await b.charge(group(spec));
  expect(settled?.failure).toBe(null);
  if (b.store.counts.results.untracked > before) return 'store';
  return settled?.charges[0]?.degraded === 'lease' ? 'failure mode' : 'lease';
}

async function addLateCounter(spec: TestCharge = LATE): Promise<void> {
  fillLedger();
  expect(await chargeAndLocate(spec)).toBe('failure mode');
  advance(3_000);
}

describe('a new counter while the ledger is full', () => {
  test.each([
    ['a count, after one renewal', Unit.HOUR, 1_950, 3_000, 3],
    ['a rate, after any earlier lease has expired', Unit.SECOND, 19_900, 23_000, 1],
  ])('moves to the inner store: %s', async (_, unit, waitingMs, countedMs, before) => {
    fillLedger();
    const spec = { ...LATE, unit };
    expect(await chargeAndLocate(spec)).toBe('failure mode');
    advance(waitingMs);
    expect(await chargeAndLocate(spec)).toBe('failure mode');
    expect(b.store.untrackedResources).toBe(0);
    advance(countedMs - waitingMs);
    expect(await chargeAndLocate(spec)).toBe('store');
    expect(b.store.untrackedResources).toBe(1);
    const [settled] = await b.charge(group(spec));
    expect(settled?.charges[0]).toMatchObject({ before, after: before + 1, degraded: null });
  });

  test('can reject a group that also has a leased charge', async () => {
    const held = { ...LATE, key: 'held', limit: 9 };
    await chargeAndLocate(held);
    advance(100);
    await addLateCounter();
    await b.charge(group({ ...LATE, hits: 1000 }));
    const charges = [charge(held), charge(LATE)];
    const [settled] = await b.charge(buildGroup(charges, { policy: ChargePolicy.ALL_OR_NOTHING }));
    expect(settled?.charges.map(isOver)).toEqual([false, true]);
    expect(settled?.failure).toBe(null);
    const [peeked] = await b.charge(group({ ...held, hits: 0 }));
    // The one hit that its failure mode allowed initially.
    expect(peeked?.charges[0]?.after).toBe(1);
  });

  test.each(['local', 'open'] as const)(
    'transfers hits allowed by failure mode %s to the inner store',
    async (failureMode) => {
      await addLateCounter({ ...LATE, failureMode, hits: 3 });
      expect(b.store.localHits).toEqual({ paid: 3, lost: 0 });
      const [settled] = await b.charge(group(LATE));
      expect(settled?.charges[0]).toMatchObject({ before: 3, after: 4, degraded: null });
    },
  );

  test('is leased as soon as the ledger has space, while still requested', async () => {
    await addLateCounter();
    setQuota('k0', false);
    advance(2_600);
    expect(b.store.untrackedResources).toBe(0);
    fleet.decideOverride = null;
    expect(await chargeAndLocate()).toBe('lease');
    expect(await chargeAndLocate({ ...LATE, limit: 999 })).toBe('lease');
  });

  test('stops being requested after a minute and is retried a minute later', async () => {
    await addLateCounter();
    advance(60_000);
    expect(fleet.holder('b').find('late')).toBe(undefined);
    expect(await chargeAndLocate()).toBe('store');
    expect(fleet.holder('b').find('late')).toBe(undefined);
    setQuota('k0', false);
    advance(61_000);
    expect(await chargeAndLocate()).toBe('store');
    expect(fleet.holder('b').find('late')).toBeDefined();
    advance(2_600);
    fleet.decideOverride = null;
    expect(await chargeAndLocate()).toBe('lease');
    expect(await chargeAndLocate({ ...LATE, limit: 999 })).toBe('lease');
    expect(b.store.untrackedResources).toBe(0);
  });

  test('stays in the inner store while retries fail', async () => {
    await addLateCounter();
    for (let minute = 0; minute < 6; minute += 1) {
      advance(60_000);
      expect(await chargeAndLocate()).toBe('store');
    }
    expect(b.store.untrackedResources).toBe(1);
  });

  test('is retried only a few counters at a time', async () => {
    fillLedger();
    const keys = Array.from({ length: 9 }, (_, step) => `late${step}`);
    for (const key of keys) await chargeAndLocate({ ...LATE, key });
    advance(130_000);
    for (const key of keys) expect(await chargeAndLocate({ ...LATE, key })).toBe('store');
    expect(keys.filter((key) => fleet.holder('b').find(key) !== undefined)).toHaveLength(4);
  });
});

describe('a counter without a share', () => {
  test('stays leased while other replicas hold the whole rate', async () => {
    const rate = toLeasedQuota(10, Unit.SECOND);
    fleet.track('r', rate, 'lead');
    fleet.advance(1_000, () => fleet.spendEach('lead', 'r', 5));
    const spec = { ...LATE, key: 'r', unit: Unit.SECOND, limit: 10 };
    for (let step = 0; step < 100; step += 1) {
      expect(await chargeAndLocate(spec)).not.toBe('store');
      fleet.advance(300, () => fleet.spendEach('lead', 'r', 5));
    }
  });

  test('stays leased when the count is exhausted', async () => {
    fleet.track('late', toLeasedQuota(1000, Unit.HOUR), 'lead');
    fleet.apply([
      { kind: 'set-quota', ts: fleet.moment.wall, resource: 'late', quota: toLeasedQuota(0, 7) },
    ]);
    setQuota('used', true);
    fleet.track('used', toLeasedQuota(5, Unit.HOUR), 'lead');
    fleet.advance(500, () => fleet.spendEach('lead', 'used', 5));
    for (let step = 0; step < 20; step += 1) {
      expect(await chargeAndLocate({ ...LATE, key: 'used', limit: 5 })).not.toBe('store');
      advance(500);
    }
  });

  test('restarts its wait after a period without a lease', async () => {
    fillLedger();
    expect(await chargeAndLocate()).toBe('failure mode');
    advance(2_000);
    fleet.cutOff.add('b');
    advance(12_000);
    fleet.cutOff.delete('b');
    advance(600);
    expect(await chargeAndLocate()).toBe('failure mode');
    advance(1_000);
    expect(await chargeAndLocate()).toBe('failure mode');
    advance(2_600);
    expect(await chargeAndLocate()).toBe('store');
  });
});

describe('UntrackedLimits', () => {
  const quota = toLeasedQuota(1000, Unit.HOUR);
  const createUntracked = (
    find: (key: string) => object | undefined,
    leasedUntil = Infinity,
    overrides: Partial<LeasedShares> = {},
  ) =>
    new UntrackedLimits({
      shares: {
        leasedUntil,
        find: find as never,
        track: () => false,
        roster: new HeldRoster(),
        ...overrides,
      },
      onMovedToStore: () => {},
    });
  const ungranted = { share: { kind: 'count', window: -1 } };
  const sendResponses = (untracked: UntrackedLimits, from: number): void => {
    for (const step of [0, 1_000, 3_000]) untracked.onResponse('accepted', from + step);
  };

  test('caps the number of waiting and untracked counters', () => {
    let tracked: object | undefined = ungranted;
    const untracked = createUntracked(() => tracked);
    untracked.onResponse('accepted', 0);
    for (let step = 0; step < 1_030; step += 1) untracked.awaitGrant(`w${step}`, 0);
    sendResponses(untracked, 1);
    expect(untracked.size).toBe(1_024);
    expect(untracked.isCountedInStore('w5', quota, 10)).toBe(false);
    for (let round = 1; round <= 5; round += 1) {
      tracked = undefined;
      untracked.onResponse('accepted', round * 4_000);
      tracked = ungranted;
      for (let step = 0; step < 1_000; step += 1)
        untracked.awaitGrant(`r${round}-${step}`, round * 4_000);
      sendResponses(untracked, round * 4_000 + 1);
    }
    expect(untracked.size).toBe(RESOURCES_MAX);
    expect(untracked.isCountedInStore('w6', quota, 0)).toBe(false);
    expect(untracked.isCountedInStore('r5-999', quota, 0)).toBe(true);
  });

  test('keeps a counter in the store if the holder cannot track it again', () => {
    let tracked: object | undefined = ungranted;
    const untracked = createUntracked(() => tracked);
    untracked.onResponse('accepted', 0);
    untracked.awaitGrant('a', 0);
    sendResponses(untracked, 1);
    tracked = undefined;
    untracked.onResponse('accepted', 4_000);
    expect(untracked.isCountedInStore('a', quota, 64_000)).toBe(true);
    expect(untracked.isCountedInStore('a', quota, 64_001)).toBe(true);
    expect(untracked.size).toBe(1);
  });

  test.each<[string, number[], number]>([
    ['one late response', [4000], 0],
    ['two responses, just too early', [1, 1999], 0],
    ['two responses', [1, 2000], 1],
    ['two responses 5 s apart', [1, 5001], 1],
    ['two responses that are further apart', [1, 5002], 0],
  ])('after %s without a grant, moves the counter or not', (_, times, size) => {
    const untracked = createUntracked(() => ungranted, 10_000);
    untracked.onResponse('accepted', 0);
    for (const now of times) {
      untracked.awaitGrant('a', 0);
      untracked.onResponse('accepted', now);
    }
    expect(untracked.size).toBe(size);
  });

  test.each([
    ['was granted', { share: { kind: 'count', window: 0 } }],
    ['was dropped', undefined],
  ])('does not move a counter that %s', (_, held) => {
    const untracked = createUntracked(() => held);
    untracked.awaitGrant('a', 0);
    sendResponses(untracked, 0);
    expect(untracked.size).toBe(0);
  });

  test('moves a counter once, and keeps it in the store while it is requested', () => {
    const moved: string[] = [];
    const untracked = new UntrackedLimits({
      shares: {
        leasedUntil: Infinity,
        find: () => ungranted as never,
        track: () => true,
        roster: new HeldRoster(),
      },
      onMovedToStore: (key) => moved.push(key),
    });
    untracked.onResponse('accepted', 0);
    untracked.awaitGrant('a', 0);
    untracked.onResponse('accepted', 1000);
    untracked.onResponse('refused', 1500);
    untracked.onResponse('accepted', 2000);
    expect(moved).toEqual(['a']);
    sendResponses(untracked, 3000);
    expect([moved, untracked.isCountedInStore('a', quota, 6000)]).toEqual([['a'], true]);
  });

  test('forgets its guesses once the leader chooses the owners', () => {
    const roster = new HeldRoster();
    const untracked = createUntracked(() => ungranted, Infinity, { roster });
    untracked.awaitGrant('a', 0);
    sendResponses(untracked, 0);
    untracked.awaitGrant('b', 3000);
    expect(untracked.size).toBe(1);
    roster.apply({ id: 1, closed: [], entries: [] }, 0);
    sendResponses(untracked, 4000);
    expect(untracked.size).toBe(0);
  });

  test('asks for a share once a minute while the holder has no room', () => {
    let tracked: object | undefined = ungranted;
    const attempts: number[] = [];
    const track = (_key: string, _quota: Quota, now: number): boolean => attempts.push(now) < 0;
    const untracked = createUntracked(() => tracked, Infinity, { track });
    untracked.awaitGrant('a', 0);
    sendResponses(untracked, 0);
    tracked = undefined;
    untracked.onResponse('session-lost', 3500);
    untracked.onResponse('accepted', 4000);
    for (const now of [63_999, 64_000, 123_999, 124_000])
      untracked.isCountedInStore('a', quota, now);
    expect(attempts).toEqual([64_000, 124_000]);
  });

  test('counts the counters that were charged last, for a minute', () => {
    const untracked = createUntracked(() => undefined);
    for (let index = 0; index < RESOURCES_MAX; index++) untracked.recordCharge(`k${index}`, index);
    for (const key of ['k5', 'k0', 'new']) untracked.recordCharge(key, 5000);
    const counts = [5000, 60_002, 60_003, 65_000, 65_001].map((now) => untracked.countCharged(now));
    expect(counts).toEqual([RESOURCES_MAX, RESOURCES_MAX, RESOURCES_MAX - 1, 3, 0]);
  });

  test('restarts the wait on a lost session or expired lease, and ignores rejections', () => {
    const untracked = createUntracked(() => ungranted, 10_000);
    untracked.onResponse('accepted', 0);
    untracked.awaitGrant('a', 0);
    for (const step of [1_000, 2_000, 3_000]) untracked.onResponse('refused', step);
    expect(untracked.size).toBe(0);
    untracked.onResponse('session-lost', 4_000);
    for (const step of [4_001, 5_900]) untracked.onResponse('accepted', step);
    expect(untracked.size).toBe(0);
    for (const step of [10_000, 11_000, 13_000]) untracked.onResponse('accepted', step);
    expect(untracked.size).toBe(0);
  });
});
