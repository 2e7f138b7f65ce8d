import { describe, expect, test } from 'vitest';
import { HotKeySketch } from '../../../src/quota/prepaid/hot-key-sketch.ts';
import { deriveSeed, fc } from '../../support/seeded.ts';

/** Records the hits in the sketch and returns their exact counts. */
function recordBoth(sketch: HotKeySketch, hits: readonly (readonly [string, number])[]) {
  const exact = new Map<string, number>();
  for (const [key, count] of hits) {
    sketch.record(key, count);
    exact.set(key, (exact.get(key) ?? 0) + count);
  }
  return exact;
}

function expectBounds(
  sketch: HotKeySketch,
  exact: ReadonlyMap<string, number>,
  size: number,
): void {
  const bound = sketch.total / size;
  for (const [key, actual] of exact) {
    const found = sketch.find(key);
    if (found === null) {
      expect(actual).toBeLessThanOrEqual(bound);
      continue;
    }
    expect(found.count).toBeGreaterThanOrEqual(actual);
    expect(found.count - found.error).toBeLessThanOrEqual(actual);
    expect(found.error).toBeLessThanOrEqual(bound);
  }
}

/** Generates a Zipf stream: key k occurs about 1/(k+1) as often as key 0. */
function createSkewedStream(length: number, keys: number, seed: number): [string, number][] {
  const weights = Array.from({ length: keys }, (_, key) => 1 / (key + 1));
  const total = weights.reduce((a, b) => a + b, 0);
  let state = seed;
  return Array.from({ length }, () => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0;
    let left = (state / 2 ** 32) * total;
    const key = weights.findIndex((weight) => (left -= weight) < 0);
    return [`key${Math.max(0, key)}`, 1];
  });
}

describe('HotKeySketch', () => {
  test.each([0, -1, 1.5, Number.NaN])('rejects a size of %d', (size) => {
    expect(() => new HotKeySketch(size)).toThrow(RangeError);
  });

  test('is exact while every key has a counter', () => {
    const sketch = new HotKeySketch(4);
    recordBoth(sketch, [
      ['a', 5],
      ['b', 2],
      ['a', 1],
      ['c', 9],
    ]);
    expect(sketch.findHotKeys(3)).toEqual([
      { key: 'c', count: 9, error: 0 },
      { key: 'a', count: 6, error: 0 },
    ]);
    expect(sketch.find('z')).toBeNull();
    expect(sketch.total).toBe(17);
  });

  test('gives the smallest counter to a new key, which inherits its count as error', () => {
    const sketch = new HotKeySketch(2);
    recordBoth(sketch, [
      ['a', 5],
      ['b', 2],
      ['c', 1],
    ]);
    expect(sketch.find('b')).toBeNull();
    expect(sketch.find('c')).toEqual({ key: 'c', count: 3, error: 2 });
    // The guaranteed count of c is only 1.
    expect(sketch.findHotKeys(2)).toEqual([{ key: 'a', count: 5, error: 0 }]);
  });

  test.each([1, 2, 3].map(deriveSeed))(
    'finds the hot keys of a skewed stream (seed %i)',
    { tags: 'slow' },
    (seed) => {
      const size = 100;
      const sketch = new HotKeySketch(size);
      const exact = recordBoth(sketch, createSkewedStream(50_000, 2000, seed));
      expectBounds(sketch, exact, size);
      const hot = [...exact].filter(([, count]) => count > 50_000 / size);
      expect(hot.length).toBeGreaterThan(5);
      for (const [key] of hot) expect(sketch.find(key)).not.toBeNull();
      const surelyHot = sketch.findHotKeys(500);
      for (const { key } of surelyHot) expect(exact.get(key)).toBeGreaterThanOrEqual(500);
      expect(surelyHot.map(({ key }) => key).slice(0, 3)).toEqual(['key0', 'key1', 'key2']);
    },
  );

  test('keeps its error bounds for any stream', async () => {
    const hit = fc.tuple(fc.nat({ max: 30 }).map(String), fc.integer({ min: 1, max: 50 }));
    await fc.assert(
      fc.property(
        fc.integer({ min: 1, max: 12 }),
        fc.array(hit, { maxLength: 300 }),
        (size, hits) => {
          const sketch = new HotKeySketch(size);
          expectBounds(sketch, recordBoth(sketch, hits), size);
        },
      ),
      { numRuns: 500 },
    );
  });

  test('decays old counts so that a newly hot key takes the lead', () => {
    const sketch = new HotKeySketch(2);
    recordBoth(sketch, [
      ['old', 1000],
      ['b', 10],
    ]);
    for (let window = 0; window < 10; window += 1) {
      sketch.decay();
      sketch.record('new', 20);
    }
    expect(sketch.total).toBeLessThan(45);
    expect(sketch.findHotKeys(20).map(({ key }) => key)).toEqual(['new']);
    expect(sketch.find('old')?.count).toBeLessThan(1);
  });
});
