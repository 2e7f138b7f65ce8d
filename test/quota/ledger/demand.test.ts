import { describe, expect, test } from 'vitest';
import { Demand, RateDemand } from '../../../src/quota/ledger/demand.ts';

describe('Demand', () => {
  test.each([1, 7, 50, 500])('matches a steady rate with hits every %i ms', (gap) => {
    const demand = new Demand(1000, 0);
    let now = 0;
    for (; now < 20_000; now += gap) demand.record(3, now);
    const actual = 3000 / gap;
    expect(demand.computeRate(now) / actual).toBeGreaterThan(0.7);
    expect(demand.computeRate(now) / actual).toBeLessThan(1.3);
  });

  test('estimates the rate shortly after creation', () => {
    const demand = new Demand(1000, 0);
    demand.record(1, 0);
    expect(demand.computeRate(0)).toBeCloseTo(4.5, 1);
    for (let now = 20; now <= 300; now += 20) demand.record(1, now);
    expect(demand.computeRate(300)).toBeGreaterThan(45);
    expect(demand.computeRate(300)).toBeLessThan(60);
  });

  test('weighs the hits of a new counter by their age, and ignores a clock that moves back', () => {
    const demand = new Demand(1000, 5000);
    demand.record(10, 5000);
    demand.record(10, 6000);
    const expected = (10 + 10) / (1 - Math.exp(-1));
    expect(demand.computeRate(6000)).toBeCloseTo(expected);
    demand.computeRate(5500);
    expect([demand.computeRate(6000), demand.lastHitAt]).toEqual([expect.closeTo(expected), 6000]);
  });

  test('decays to 1/e after one time constant, and eventually to 0', () => {
    const demand = new Demand(1000, 0);
    demand.record(100, 10_000);
    const first = demand.computeRate(10_000);
    expect(first).toBeCloseTo(100, 1);
    expect(demand.computeRate(11_000)).toBeCloseTo(100 / Math.E, 1);
    expect(demand.computeRate(60_000)).toBe(0);
  });
});

describe('RateDemand', () => {
  function pace(demand: RateDemand, perSecond: number, fromMs: number, toMs: number): void {
    for (let now = fromMs; now < toMs; now += 1000 / perSecond) demand.record(1, now);
  }

  test.each([
    [0, 4],
    [100, 4],
    [600, 1 / 0.6],
    [3000, 1 / 3],
    [4000, 0],
  ])('reads one hit after %i ms as %d/s', (ms, perSecond) => {
    const demand = new RateDemand(7000);
    demand.record(1, 7000);
    expect(demand.computeRate(7000 + ms)).toBeCloseTo(perSecond);
  });

  test('covers at most the last 4 s', () => {
    const demand = new RateDemand(0);
    for (let bin = 0; bin < 40; bin++) demand.record(10, bin * 250);
    expect(demand.computeRate(9750)).toBeCloseTo(160 / 3.75);
  });

  test('caches an estimate for 20 ms, unless it is 0', () => {
    const demand = new RateDemand(1000);
    const rates = [1000, 1001, 1020, 1021].map((now) => {
      const rate = demand.computeRate(now);
      demand.record(1, now);
      return rate;
    });
    expect([rates, demand.lastHitAt]).toEqual([[0, 4, 4, 12], 1021]);
  });

  test.each([
    ['a change within the noise', 48, (12 * 40 + 4 * 48) / 3.95],
    ['a larger change', 60, (4 * 60) / 0.95],
  ])('averages over the right period after %s', (_, recent, perSecond) => {
    const demand = new RateDemand(0);
    for (let bin = 0; bin < 16; bin++) demand.record(bin < 12 ? 40 : recent, bin * 250);
    expect(demand.computeRate(3950)).toBeCloseTo(perSecond);
  });

  test.each([
    [180, 12],
    [12, 180],
    [400, 300],
  ])('follows a change from %i/s to %i/s within 1.5 s', (before, after) => {
    const demand = new RateDemand(0);
    pace(demand, before, 0, 10_000);
    expect(demand.computeRate(10_000) / before).toBeCloseTo(1, 1);
    pace(demand, after, 10_000, 11_500);
    expect(demand.computeRate(11_500) / after).toBeCloseTo(1, 1);
    expect(demand.computeRate(20_000)).toBe(0);
  });
});
