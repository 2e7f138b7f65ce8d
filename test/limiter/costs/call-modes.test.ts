/** CHECK asks whether a cost would fit, and CONSUME reports it afterward. */
import { describe, expect, test } from 'vitest';
import { parseLimits } from '../../../src/config/parse-limits.ts';
import { mergeDomainSettings } from '../../../src/config/parsed-limits.ts';
import { CallMode } from '../../../src/core/rules/request.ts';
import { Code } from '../../../src/core/verdict/response.ts';
import { MemoryCounterStore } from '../../../src/counters/memory/memory-counter-store.ts';
import { OverLimitCache } from '../../../src/limiter/cache/over-limit-cache.ts';
import { PrepaidCounterStore } from '../../../src/quota/prepaid/prepaid-counter-store.ts';
import { LeasedFleet } from '../../quota/store/leased-fleet.ts';
import { parseTestDescriptors } from '../../support/limits-text.ts';
import { closeAfterTest } from '../../support/runner/closing.ts';
import { runScenario, testScenarios } from '../scenario.ts';
import { createWorld, parseDescriptor, sendRequest, summarize } from '../world.ts';

const CHECK = { mode: CallMode.CHECK };
const CONSUME = { mode: CallMode.CONSUME };
const LIMITS = `descriptors:
  - { key: plain, rate_limit: { unit: day, requests_per_unit: 10 } }
  - { key: roomy, rate_limit: { unit: day, requests_per_unit: 1000 } }
  - { key: bucket, rate_limit: { unit: minute, requests_per_unit: 10, algorithm: token_bucket } }
  - { key: sliding, rate_limit: { unit: minute, requests_per_unit: 10, algorithm: sliding_window } }
  - { key: strict, charge: all_or_nothing, rate_limit: { unit: day, requests_per_unit: 10 } }
  - key: several
    rate_limits: [{ unit: minute, requests_per_unit: 10 }, { unit: hour, requests_per_unit: 12 }]
  - { key: slots, concurrent: { requests: 1, expires: 5m } }
  - { key: trial, shadow_mode: true, rate_limit: { unit: day, requests_per_unit: 10 } }
  - { key: billed, rate_limit: { unit: day, requests_per_unit: 23, keep_periods: 1 } }
  - { key: locking, rate_limit: { unit: minute, requests_per_unit: 2, block_for: 1h } }
  - { key: login, charge: all, rate_limit: { unit: minute, requests_per_unit: 2, block_for: 1h } }
  - { key: declared, costs: reported, rate_limit: { unit: day, requests_per_unit: 10 } }
  - { key: near, rate_limit: { unit: day, requests_per_unit: 10, warn_near: true } }
  - { key: first, quota_mode: true, rate_limit: { unit: day, requests_per_unit: 10 } }
  - { key: leased, rate_limit: { unit: day, requests_per_unit: 10, quota: leased } }
  - { key: rate, rate_limit: { unit: second, requests_per_unit: 10, quota: leased } }
${['local', 'open', 'closed', 'error'].map((mode) => `  - { key: ${mode}, on_store_failure: ${mode}, rate_limit: { unit: day, requests_per_unit: 10 } }`).join('\n')}`;
const RULES = parseTestDescriptors(`domain: d\n${LIMITS}`);

