/** Covers the limits on charges waiting for the leader, and their results. */
import { describe, expect, test } from 'vitest';
import type { Quota } from '../../../src/core/rules/leased/quota.ts';
import { toLeasedQuota } from '../../../src/core/rules/leased/quota.ts';
import { Unit } from '../../../src/core/rules/unit.ts';
import { SpendResult } from '../../../src/quota/ledger/spend-result.ts';
import type { WaitingCharge } from '../../../src/quota/store/leader-queue.ts';
import { LeaderQueues } from '../../../src/quota/store/leader-queues.ts';
import { LeasedCounts } from '../../../src/quota/store/leased-counts.ts';
import type { LeaderDecision } from '../../../src/quota/store/leased-shares.ts';
import { LeasedFleet } from './leased-fleet.ts';

const { SPENT, OVER, EXPIRED, INSUFFICIENT } = SpendResult;
const COUNT = toLeasedQuota(1000, Unit.MINUTE);
const RATE = toLeasedQuota(1000, Unit.SECOND);

function setUp(decide: () => Promise<LeaderDecision | null>) {
  const fleet = new LeasedFleet('lead', 'b');
  fleet.decideOverride = decide;
  const counts = new LeasedCounts();
  const queues = new LeaderQueues({
    shares: fleet.getShares('b'),
    monotonic: () => fleet.now,
    wall: () => fleet.moment.wall,
    counts,
    decideMs: 20,
  });
  const results: SpendResult[] = [];
  const submit = (resource: string, quota: Quota, overrides: Partial<WaitingCharge> = {}): void => {
    queues.submit(resource, quota, {
      hits: 1,
      giveUpAt: fleet.now + 20,
      retry: () => INSUFFICIENT,
      complete: (result) => results.push(result),
      ...overrides,
    });
  };
  return { fleet, counts, queues, results, submit };
}

const rejectAll = async (): Promise<LeaderDecision> => ({ result: OVER, admitted: 0 });
const nextTurn = (): Promise<void> => new Promise(setImmediate);

describe('waiting charges', () => {
  test('are capped, and further charges lapse immediately', async () => {
    const { queues, results, submit } = setUp(() => new Promise(() => {}));
    for (let index = 0; index < 4100; index += 1) submit(`r${index % 50}`, COUNT);
    expect(queues.waitingCount).toBe(4096);
    expect(results).toEqual(Array(4).fill(EXPIRED));
    queues.close();
    expect(results).toHaveLength(4100);
    expect(queues.waitingCount).toBe(0);
    submit('r', COUNT);
    expect(results).toHaveLength(4101);
  });

  test('lapse without a query if their deadline has passed', () => {
    const { fleet, results, submit } = setUp(rejectAll);
    submit('r', COUNT, { giveUpAt: fleet.now });
    expect(results).toEqual([EXPIRED]);
    expect(fleet.queries).toEqual([]);
  });

  test('lapse immediately while a query is overdue', async () => {
    const { fleet, results, submit } = setUp(() => new Promise(() => {}));
    submit('r', COUNT);
    await nextTurn();
    fleet.now += 19;
    submit('r', COUNT);
    expect(results).toEqual([]);
    fleet.now += 1;
    submit('r', COUNT);
    expect(results).toEqual([EXPIRED]);
  });

  test('share a query that lasts until the latest of their deadlines', async () => {
    const { fleet, submit } = setUp(rejectAll);
    for (const ms of [400, 900, 600]) submit('r', COUNT, { giveUpAt: fleet.now + ms });
    await nextTurn();
    expect(fleet.queryTimeoutsMs).toEqual([900]);
  });

  test('trigger a new query once the cached rejection has expired', async () => {
    const { fleet, results, submit } = setUp(rejectAll);
    for (let index = 0; index < 200; index += 1) {
      submit(`r${index}`, COUNT);
      await Promise.resolve();
      await nextTurn();
      fleet.now += 101;
    }
    expect(results).toEqual(Array(200).fill(OVER));
    submit('r0', COUNT);
    await nextTurn();
    expect(fleet.queries).toHaveLength(201);
  });

  test('lapse if the first rate share does not arrive in time', async () => {
    const { fleet, results, submit } = setUp(rejectAll);
    fleet.track('r', RATE, 'b');
    submit('r', RATE);
    await nextTurn();
    expect(results).toEqual([]);
    submit('r', RATE);
    expect(fleet.queries).toHaveLength(1);
    fleet.now += 20;
    await expect.poll(() => results).toEqual([EXPIRED, EXPIRED]);
    submit('r', RATE);
    expect(results).toEqual([EXPIRED, EXPIRED, EXPIRED]);
    expect(fleet.queries).toHaveLength(1);
  });

  test('are retried when the first rate share arrives', async () => {
    const { fleet, results, submit } = setUp(rejectAll);
    fleet.track('r', RATE, 'b');
    const tried: SpendResult[] = [];
    const retry = (): SpendResult => {
      tried.push(SPENT);
      return SPENT;
    };
    submit('r', RATE, { retry });
    await nextTurn();
    fleet.renew('b');
    await nextTurn();
    expect([tried, results]).toEqual([[SPENT], []]);
  });
});

/** Requests four hits early in a window. The leader grants them after the charge has timed out. */
async function grantTooLate() {
  const { promise, resolve } = Promise.withResolvers<LeaderDecision>();
  const context = setUp(() => promise);
  const { fleet, counts, results, submit } = context;
  fleet.now = 60_000 - (fleet.moment.wall % 60_000);
  fleet.track('r', COUNT, 'b');
  fleet.spend('b', 'r', 1);
  fleet.renew('b');
  submit('r', COUNT, { hits: 4 });
  await nextTurn();
  fleet.now += 20;
  await expect.poll(() => results).toEqual([EXPIRED]);
  resolve({ result: SPENT, admitted: 4 });
  await nextTurn();
  expect(counts.wastedHits).toBe(0);
  return context;
}

test('hits granted too late are lost when the window ends', async () => {
  const { fleet, counts, submit } = await grantTooLate();
  fleet.now += 60_000;
  fleet.decideOverride = rejectAll;
  submit('r', COUNT);
  expect(counts.wastedHits).toBe(4);
});

test.each([
  [9_999, [EXPIRED, SPENT], 0],
  [10_000, [EXPIRED], 4],
])(
  'hits granted too late are kept as credit for 10 s: after %d ms',
  async (ms, expected, wasted) => {
    const { fleet, counts, results, submit } = await grantTooLate();
    fleet.now += ms;
    fleet.decideOverride = () => new Promise(() => {});
    submit('r', COUNT);
    expect([results, counts.wastedHits]).toEqual([expected, wasted]);
  },
);

test('remembers that a count is exhausted until its window ends', async () => {
  const { fleet, queues, submit } = setUp(rejectAll);
  fleet.now = 60_000 - (fleet.moment.wall % 60_000);
  fleet.track('r', COUNT, 'b');
  fleet.renew('b');
  submit('r', COUNT);
  await nextTurn();
  fleet.now += 59_900;
  expect(queues.isKnownOver('r', 1, 1000)).toBe(true);
  fleet.now += 100;
  expect(queues.isKnownOver('r', 1, 1000)).toBe(false);
});
