/** Proves that checks can fail even though no planted bug depends on them alone. */
import { describe, expect, test } from 'vitest';
import { Unit } from '../../../src/core/rules/unit.ts';
import type { Persist } from '../../../src/quota/raft/effect.ts';
import { SLEW_MAX } from '../scenario.ts';
import { DurableShadow } from './durable-shadow.ts';
import { IntervalOracle } from './interval-oracle.ts';
import { RateLevel } from './rate-level.ts';

const RATE = { kind: 'rate', limit: 10, unit: Unit.SECOND, burst: 5 } as const;
const COUNT = { kind: 'count', limit: 10, unit: Unit.MINUTE } as const;
const HELD = { rate: 10, burst: 5 };

describe('RateLevel', () => {
  function createReplay(admissions: readonly (readonly [at: number, hits: number])[]): () => void {
    return () => {
      const level = new RateLevel('r');
      level.allow(0, RATE, HELD);
      for (const [at, hits] of admissions) level.add(at, hits);
    };
  }

  test.each([
    ['an immediate burst', [[0, 5]]],
    [
      'the burst followed by the rate',
      [
        [0, 5],
        [500, 5],
        [1000, 5],
      ],
    ],
    ['one burst after a long idle period', [[60_000, 5]]],
  ] as [string, [number, number][]][])('accepts %s', (_name, admissions) => {
    expect(createReplay(admissions)).not.toThrow();
  });

  test.each([
    ['more than the burst', [[0, 7]]],
    [
      'more than the rate after the burst',
      [
        [0, 5],
        [1000, 13],
      ],
    ],
    ['capacity saved up while idle', [[60_000, 20]]],
  ] as [string, [number, number][]][])('rejects %s', (_name, admissions) => {
    expect(createReplay(admissions)).toThrow('Q2');
  });

  function createLoweredLevel(): RateLevel {
    const level = new RateLevel('r');
    level.allow(0, { ...RATE, burst: 20 }, HELD);
    level.add(0, 20);
    level.allow(1, RATE, HELD);
    return level;
  }

  test('applies a lowered burst to intervals that start afterward', () => {
    const level = createLoweredLevel();
    level.add(2000, 5);
    expect(() => level.add(2000, 2)).toThrow('Q2');
  });

  test('remembers a spent higher burst while the rate stays fully used', () => {
    const level = createLoweredLevel();
    // The rate that a fast clock earns.
    const everyMs = 1000 / (RATE.limit * (1 + SLEW_MAX));
    for (let at = everyMs; at <= 60_000; at += everyMs) level.add(at, 1);
    level.allow(60_000, { ...RATE, burst: 20 }, HELD);
    expect(() => level.add(60_000, 5)).toThrow('Q2');
  });
});

describe('IntervalOracle', () => {
  function createOracle(quota: typeof RATE | typeof COUNT): IntervalOracle {
    const oracle = new IntervalOracle();
    oracle.applied(0, { kind: 'set-quota', ts: 0, resource: 'r', quota }, { kind: 'done' });
    return oracle;
  }
  function grant(oracle: IntervalOracle, at: number, session: number, amount: number): void {
    const fields = { ts: 0, resource: 'r', session, generation: 0, amount, burst: 0 };
    oracle.applied(at, { kind: 'allocate', ...fields }, { kind: 'shared', generation: 1, amount });
  }

  test('detects consumption before a grant', () => {
    const oracle = createOracle(COUNT);
    oracle.consumed('r', { at: 5, session: 1, window: 0, hits: 1 });
    grant(oracle, 6, 1, 1);
    expect(() => oracle.verify()).toThrow('session 1 consumed 1 of r but was granted 0');
  });

  test('detects consumption after a session ends', () => {
    const oracle = createOracle(COUNT);
    grant(oracle, 1, 1, 5);
    oracle.applied(2, { kind: 'expire-session', ts: 0, session: 1 }, { kind: 'done' });
    oracle.consumed('r', { at: 3, session: 1, window: 0, hits: 1 });
    expect(() => oracle.verify()).toThrow('after it ended');
  });

  test('detects a window that exceeds its limit across sessions', () => {
    const oracle = createOracle(COUNT);
    for (const session of [1, 2]) {
      grant(oracle, session, session, 6);
      oracle.consumed('r', { at: 10 + session, session, window: 0, hits: 6 });
    }
    expect(() => oracle.verify()).toThrow('12 of 10 of r in window 0');
  });

  test('detects an interval that exceeds the rate', () => {
    const oracle = createOracle(RATE);
    grant(oracle, 0, 1, 10);
    // Each second is within the rate plus the burst, but 10 seconds together are not.
    for (let at = 1000; at <= 10_000; at += 1000) {
      oracle.consumed('r', { at, session: 1, window: -1, hits: 12 });
    }
    expect(() => oracle.verify()).toThrow('beyond its rate');
  });

  test('accepts consumption within the rate', () => {
    const oracle = createOracle(RATE);
    grant(oracle, 0, 1, 10);
    for (let at = 1000; at <= 10_000; at += 500) {
      oracle.consumed('r', { at, session: 1, window: -1, hits: 5 });
    }
    expect(() => oracle.verify()).not.toThrow();
  });
});

describe('DurableShadow', () => {
  const entry = (index: number, term: number) => ({ index, term, payload: null });
  const persist: Persist = {
    kind: 'persist',
    sequence: 1,
    term: 2,
    vote: 'a',
    snapshot: null,
    truncateFrom: null,
    entries: [entry(1, 1), entry(2, 2)],
  };
  const state = { term: 2, vote: 'a', snapshot: null, entries: persist.entries };

  test.each([
    ['no change', state, null],
    ['another vote', { ...state, vote: 'b' }, 'vote b instead of a'],
    ['a lower term', { ...state, term: 1 }, 'term 1 instead of 2'],
    ['a lost entry', { ...state, entries: [entry(1, 1)] }, 'log up to 1 instead of 2'],
    ['another entry', { ...state, entries: [entry(1, 1), entry(2, 1)] }, 'entry 2 of term 1'],
  ])('compares a restored state with %s', (_name, restored, difference) => {
    const shadow = new DurableShadow();
    shadow.write(persist);
    expect(shadow.findDifference(restored)).toBe(difference);
  });

  test('accepts the log instead of a snapshot only after corruption, and only if it is complete', () => {
    const snapshot = { meta: { index: 2, term: 2, size: 0, checksum: 0 }, bytes: new Uint8Array() };
    const shadow = DurableShadow.from({ ...state, snapshot, entries: [] });
    expect(shadow.findDifference(state, true)).toBeNull();
    expect(shadow.findDifference(state)).toBe('snapshot 0 instead of 2');
    for (const entries of [[entry(1, 1)], [entry(1, 1), entry(2, 1)]])
      expect(shadow.findDifference({ ...state, entries }, true)).toContain('snapshot');
  });

  test('accepts an interrupted write as either absent or complete', () => {
    const before = new DurableShadow();
    const [none, , complete] = before.afterCrash(persist);
    expect(none?.findDifference({ term: 0, vote: null, snapshot: null, entries: [] })).toBeNull();
    expect(complete?.findDifference(state)).toBeNull();
  });
});
