/** A limit with `plans` or `keep_periods` keeps no hit of a rejected request. */
import { describe, expect, test } from 'vitest';
import type { Check } from '../../../src/core/verdict/check.ts';
import { Code, type RateLimitResponse } from '../../../src/core/verdict/response.ts';
import { DeferredOutcome } from '../../../src/counters/deferred-outcome.ts';
import { MemoryCounterStore } from '../../../src/counters/memory/memory-counter-store.ts';
import type { ChargeGroup, ChargeListener } from '../../../src/limiter/counter-store.ts';
import { parseTestDescriptors } from '../../support/limits-text.ts';
import { createFallbackStore } from '../outage.ts';
import { runScenario, testScenarios } from '../scenario.ts';
import { createWorld, sendRequest, summarize } from '../world.ts';

const FIVE = 'unit: day, requests_per_unit: 5';
const PAID = `${FIVE}, plans: { pro: 15 }`;
const FILE = `descriptors:
  - { key: customer, rate_limit: { ${PAID} } }
  - { key: billed, rate_limit: { ${FIVE}, keep_periods: 1 } }
  - { key: sliding, rate_limit: { ${PAID}, algorithm: sliding_window } }
  - { key: bucket, rate_limit: { ${PAID}, algorithm: token_bucket } }
  - { key: local, on_store_failure: local, rate_limit: { ${PAID} } }
  - { key: shadow, shadow_mode: true, rate_limit: { ${PAID} } }
  - { key: locking, rate_limit: { ${PAID}, block_for: 1h } }
  - { key: all, charge: all, rate_limit: { ${PAID} } }
  - { key: rate, rate_limit: { unit: minute, requests_per_unit: 5, plans: { pro: 15 } } }
  - { key: plain, rate_limit: { ${FIVE} } }
  - { key: burst, on_store_failure: local, rate_limit: { unit: day, requests_per_unit: 2 } }
  - { key: strict, rate_limit: { unit: day, requests_per_unit: 2, block_for: 1h } }`;

const RULES = parseTestDescriptors(`domain: d\n${FILE}`);

const retryAtLimit = (text: string): string => `${text} x5, ${text} x25 rejected`;
/** 2 requests are allowed, and `burst` rejects 10. */
const burst = (text: string): string => `${text};burst=a x2, b: ${text};burst=a x10 rejected`;

describe('a customer who retries at the limit', () => {
  const tenMore = (text: string): string => `b: ${text} x10, ${text} rejected`;
  testScenarios(FILE, {
    'gets all of a larger plan': `${retryAtLimit('customer=a')}, customer customer=a pro, ${tenMore('customer=a')}`,
    'gets all of an own limit': `${retryAtLimit('billed=a')}, customer billed=a 15/day, ${tenMore('billed=a')}`,
    'gets all of an override': `${retryAtLimit('customer=a')}, limit customer=a 15, ${tenMore('customer=a')}`,
    'keeps no retry under an override':
      'limit customer=a 2, customer=a x2, customer=a x9 rejected, count customer=a 2',
    'gets all of a larger plan with the over-limit cache': `with cache, ${retryAtLimit('customer=a')},
      customer customer=a pro, customer=a x10, customer=a rejected`,
    'is rejected from the cache for 1 s':
      'with cache, customer=a x5, customer=a rejected calls=2, customer=a rejected calls=0, +1s, customer=a rejected calls=2',
    'fails a zero-hit check and a CHECK of 0':
      'customer=a@4, customer=a@0, CHECK customer=a@0, customer=a, customer=a@0 rejected, CHECK customer=a@0 rejected calls=1',
    'gets its hits back once with an idempotency key':
      'customer=a x5, customer=a id=1 x3 rejected, count customer=a 5, customer=a@-2, count customer=a 4',
  });
});

describe('a request that another rule rejects', () => {
  for (const key of ['customer', 'billed', 'sliding', 'bucket'])
    testScenarios(FILE, {
      [`leaves the quota of ${key}`]: `${burst(`${key}=a`)}, ${key}=a x3, ${key}=a rejected`,
    });

  testScenarios(FILE, {
    'takes a second call, and reports the quota that is left':
      'customer=a;burst=a x2 calls=1, customer=a;burst=a rejected calls=2 left=3/0',
    'leaves the quota during an outage': `down, local=a;burst=a x2, local=a;burst=a x10 rejected,
      local=a x3, local=a rejected`,
    'leaves the quota in a domain that is forced to local': `force local, customer=a;burst=a x2,
      customer=a;burst=a x10 rejected, customer=a x3, customer=a rejected`,
    'leaves a limit in shadow mode only the allowed hits': `${burst('shadow=a')}, shadow=a x9, count shadow=a 11`,
    'counts under SHADOW_MODE, which allows it':
      'with SHADOW_MODE, customer=a;burst=a x12, count customer=a 12',
    'still counts toward every other kind of limit': `${burst('plain=a;all=a;rate=a;customer=a')},
      count plain=a 12, count all=a 12, count rate=a 12, count burst=a 12, count customer=a 2`,
    'keeps its hit in the last 10 s of the window': `+22h, burst=a x2, +86389999ms, customer=a;burst=a rejected,
      count customer=a 0, +1ms, customer=a;burst=a rejected, count customer=a 1`,
  });
});

