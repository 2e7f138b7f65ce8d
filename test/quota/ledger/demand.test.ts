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
