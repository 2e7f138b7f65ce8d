/** What Redis counts after a replica has stopped during an outage. handover.system.test.ts covers bills and real processes. */
import { describe, expect, test } from 'vitest';
import { createConcurrencyWindow } from '../../../src/core/rules/window.ts';
import { DeferredOutcome } from '../../../src/counters/deferred-outcome.ts';
import { HOURLY_LIMIT } from '../../../src/counters/groups.ts';
import type { ReplayEntry } from '../../../src/counters/guarded/ledger.ts';
import { describeWrites } from '../../../src/counters/siblings/handover-message.ts';
import { Identity } from '../../../src/counters/siblings/identity.ts';
import { HANDOVER_VERSION, seal } from '../../../src/counters/siblings/seal.ts';
import { COUNT_MAX } from '../../../src/limiter/counter-store.ts';
import { SimulatedFleet, START } from './simulated-fleet.ts';

const [A, B, C] = [0, 1, 2];
const ENTRY: ReplayEntry = { key: 'k', limit: HOURLY_LIMIT, hits: 1, windowEnd: START + 3_600_000 };
/** A greeting is shorter, and a message with a write is longer. */
const GREETING_BYTES_MAX = 250;

function startOutage(size: number, rate = 'unit: day'): SimulatedFleet {
  const fleet = new SimulatedFleet(
    size,
    `[{ key: user, rate_limit: { requests_per_unit: 100, ${rate} } }]`,
  );
  fleet.fail();
  return fleet;
}

async function expectCount(fleet: SimulatedFleet, user: string, count: number): Promise<void> {
  await fleet.recover();
  expect([fleet.send(0, `user=${user}@${100 - count}`), fleet.send(0, `user=${user}`)]).toEqual([
    true,
    false,
  ]);
}

const countEntries = ({ replicas }: SimulatedFleet): number[] =>
  replicas.map(({ guard }) => guard.replay.entries);

function fill(
  fleet: SimulatedFleet,
  index: number,
  count: number,
  fields: Partial<ReplayEntry> = {},
): void {
  const { key = 'k' } = fields;
  for (let at = 0; at < count; at += 1)
    fleet.replicas[index]!.guard.replay.add(
      { ...ENTRY, ...fields, key: `${key}${index}-${at}` },
      undefined,
    );
}

test.each([
  'unit: day',
  'unit: month, starts_on: 15',
  'unit: day, algorithm: sliding_window',
  'unit: day, algorithm: token_bucket',
])('a sibling replays the hits and refunds of a stopped replica, with %s', async (rate) => {
  using fleet = startOutage(2, rate);
  fleet.allowed('user=bits', 20, [B]);
  fleet.allowed('user=acme@80', 1, [A]);
  fleet.allowed('user=acme@-64', 1, [B]);
  expect(await fleet.stop(B)).toBe(0);
  await expectCount(fleet, 'bits', 20);
  await expectCount(fleet, 'acme', 16);
});

test("handed hits keep their age in a sliding window, and don't displace the receiver's", async () => {
  using fleet = startOutage(2, 'unit: minute, algorithm: sliding_window');
  fleet.allowed('user=ann@50', 1, [B], 40_000);
  fleet.allowed('user=ann@10', 3, [A, B]);
  await fleet.stop(B);
  fleet.advanceTo(64_000);
  await expectCount(fleet, 'ann', 30);
});

test("a bucket's handed hits don't displace the receiver's newer ones", async () => {
  using fleet = startOutage(2, 'unit: day, algorithm: token_bucket');
  fleet.allowed('user=ann@10', 4, [B, A]);
  await fleet.stop(B);
  await expectCount(fleet, 'ann', 40);
});

test('the release of a concurrency slot is handed over', async () => {
  using fleet = startOutage(2);
  const window = createConcurrencyWindow(60_000, 5);
  fill(fleet, B, 1, { limit: { ...HOURLY_LIMIT, capacity: 5, window }, slot: 7 });
  await fleet.stop(B);
  const [entry] = fleet.replicas[A]!.guard.replay.lend();
  expect([entry?.slot, entry?.limit.window.id, entry?.limit.window.meterArgument]).toEqual([
    7,
    window.id,
    window.meterArgument,
  ]);
});

test.each([
  ['accepted', [2, 3]],
  ['declined', [5, 0]],
  ['unknown', [2, 0]],
] as const)(
  'a running replica passes only its releases, in a message that is %s',
  async (delivery, [kept, taken]) => {
    using fleet = startOutage(2);
    const limit = { ...HOURLY_LIMIT, capacity: 5, window: createConcurrencyWindow(60_000, 5) };
    fill(fleet, A, 2);
    fill(fleet, A, 3, { limit, slot: 7, key: 'slots' });
    const { key } = fleet.replicas[B]!.inbox;
    const post = async (message: Buffer) =>
      delivery === 'accepted' ? fleet.carry(B, message) : delivery;
    await fleet.replicas[A]!.handover.passReleases({ key, post });
    expect(countEntries(fleet)).toEqual([kept, taken]);
  },
);

test('hits pass through replicas that stop one after another, and the last one keeps them', async () => {
  using fleet = startOutage(3);
  fleet.allowed('user=ann', 30, [A, B, C]);
  expect([await fleet.stop(A), await fleet.stop(B)]).toEqual([0, 0]);
  await expectCount(fleet, 'ann', 30);
  fleet.fail();
  fleet.send(0, 'user=bob');
  expect(await fleet.stop(C)).toBe(1);
});