describe('a fixed window', () => {
  testScenarios(LIMITS, {
    'rejects a CHECK that does not fit, and reports the quota without its cost':
      'plain=a@7, CHECK plain=a@3 left=3, CHECK plain=a@4 left=3 rejected, count plain=a 7',
    'counts a CONSUME beyond the limit':
      'plain=a@7, CONSUME plain=a@6 left=0 rejected, count plain=a 13, CHECK plain=a@0 rejected',
    'passes a CHECK of 0 at the limit, but not one of 1':
      'CONSUME plain=a@10, CHECK plain=a@0 left=0, CHECK plain=a rejected',
    "uses the request's cost if the descriptor has none":
      'CONSUME plain=a addend=7, CHECK plain=a addend=4 rejected, CHECK plain=a@3 addend=4',
    'compares each cost of a CHECK with the stored count, and adds up those of a CONSUME':
      'CHECK plain=a@6 + plain=a@6, CONSUME plain=a@6 + plain=a@6 rejected, count plain=a 12',
    'takes a refund in a CONSUME': 'plain=a@12 rejected, CONSUME plain=a@-5, count plain=a 7',
    'charges CHECK_AND_CONSUME like a call without a mode':
      'CHECK_AND_CONSUME strict=a@7, CHECK_AND_CONSUME strict=a@4 rejected dropped, count strict=a 7',
    'charges every descriptor of a CONSUME despite STOP_CACHE_KEY_INCREMENT_WHEN_OVERLIMIT':
      'with stop-when-over, CONSUME plain=a@11 + roomy=a@11 rejected, count roomy=a 11',
    'allows a CHECK in shadow mode, with the same quota left': 'trial=a@7, CHECK trial=a@4 left=3',
    'rejects a CHECK in quota mode only if no quota has room':
      'first=a@7, CHECK first=a@4 rejected, CHECK first=a@4 + first=b@4',
  });

  test('records hit statistics only for a CONSUME, and requests only for a CHECK', () => {
    const world = createWorld(RULES);
    const stats = () => [...world.stats.values()].flatMap(Object.values).filter(Boolean);
    const { tally } = sendRequest(world, 'plain=a@4', CHECK).statuses[0]?.rule ?? {};
    sendRequest(world, 'plain=a@11', CHECK);
    expect([stats(), world.store.keyCount]).toEqual([[], 0]);
    expect(tally).toMatchObject({ allowedCharges: 1, rejections: 1, within: 0, over: 0 });
    sendRequest(world, 'plain=a@4', CONSUME);
    sendRequest(world, 'plain=a@7', CONSUME);
    expect(stats()).toEqual([11, 1, 2, 4]);
    expect(tally).toMatchObject({ allowedCharges: 1, rejections: 1, within: 10, over: 1 });
  });

  test('counts SHADOW_MODE only for a CONSUME', () => {
    const world = createWorld(RULES, { isGlobalShadowMode: true });
    expect(summarize(sendRequest(world, 'plain=a@11', CHECK))).toBe('OK | OVER 10');
    expect(world.observed.shadows).toBe(0);
    sendRequest(world, 'plain=a@11', CONSUME);
    expect(world.observed.shadows).toBe(1);
  });

  test('echoes the cost that a CHECK sent in the dynamic metadata', () => {
    const world = createWorld(RULES, { addsMetadata: true });
    const { dynamicMetadata } = sendRequest(world, 'plain=a@4 + roomy=a', CHECK);
    expect(dynamicMetadata?.['descriptors']).toEqual([
      { entries: ['plain=a'], hitsAddend: 4 },
      { entries: ['roomy=a'] },
    ]);
  });

  test('reports the rejecting limit with the least quota left in the headers', () => {
    const names = { limit: 'limit', remaining: 'remaining', reset: 'reset' };
    const headers = { response: names, request: null, perUnit: true };
    const world = createWorld(RULES, { headers });
    sendRequest(world, 'plain=a@7 + plain=b@5 + plain=c@10');
    const { responseHeaders } = sendRequest(world, 'plain=c@0 + plain=a@6 + plain=b@6', CHECK);
    expect(responseHeaders?.filter(({ key }) => /remaining/i.test(key))).toEqual([
      { key: 'RateLimit-Remaining-Days', value: '3' },
      { key: 'remaining', value: '3' },
    ]);
  });
});

