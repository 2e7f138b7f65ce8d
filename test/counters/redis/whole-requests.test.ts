/** Redis must match the memory store for multi-counter requests with every policy, retries and refunds. */
import { Redis } from 'ioredis';
import { expect } from 'vitest';
import { Unit } from '../../../src/core/rules/unit.ts';
import {
  createConcurrencyWindow,
  createMeteredWindow,
  EPOCH_CALENDAR,
  type LimitWindow,
} from '../../../src/core/rules/window.ts';
import { isOver } from '../../../src/core/verdict/reading.ts';
import { MemoryCounterStore } from '../../../src/counters/memory/memory-counter-store.ts';
import { type Charge, type ChargeGroup, ChargePolicy } from '../../../src/limiter/counter-store.ts';
import { buildGroup, charge } from '../../contract/charges.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { testRounds } from '../../support/runner/rounds.ts';
import { chargeAt, copyGroup, createRandom } from './timed-script.ts';

const POLICIES = [ChargePolicy.ALL, ChargePolicy.STOP_WHEN_OVER, ChargePolicy.ALL_OR_NOTHING];

/** Two limits for each algorithm. */
const limits: readonly { readonly window: LimitWindow; readonly limit: number }[] = [20, 7].flatMap(
  (limit) => [
    { window: EPOCH_CALENDAR.getWindow(Unit.YEAR), limit: limit * 50 },
    { window: createConcurrencyWindow(600_000, limit), limit },
    ...(['token_bucket', 'sliding_window'] as const).map((algorithm) => ({
      window: createMeteredWindow(Unit.HOUR, 1, { algorithm, requests: limit, capacity: limit }),
      limit,
    })),
  ],
);

function randomCharge(randomBelow: (max: number) => number): Charge {
  const index = randomBelow(limits.length);
  return charge({
    key: `k${index}`,
    ...(limits[index] as (typeof limits)[number]),
    hits: randomBelow(5),
    isRefund: randomBelow(6) === 0,
    isBinding: randomBelow(5) > 0,
    slot: 0,
  });
}

/** Returns a group that refunds everything the request charged. */
function createRefund({ charges, requestId }: ChargeGroup): ChargeGroup {
  const refunds = charges.map((original) => {
    const wasApplied = !original.isRefund && !isOver(original) && original.after > original.before;
    return { ...original, hits: wasApplied ? original.hits : 0, isRefund: true };
  });
  return buildGroup(refunds, { policy: ChargePolicy.ROLLBACK, requestId });
}

/** Omits `resetMs` if there is a request ID, because a retry doesn't recompute it. */
function toReadings({ charges, requestId }: ChargeGroup): unknown[] {
  return charges.map(({ key, before, after, slot, resetMs }) => {
    const reading = [key, before, after, slot];
    return requestId === '' ? [...reading, resetMs] : reading;
  });
}

testRounds('matches the memory store', { short: 600, long: 3000 }, async (requests) => {
  const randomBelow = createRandom();
  await using server = await startRedis();
  const redis = new Redis(server.port);
  let now = Date.now();
  const memory = new MemoryCounterStore({ now: () => now });
  let last: ChargeGroup | null = null;
  let retries = 0;
  for (let request = 0; request < requests; request += 1) {
    let sent: ChargeGroup;
    if (last !== null && randomBelow(2) === 0) {
      sent = randomBelow(2) === 0 ? createRefund(last) : copyGroup(last);
      retries += 1;
    } else {
      now += randomBelow(4) === 0 ? randomBelow(900_000) : randomBelow(3000);
      sent = buildGroup(
        Array.from({ length: 1 + randomBelow(4) }, () => randomCharge(randomBelow)),
        {
          policy: POLICIES[randomBelow(POLICIES.length)] as ChargePolicy,
          requestId: randomBelow(3) === 0 ? `r${request}` : '',
        },
      );
    }
    const copy = copyGroup(sent);
    // oxlint-disable-next-line no-await-in-loop
    await chargeAt(redis, [sent], now);
    memory.charge([copy], { onComplete: () => {} });
    expect(toReadings(sent), `request ${request}`).toEqual(toReadings(copy));
    // A refunded request may be refunded again or retried.
    if (sent.policy !== ChargePolicy.ROLLBACK) last = sent.requestId === '' ? null : sent;
  }
  expect(retries).toBeGreaterThan(50);
  redis.disconnect();
});