test('a frozen sibling gets no writes', async () => {
  using fleet = startOutage(3);
  const { carry } = fleet;
  fleet.carry = (to, message) => (to === A ? new Promise(() => {}) : carry(to, message));
  fleet.allowed('user=ann', 20, [C]);
  expect(await fleet.stop(C)).toBe(0);
  await expectCount(fleet, 'ann', 20);
});

test('writes whose reply is lost go to no second sibling, and count as lost', async () => {
  using fleet = startOutage(3);
  const { carry } = fleet;
  fleet.carry = async (to, message) => {
    const delivery = await carry(to, message);
    return to === A && message.length > GREETING_BYTES_MAX ? 'unknown' : delivery;
  };
  fill(fleet, C, 700);
  await fleet.stop(C);
  expect(countEntries(fleet)).toEqual([500, 200, 500]);
});

test('a sibling that starts draining after its greeting is passed over', async () => {
  using fleet = startOutage(3);
  const { carry } = fleet;
  fleet.carry = (to, message) => {
    if (message.length > GREETING_BYTES_MAX) fleet.stopped.add(A);
    return carry(to, message);
  };
  fill(fleet, C, 3);
  await fleet.stop(C);
  expect(countEntries(fleet)).toEqual([0, 3, 0]);
});

test('the hits of an unanswered call are handed over only if Redis did not apply them', async () => {
  using fleet = startOutage(2);
  const outcomes = [new DeferredOutcome(), new DeferredOutcome()] as const;
  for (const [at, outcome] of outcomes.entries())
    fleet.replicas[B]!.guard.replay.add({ ...ENTRY, key: `k${at}` }, outcome);
  const deadline = new AbortController();
  const stopped = fleet.stop(B, deadline.signal);
  outcomes[0].resolve('not-applied');
  await expect.poll(() => countEntries(fleet)).toEqual([1, 1]);
  deadline.abort();
  expect(await stopped).toBe(1);
});

test('a full sibling takes only the bills, and drops nothing', { tags: 'slow' }, async () => {
  using fleet = startOutage(2);
  fill(fleet, A, 99_900);
  fill(fleet, B, 600);
  fill(fleet, B, 500, { key: 'usage', limit: { ...HOURLY_LIMIT, capacity: COUNT_MAX } });
  await fleet.stop(B, AbortSignal.timeout(60_000));
  expect([...countEntries(fleet), fleet.replicas[A]!.guard.replay.lostHits]).toEqual([
    100_400, 600, 0,
  ]);
});

test('long keys are split over messages that the route accepts', async () => {
  using fleet = startOutage(2);
  const { carry } = fleet;
  const sizes: number[] = [];
  fleet.carry = (to, message) => {
    sizes.push(message.length);
    return carry(to, message);
  };
  fill(fleet, B, 20, { key: 'é'.repeat(30_000) });
  expect(await fleet.stop(B, AbortSignal.timeout(60_000))).toBe(0);
  expect(Math.max(...sizes)).toBeLessThanOrEqual(512 * 1024);
});

describe('a receiver', () => {
  const [WRITE] = describeWrites([ENTRY], 0);

  function setUp(fleet: SimulatedFleet) {
    const { handover, inbox } = fleet.replicas[A]!;
    const build = (
      fields: object = {},
      signer = fleet.replicas[B]!.handover.identity,
      signedFor = inbox.key,
    ) => {
      const text = JSON.stringify({ sentAt: fleet.now(), sequence: 1, writes: [WRITE], ...fields });
      return seal(signer.sign(text, signedFor), inbox.key, HANDOVER_VERSION);
    };
    return { handover, inbox, build };
  }

  test('takes a message once, and not late', () => {
    using fleet = startOutage(2);
    const { handover, build } = setUp(fleet);
    const [first, late] = [build(), build({ sequence: 2 })];
    expect([handover.receive(first), handover.receive(first)]).toEqual(['accepted', 'refused']);
    fleet.advance(1001);
    expect(handover.receive(late)).toBe('declined');
    expect(fleet.replicas[A]!.guard.replay.lend()).toMatchObject([{ key: 'k', hits: 1 }]);
  });

  test('refuses a sender that Redis has not listed, and a message that was signed for another', () => {
    using fleet = startOutage(3);
    const { handover, build } = setUp(fleet);
    const messages = [
      build({}, new Identity()),
      build({}, undefined, fleet.replicas[C]!.inbox.key),
    ];
    expect(messages.map((message) => handover.receive(message))).toEqual(['refused', 'refused']);
    expect(countEntries(fleet)).toEqual([0, 0, 0]);
  });

  test('that knows only the exchange of hits refuses a handover', () => {
    using fleet = startOutage(2);
    const { inbox, build } = setUp(fleet);
    expect(inbox.receive(build())).toBe(false);
  });

  test.each([
    { hits: -1 },
    { hits: 0.5 },
    { key: 7 },
    { windowEnd: null },
    { isRefund: 'yes' },
    { limit: {} },
    { batches: [1, 0, 0] },
    { window: { ...WRITE!.window, lengthMs: 0 } },
    { window: { ...WRITE!.window, keySuffix: ' ' } },
    {
      window: { ...WRITE!.window, meter: { algorithm: 'token_bucket', requests: 1, capacity: 1 } },
    },
  ])('takes nothing of a message with %j', (fields) => {
    using fleet = startOutage(2);
    const { handover, build } = setUp(fleet);
    expect(handover.receive(build({ writes: [WRITE, { ...WRITE, ...fields }] }))).toBe('refused');
    expect(countEntries(fleet)).toEqual([0, 0]);
  });
});
