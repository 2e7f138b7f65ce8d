/** Costs that the entry `weir_cost` or the key `costs` declares. test/combinations checks them with every other feature. */
import { describe, expect, test } from 'vitest';
import type { Check } from '../../../src/core/verdict/check.ts';
import type { RateLimitResponse } from '../../../src/core/verdict/response.ts';
import { MemoryCounterStore } from '../../../src/counters/memory/memory-counter-store.ts';
import type { LimiterOptions } from '../../../src/limiter/limiter.ts';
import { buildOverloadOptions } from '../../../src/service/listeners/grpc-listener.ts';
import { parseTestDescriptors } from '../../support/limits-text.ts';
import { parseTestSettings } from '../../support/settings.ts';
import { createWorld, sendRequest, summarize } from '../world.ts';

const REPORTED = 'user=ann,weir_cost=reported';
const HOURLY = 'unit: hour, requests_per_unit: 10';

/** Creates a limiter that shares its store with other replicas, and counts its store calls. */
function setUp(rule: string, options: Partial<LimiterOptions> = {}) {
  const memory = new MemoryCounterStore({ now: () => 7_200_000 });
  const keysByCall: string[][] = [];
  const store: LimiterOptions['store'] = {
    charge: (groups, listener) => {
      keysByCall.push(groups.flatMap(({ charges }) => charges.map(({ key }) => key)));
      memory.charge(groups, listener);
    },
  };
  const rules = parseTestDescriptors(`domain: d\ndescriptors: [{ key: user, ${rule} }]`);
  const world = createWorld(rules, { sharedKeyPrefix: '', store, ...options });
  const send = (text: string, hits?: number, requestId = '') =>
    sendRequest(world, hits === undefined ? text : `${text}@${hits}`, { requestId });
  return { send, keysByCall };
}

const readCount = ({ statuses }: RateLimitResponse): number => (statuses[0] as Check).after;

describe.each([
  `rate_limit: { ${HOURLY}, keep_periods: 1 }`,
  `rate_limit: { ${HOURLY}, algorithm: sliding_window }`,
  `rate_limit: { ${HOURLY}, algorithm: token_bucket, block_for: 1m }`,
  `rate_limits: [{ ${HOURLY} }, { unit: day, requests_per_unit: 99 }]`,
  `rate_limit: { ${HOURLY} }, concurrent: { requests: 99, expires: 1m }`,
])('store calls with %s', (limits) => {
  /** Returns the store calls of one request within the limit, and of one beyond it. */
  function countCalls(costs: string, text: string, hits: number | undefined, id: string): number[] {
    return [0, 10].map((earlierHits) => {
      const { send, keysByCall } = setUp(`${costs}${limits}`);
      for (let sent = 0; sent < earlierHits; sent += 1) send('user=ann');
      const before = keysByCall.length;
      send(text, hits, id);
      expect(keysByCall.flat().filter((key) => key.includes('#payments'))).toEqual([]);
      return keysByCall.length - before;
    });
  }

  test.each([
    ['costs: upfront, ', 'user=ann', 0],
    ['costs: upfront, ', 'user=ann', 7],
    ['costs: reported, ', 'user=ann', 0],
    ['costs: reported, ', 'user=ann', 7],
    ['', REPORTED, 7],
    ['', 'user=ann,weir_cost=upfront', 7],
  ])('%s%s@%i needs no more than a plain hit, and no marker', (costs, text, hits) => {
    for (const id of ['', 'retry']) {
      const plain = countCalls('', 'user=ann', undefined, id);
      const declared = countCalls(costs, text, hits, id);
      expect(declared.map((calls, index) => Math.min(calls, plain[index] ?? 0))).toEqual(declared);
    }
  });
});

test('counts a report with the ID and amount of its upfront cost, but not its retry', () => {
  const { send } = setUp(`costs: upfront, rate_limit: { ${HOURLY} }`);
  const counts = ['user=ann', REPORTED, REPORTED].map((text) => readCount(send(text, 1, 'r')));
  expect(counts).toEqual([1, 2, 2]);
});

test('finds the entry at any position', () => {
  const { send } = setUp(`rate_limit: { ${HOURLY}, algorithm: sliding_window }`);
  expect(readCount(send('weir_cost=reported,user=ann', 25))).toBe(25);
});

test('treats an unknown value as upfront, even at a rule with costs: reported, and reports it', () => {
  const unknown: string[] = [];
  const { send } = setUp(`costs: reported, rate_limit: { ${HOURLY}, algorithm: sliding_window }`, {
    onUnknownCost: (domain, value) => unknown.push(`${domain} ${value}`),
  });
  expect(summarize(send('user=ann,weir_cost=Reported', 11))).toBe('OVER | OVER 0');
  expect(summarize(send('user=ann,weir_cost=upfront', 4))).toBe('OK | OK 6');
  expect(unknown).toEqual(['d Reported']);
});

test('reports a reported cost at a leased limit, but no upfront cost', () => {
  const paths: string[] = [];
  const { send } = setUp(`value: ann, costs: upfront, rate_limit: { ${HOURLY}, quota: leased }`, {
    onLeasedReport: (_, { path }) => paths.push(path),
  });
  for (const text of ['user=ann', REPORTED]) send(text, 2);
  expect(paths).toEqual(['user_ann']);
});

test.each([
  ['reported', true],
  ['upfront', false],
])('with costs: %s, overload control spares calls with a cost: %s', (costs, isSpared) => {
  const file = `domain: d\ndescriptors: [{ key: user, costs: ${costs}, rate_limit: { ${HOURLY} } }]`;
  const current = createWorld(parseTestDescriptors(file)).rules;
  expect(
    buildOverloadOptions(parseTestSettings({}), { current }, {} as never).hasReportedRules(),
  ).toBe(isSpared);
});