describe('a rejected cost', () => {
  testScenarios(FILE, {
    'is returned if it is upfront': 'customer=a,weir_cost=upfront@9 rejected, count customer=a 0',
    'stays if it is reported':
      'customer=a,weir_cost=reported@9 rejected, CONSUME customer=a@9 rejected, count customer=a 18',
    'stays if it is inferred': 'customer=a@0, customer=a@9 x2 rejected, count customer=a 18',
    'stays until the limit is reached if it is undeclared':
      'customer=a@9 x3 rejected, count customer=a 9',
  });
});

describe('a gateway that refunds its rejections', () => {
  const refund = (text: string, times: number): string => `${text}@-1 x${times}`;
  const LOCKED_OUT = 'strict=a x2, strict=a rejected lockout';

  test.each([
    ['the limit itself', 'billed=a x5, billed=a x10 rejected', 5],
    ['another rule', burst('billed=a'), 2],
    ['another rule, with the cache', `with cache, ${burst('billed=a')}`, 2],
    ['another rule, with stop-when-over', `with stop-when-over, ${burst('billed=a')}`, 2],
    ["another rule's lockout", `billed=a x2, ${LOCKED_OUT}, billed=a;strict=a x10 rejected`, 2],
  ])('lowers neither the count nor the bill after rejections by %s', async (_, steps, served) => {
    const fleet = runScenario(FILE, `${steps}, +1h, ${refund('billed=a', 10)}`);
    const [check] = fleet.read('billed=a') as [Check];
    expect([check.after, await fleet.recorders[0]?.credit(check, 0)]).toEqual([served, served]);
    fleet.run(refund('billed=a', 1));
    const left = [fleet.read('billed=a')[0]?.after, await fleet.recorders[0]?.credit(check, 0)];
    expect(left).toEqual([served - 1, served - 1]);
  });

  testScenarios(FILE, {
    'gives away no quota of a sliding window or token bucket that another rule rejects': `${burst('sliding=a;bucket=a')},
      sliding=a@-1;bucket=a@-1 x10, count sliding=a 2, count bucket=a 2`,
    'gives away no quota in a CONSUME': `${retryAtLimit('customer=a')}, CONSUME ${refund('customer=a', 25)},
      count customer=a 5`,
    'is served by the store, and not by the cache': `with cache, customer=a x5, customer=a x2 rejected,
      customer=a@-1, customer=a x2 rejected calls=2`,
  });
});

test('a refund at a replica that has charge: all cancels the hit that another has returned', () => {
  const store = new MemoryCounterStore({ now: () => 7_200_000 });
  const [paid, all] = ['', 'charge: all\n'].map((charge) =>
    createWorld(parseTestDescriptors(`domain: d\n${charge}${FILE}`), {
      store,
      sharedKeyPrefix: '',
    }),
  );
  for (let sent = 0; sent < 6; sent++) paid?.ask('customer=a');
  all?.ask('customer=a@-1');
  expect(paid?.ask('customer=a')).toHaveProperty('overallCode', Code.OVER_LIMIT);
});

describe("a served request's refund", () => {
  test.each([
    [
      'lowers the bill after rejections by another rule',
      'billed=a;burst=a x2, billed=a;burst=a rejected',
      2,
      1,
    ],
    ["leaves the bill after the limit's own rejections", 'billed=a x5, billed=a rejected', 5, 5],
  ])('that is declared as reported %s', async (_, steps, count, bill) => {
    const fleet = runScenario(FILE, `${steps}, billed=a,weir_cost=reported@-1`);
    const [check] = fleet.read('billed=a') as [Check];
    expect([check.after, await fleet.recorders[0]?.credit(check, 0)]).toEqual([count, bill]);
  });

  testScenarios(FILE, {
    'returns quota after a raise': `${retryAtLimit('customer=a')}, customer customer=a pro, customer=a@-2,
      count customer=a 3`,
    'returns quota after a raise with the cache': `with cache, ${retryAtLimit('customer=a')},
      customer customer=a pro, customer=a@-2, count customer=a 3`,
    "returns quota after a sliding window's own rejections": `${retryAtLimit('sliding=a')}, sliding=a@-2,
      count sliding=a 3`,
    'takes one call, and lowers the bill, with charge: all_or_nothing': `with charge: all_or_nothing,
      ${burst('billed=a')}, billed=a@-1 calls=1, count billed=a 1, usage allowed=2 rejected=10 refunded=1`,
  });
});