describe('the over-limit cache', () => {
  testScenarios(LIMITS, {
    'is read by a CHECK, and written by a CONSUME':
      'with cache, CONSUME plain=a@11 rejected, CHECK plain=a@0 calls=0 left=0 rejected',
    'is never written by a CHECK': 'with cache, add plain=a 11, CHECK plain=a x2 calls=1 rejected',
    'is never read by a CONSUME':
      'with cache, CONSUME plain=a@11 rejected, CONSUME plain=a@0 calls=1 rejected, CONSUME plain=a@2 rejected, count plain=a 13',
    'still rejects a reported cost of 0 without a mode':
      'with cache, plain=a@11 rejected, plain=a,weir_cost=reported@0 calls=0 rejected',
    'loses its entry to a refund':
      'with cache, CONSUME plain=a@11 rejected, CONSUME plain=a@-5, CHECK plain=a@4',
  });
});

describe.each(['bucket', 'sliding', 'strict', 'several'])('the limit %s', (key) => {
  testScenarios(LIMITS, {
    'needs room for the cost of a CHECK, and for at least one hit': `CONSUME ${key}=a@7, CHECK ${key}=a@3,
      CHECK ${key}=a@4 left=3 rejected, CONSUME ${key}=a@3, CHECK ${key}=a@0 rejected`,
    'is overdrawn by a CONSUME': `CONSUME ${key}=a@7, CONSUME ${key}=a@6 + roomy=a@6 rejected,
      count ${key}=a ${key === 'several' ? '13 13' : 13}, count roomy=a 6`,
  });
});

describe('a rejected CHECK', () => {
  testScenarios(LIMITS, {
    'waits for a bucket as long as a charge of its cost':
      'bucket=a@9, CHECK bucket=a@4 retry=18 rejected, bucket=a@4 retry=18 rejected dropped, +18s, CHECK bucket=a@4',
    'waits for an overdrawn bucket':
      'CONSUME bucket=a@15 rejected, CHECK bucket=a@4 retry=54 rejected, +54s, CHECK bucket=a@4',
    'waits for a sliding window until its cost fits':
      'sliding=a@9, CHECK sliding=a@4 retry=63 rejected, +63s, CHECK sliding=a@4',
    'does not add up the costs of one counter':
      'bucket=a@9, CHECK bucket=a@4 + bucket=a@4 retry=18 rejected',
  });

  test('reports the limit of a descriptor that rejects it for longest', () => {
    const world = createWorld(RULES);
    sendRequest(world, 'several=a@9');
    expect(sendRequest(world, 'several=a@4', CHECK).statuses[0]?.resetSeconds).toBe(3600);
  });

  test.each([
    ['a CHECK', 'a=a@2~1/minute + a=b@2~1/hour', CHECK],
    ['a CONSUME', 'a=a@2~1/minute + a=b@2~1/hour', CONSUME],
    ['a ban', 'a=a~0/minute + a=b,weir_cost=reported@2~1/hour', {}],
  ])('resets with the last limit of an all-or-nothing domain, as with %s', (_, text, extra) => {
    const world = createWorld(
      RULES,
      {},
      mergeDomainSettings([parseLimits('d.yaml', 'domain: d\ncharge: all_or_nothing')]),
    );
    expect(sendRequest(world, text, extra).statuses[0]?.resetSeconds).toBe(3600);
  });

  test('is a rejected request in the traffic history, whose count is not recorded as allowed', () => {
    const steps = 'CHECK plain=a, CONSUME plain=a@7, CHECK plain=a@4 rejected';
    const [recorded] = runScenario(LIMITS, steps).traffic.drain();
    expect(recorded).toMatchObject({ counts: { allowed: 1, rejected: 1 }, capped: 1 });
  });

  test('is new after a cut only if the earlier limit had room for its cost', () => {
    const steps = 'plain=a@7, scale plain 0.9, CHECK plain=a@3 rejected, CHECK plain=a@4 rejected';
    const [recorded] = runScenario(LIMITS, steps).traffic.drain();
    expect(recorded?.counts).toMatchObject({ rejected: 2, newlyRejected: 1 });
  });
});

