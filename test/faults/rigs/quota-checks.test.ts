/** Tests the assertions of the quota group tests on synthetic histories. */
import { describe, expect, test } from 'vitest';
import { fc } from '../../support/seeded.ts';
import { type CallSpan, computeMaxExcess, countPerSecond } from '../quota/admitted.ts';
import { findDivergences, findLeadersByTerm } from '../quota/group-log.ts';
import { Traffic } from '../quota/traffic.ts';

const createSpan = (sentMs: number, answeredMs = sentMs): CallSpan => ({ sentMs, answeredMs });

describe('the maximum excess over a rate', () => {
  test.each([
    ['is 0 without decisions', [], 1, 0],
    [
      'is 1 for decisions at exactly the rate',
      [createSpan(0), createSpan(10), createSpan(20)],
      0.1,
      1,
    ],
    [
      'is a burst minus what the rate allows',
      [createSpan(5), createSpan(5), createSpan(6), createSpan(7)],
      0.5,
      3,
    ],
    ['ignores slow calls', [createSpan(0, 90), createSpan(1, 91), createSpan(2, 92)], 0.1, 0],
    [
      'comes from the worst interval',
      [createSpan(0), createSpan(100), createSpan(101), createSpan(102), createSpan(300)],
      0.01,
      2.98,
    ],
  ])('%s', (_name, decisions, perMs, excess) => {
    expect(computeMaxExcess(decisions, perMs)).toBeCloseTo(excess, 9);
  });

  test('matches a brute-force search', () => {
    const decision = fc
      .tuple(fc.integer({ min: 0, max: 50 }), fc.integer({ min: 0, max: 9 }))
      .map(([sentMs, tookMs]) => createSpan(sentMs, sentMs + tookMs));
    fc.assert(
      fc.property(
        fc.array(decision, { maxLength: 40 }),
        fc.integer({ min: 1, max: 40 }).map((tenths) => tenths / 10),
        (decisions, perMs) => {
          expect(computeMaxExcess(decisions, perMs)).toBeCloseTo(
            computeByBruteForce(decisions, perMs),
            6,
          );
        },
      ),
    );
  });
});

function computeByBruteForce(decisions: readonly CallSpan[], perMs: number): number {
  let greatest = 0;
  for (const { sentMs: fromMs } of decisions) {
    for (const { answeredMs: toMs } of decisions) {
      if (toMs < fromMs) continue;
      const within = decisions.filter((call) => call.sentMs >= fromMs && call.answeredMs <= toMs);
      greatest = Math.max(greatest, within.length - perMs * (toMs - fromMs));
    }
  }
  return greatest;
}

test('counts decisions in full seconds only', () => {
  const decisions = [
    createSpan(900),
    createSpan(1000),
    createSpan(1999),
    createSpan(2000),
    createSpan(3999),
    createSpan(4000),
  ];
  expect(countPerSecond(decisions, 1000, 4500)).toEqual([2, 1, 1]);
});

test("reads each term's leaders from the logs", () => {
  const line = (fields: object): string =>
    JSON.stringify({ '@message': 'quota voter changed', level: 'info', ...fields });
  const logs = new Map(
    [
      ['a', [line({ role: 'leader', term: 1 }), 'not JSON', line({ role: 'leader', term: 3 })]],
      ['b', [line({ role: 'follower', term: 1 }), line({ role: 'leader', term: 3 })]],
    ].map(([id, lines]) => [id as string, (lines as string[]).join('\n')]),
  );
  expect(findLeadersByTerm(logs)).toEqual(
    new Map([
      [1, new Set(['a'])],
      [3, new Set(['a', 'b'])],
    ]),
  );
  expect(findDivergences(logs)).toEqual([]);
});

test('interleaves calls in proportion to demand', () => {
  const rule = (key: string, wanted: number) => ({ key, unit: 'second', limit: 1, wanted });
  const traffic = new Traffic([rule('hot', 1500), rule('ample', 500)]);
  const keys = Array.from({ length: 8 }, (_, call) => traffic.getRule(call).key);
  expect(keys.filter((key) => key === 'ample')).toHaveLength(2);
  expect(keys.slice(0, 4)).toEqual(keys.slice(4));
  expect(traffic.requests).toHaveLength(4);
  expect(traffic.ratePerSecond).toBe(2000);
});