describe('a lockout', () => {
  /** Two replicas whose store applies each call at once, and replies when the test says so. */
  function startFleet() {
    const clock = { now: 7_200_000 };
    const memory = new MemoryCounterStore({ now: () => clock.now });
    const replies: (() => void)[] = [];
    const started: string[] = [];
    const charge = (groups: readonly ChargeGroup[], listener: ChargeListener): void =>
      memory.charge(groups, { onComplete: () => replies.push(() => listener.onComplete(groups)) });
    const worlds = [0, 1].map(() =>
      createWorld(RULES, {
        store: { charge },
        sharedKeyPrefix: '',
        onLockoutStarted: (_domain, { rule }) => started.push(rule?.path ?? ''),
      }),
    );
    /** Sends the requests at once, and returns how many were allowed. */
    const send = async (...texts: string[]): Promise<number> => {
      const responses = texts.map((text, index) => worlds[index % 2]!.askLater(text));
      while (replies.length > 0) replies.shift()?.();
      const codes = (await Promise.all(responses)) as RateLimitResponse[];
      return codes.filter(({ overallCode }) => overallCode === Code.OK).length;
    };
    return { clock, started, send };
  }
  const flood = (text: string): string[] => Array.from({ length: 20 }, () => text);

  test.each([
    ['its own requests', flood('locking=a;burst=a')],
    ['a request beside it', [...flood('locking=a;burst=a'), 'locking=a']],
  ])('does not start for a flood that another rule rejects, or for %s', async (_, requests) => {
    const { clock, started, send } = startFleet();
    expect([await send(...requests), started]).toEqual([2, []]);
    clock.now += 1100;
    expect([await send(...flood('locking=a')), started]).toEqual([3, ['locking']]);
  });

  test('of a limit that is not paid still starts', async () => {
    const { started, send } = startFleet();
    expect([await send(...flood('strict=a;burst=a')), started]).toEqual([2, ['strict']]);
  });

  testScenarios(FILE, {
    'starts at the first rejection by the paid limit, which keeps no hit':
      'locking=a x5, locking=a rejected lockout, locking=a x3 rejected, count locking=a 5',
    'starts for both of two exhausted paid limits':
      'locking=a;locking=b x5, locking=a;locking=b rejected lockout lockout',
    'waits if the flood marker cannot be read':
      'locking=a x5, down returning, locking=a rejected, up, locking=a rejected lockout',
  });
});

describe('with a store that fails', () => {
  function start() {
    const { inner, store } = createFallbackStore();
    // A replay sends the key in one piece, which the memory store would take for another counter.
    const charge = (groups: readonly ChargeGroup[], listener: ChargeListener): void => {
      for (const check of groups.flatMap(({ charges }) => charges))
        Object.assign(check, { scope: '', suffix: '' });
      store.charge(groups, listener);
    };
    const world = createWorld(RULES, { store: { charge }, sharedKeyPrefix: '' });
    const ask = (text: string): string => summarize(world.ask(text));
    return { inner, store, ask };
  }

  test.each(['applied', 'not-applied'] as const)(
    'a return that times out is %s, but counts once and degrades nothing',
    async (result) => {
      const { inner, store, ask } = start();
      for (const _ of [1, 2]) ask('local=a;burst=a');
      const outcome = new DeferredOutcome();
      const returns: ChargeGroup[] = [];
      inner.failure = { code: 'timeout', text: 'late', isCallerDeadline: true, outcome };
      inner.failsFor = (group) =>
        group.charges.some(({ isRefund }) => isRefund) && returns.push(group) > 0;
      expect(ask('local=a;burst=a')).toBe('OVER | OK 3 | OVER 0');
      inner.failure = null;
      if (result === 'applied') inner.memory.charge(returns, { onComplete: () => {} });
      outcome.resolve(result);
      await store.flush(60_000);
      expect([ask('local=a'), store.degradedCounts]).toEqual(['OK | OK 2', new Map()]);
    },
  );

  test('the hits that the local fallback rejects are not returned, because the store never gets them', async () => {
    const { inner, store, ask } = start();
    for (const _ of [1, 2, 3]) ask('local=a');
    inner.setFailure({ code: 'unavailable', text: 'gone' });
    const codes = Array.from({ length: 6 }, () => ask('local=a').split(' ')[0]);
    expect(codes).toEqual(['OK', 'OK', 'OVER', 'OVER', 'OVER', 'OVER']);
    inner.setFailure(null);
    await store.flush(60_000);
    expect(ask('local=a')).toBe('OVER | OVER 0');
  });

  test('a return gets half of the time that is left, and a refund has no deadline', () => {
    const deadlines: number[] = [];
    const memory = new MemoryCounterStore({ now: () => 7_200_000 });
    const charge = (groups: readonly ChargeGroup[], listener: ChargeListener): void => {
      deadlines.push(...groups.map(({ deadlineMs }) => deadlineMs));
      memory.charge(groups, listener);
    };
    const world = createWorld(RULES, {
      store: { charge },
      monotonicNow: () => 100,
    });
    sendRequest(world, 'customer=a,weir_cost=upfront@9', { deadlineMs: 120 });
    sendRequest(world, 'customer=a@-9', { deadlineMs: 120 });
    expect(deadlines).toEqual([120, 110, 0, 0]);
  });
});