describe('other features', () => {
  testScenarios(LIMITS, {
    'a concurrency limit gives neither mode a slot':
      'CHECK slots=a x2, CONSUME slots=a x2, count slots=a 0',
    'a concurrency limit rejects a CHECK while it is full, and takes a release in a CONSUME':
      'slots=a, CHECK slots=a@0 rejected, CONSUME slots=a,weir_place=SLOT@-1, CHECK slots=a@500',
    'a CHECK starts no lockout':
      'CONSUME locking=a@3 rejected, CHECK locking=a rejected, +1m, CHECK locking=a',
    'a CHECK obeys a lockout, and a CONSUME counts during it': `locking=a@3 rejected lockout, +1m,
      CHECK locking=a left=0 retry=3540 rejected, CONSUME locking=a, count locking=a 1`,
    'a CONSUME starts a lockout under charge: all':
      'CONSUME login=a@2 lockout, +1m, CHECK login=a rejected',
    'a block rejects a CHECK, whatever it declares, and its CONSUME counts': `customer plain=a blocked,
      CHECK plain=a@0 rejected, CHECK plain=a,weir_cost=reported rejected, CONSUME plain=a@4, count plain=a 4`,
    'the mode wins over costs and weir_cost': `CHECK declared=a@11 rejected, count declared=a 0,
      CONSUME strict=a,weir_cost=upfront@11 rejected, count strict=a 11`,
    'a forced mode decides a CHECK whatever its cost':
      'force open, CHECK plain=a@11, force closed, CHECK plain=a@0 rejected',
    'a domain that is forced local compares with the local count':
      'force local, CONSUME plain=a@7, CHECK plain=a@3, CHECK plain=a@4 rejected',
    'only a CHECK needs the required keys':
      'with required_keys: [roomy], CHECK login=a rejected keyless, count login=a 0, CONSUME plain=a@4, count plain=a 4',
    'only CONSUME calls are billed': `CHECK billed=a@5, CONSUME billed=a@22, CHECK billed=a,
      CONSUME billed=a@4 rejected, CHECK billed=a@5 rejected, usage allowed=26 rejected=1`,
    'an estimate keeps its note':
      'CONSUME billed=a,weir_cost=estimated@4, usage allowed=4 estimated=4',
    'one idempotency key serves both calls, and only the CONSUME is remembered': `CHECK plain=a@7 id=1,
      CONSUME plain=a@7 id=1 x2, count plain=a 7, CHECK plain=a@7 id=1 rejected`,
    'a CHECK marks no rule':
      'CHECK bucket=a@0, bucket=a@7, bucket=a@7 rejected dropped, count bucket=a 7',
    'warn_near goes by the stored count':
      'CHECK near=a@9, CONSUME near=a@9 near, CHECK near=a warned',
    'an expired CONSUME counts on a short limit, and an expired CHECK nowhere':
      'CONSUME bucket=a expired, CHECK bucket=a + plain=a expired, count bucket=a 1, count plain=a 0',
  });

  testScenarios(LIMITS, {
    'in an outage, local compares with the fallback':
      'down, CONSUME local=a@7, CHECK local=a@3 x2, CHECK local=a@4 left=3 rejected',
    'in an outage, open allows any cost': 'down, CHECK open=a@11',
    'in an outage, closed rejects any cost': 'down, CHECK closed=a@0 rejected',
    'in an outage, error fails': 'down, CHECK error=a@11 failed',
  });

  test('a CONSUME is not prepaid, but a reported cost without a mode is', async () => {
    const countPrepaidKeys = async (text: string, extra = {}): Promise<number> => {
      let review = (): void => {};
      const store = closeAfterTest(
        new PrepaidCounterStore({
          inner: new MemoryCounterStore({ now: () => 0 }),
          monotonic: () => 0,
          hitsPerSecond: 1,
          keysMax: 1,
          repeat: (task) => ((review = task), () => {}),
        }),
      );
      await store.start();
      const world = createWorld(RULES, { store });
      sendRequest(world, text, extra);
      review();
      sendRequest(world, text, extra);
      return store.keyCount;
    };
    expect(await countPrepaidKeys('roomy=a@5', CONSUME)).toBe(0);
    expect(await countPrepaidKeys('roomy=a,weir_cost=reported@5')).toBe(1);
  });
});

describe('during overload, a rejected CHECK', () => {
  testScenarios(LIMITS, {
    'is reused although it has quota left, and another limit has room':
      'with overload, plain=a@7, CHECK plain=a@4 + roomy=a + unknown=a ttl=79200000 rejected, replay 5, count roomy=a 0',
    'is reused until a bucket has room':
      'with overload, bucket=a@9, CHECK bucket=a@4 ttl=18000 rejected',
    'is not reused if only a concurrency limit rejects it':
      'with overload, slots=a, CHECK slots=a + roomy=a ttl=0 rejected',
    'is not reused if a failure mode rejects it':
      'with overload, down, CHECK closed=a ttl=0 rejected',
  });

  test('counts each reuse as a rejected request without hits', () => {
    const world = createWorld(RULES, {
      pressure: { isActive: true },
      overloadCache: new OverLimitCache(1e6),
    });
    const { repeatPolicy, statuses } = sendRequest(world, 'plain=a@11', CHECK);
    if (typeof repeatPolicy === 'object') repeatPolicy.onReused(5);
    expect(statuses[0]?.rule?.tally).toMatchObject({ rejections: 6, over: 0, peakUtilization: 0 });
  });
});

describe('a leased limit', () => {
  function startFleet() {
    const fleet = new LeasedFleet('lead', 'b', 'c');
    const start = (name: string) => {
      const world = createWorld(RULES, { store: closeAfterTest(fleet.replica(name).store) });
      return async (text: string, extra = {}): Promise<boolean> => {
        const result = await world.askLater('', { descriptors: [parseDescriptor(text)], ...extra });
        return 'overallCode' in result && result.overallCode === Code.OK;
      };
    };
    const renew = () => ['b', 'c', 'b', 'c'].forEach((name) => fleet.renew(name));
    return { b: start('b'), c: start('c'), renew };
  }

  test.each(['leased', 'rate'])('(%s) passes a CHECK before its first share', async (key) => {
    const { b } = startFleet();
    expect([await b(`${key}=a@5`, CHECK), await b(`${key}=a@11`, CHECK)]).toEqual([true, false]);
  });

  test('passes a CHECK of 1 whenever a hit passes, and spends nothing', async () => {
    const { b, c, renew } = startFleet();
    const outcomes: string[] = [];
    for (let index = 0; index < 14; index++) {
      const replica = index % 3 === 0 ? b : c;
      outcomes.push(`${await replica('leased=a', CHECK)} ${await replica('leased=a')}`);
      renew();
    }
    expect(outcomes).not.toContain('false true');
    expect(outcomes.filter((outcome) => outcome === 'true true')).toHaveLength(10);
  });

  test('stops a client that checks and consumes, at most one request late per replica', async () => {
    const { b, c, renew } = startFleet();
    let served = 0;
    for (let index = 0; index < 40; index++) {
      const replica = index % 3 === 0 ? b : c;
      if (await replica('leased=a', CHECK))
        served += await replica('leased=a', CONSUME).then(() => 1);
      renew();
    }
    expect(served).toBeGreaterThanOrEqual(10);
    expect(served).toBeLessThanOrEqual(12);
  });

  test('takes a CONSUME as a debt', async () => {
    const { b, renew } = startFleet();
    await b('leased=a');
    renew();
    await b('leased=a@15', CONSUME);
    expect(await b('leased=a', CHECK)).toBe(false);
  });
});
