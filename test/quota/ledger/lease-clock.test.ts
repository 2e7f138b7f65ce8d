import { describe, expect, test } from 'vitest';
import { LeaseClock } from '../../../src/quota/ledger/lease-clock.ts';
import { QUOTA_DEFAULTS } from '../../../src/quota/ledger/options.ts';

const OPTIONS = { ...QUOTA_DEFAULTS, drift: 0.01 };
const WALL = 1_700_000_000_000;
const moment = (ms: number) => ({ at: ms, wall: WALL + ms });

function createLeasedClock(grantedMs = 10_000): LeaseClock {
  const clock = new LeaseClock(OPTIONS);
  clock.extend(moment(1000), grantedMs);
  return clock;
}

describe('LeaseClock', () => {
  test('is invalid before the first lease', () => {
    expect(new LeaseClock(OPTIONS).isValid(0, WALL)).toBe(false);
  });

  test("measures the lease from the request's send time, minus clock drift", () => {
    const clock = createLeasedClock();
    expect(clock.until).toBe(10_900);
    expect(clock.isValid(10_899, WALL + 10_899)).toBe(true);
    expect(clock.isValid(10_900, WALL + 10_900)).toBe(false);
  });

  test('is not shortened by a response to an earlier request', () => {
    const clock = createLeasedClock();
    clock.extend(moment(500), 10_000);
    expect(clock.until).toBe(10_900);
    clock.extend(moment(3000), 10_000);
    expect(clock.until).toBe(12_900);
  });

  test('counts a pause of the monotonic clock as elapsed time', () => {
    const clock = createLeasedClock();
    expect(clock.isValid(10_500, WALL + 10_500 + 399)).toBe(true);
    expect(clock.isValid(10_500, WALL + 10_500 + 400)).toBe(false);
  });

  test('counts a suspend that follows a backward step of the wall clock', () => {
    const clock = createLeasedClock();
    expect(clock.isValid(5000, WALL + 5000 - 400)).toBe(true);
    expect(clock.isValid(10_500, WALL + 10_500 - 400 + 399)).toBe(true);
    expect(clock.isValid(10_500, WALL + 10_500 - 400 + 400)).toBe(false);
  });

  test('counts suspends that alternate with backward steps', () => {
    const clock = createLeasedClock();
    let offset = 0;
    for (const [at, step] of [
      [5000, 200],
      [6000, -400],
      [7000, 200],
      [8000, -300],
    ] as const) {
      offset += step;
      expect(clock.isValid(at, WALL + at + offset)).toBe(true);
    }
    expect(clock.isValid(10_499, WALL + 10_499 + offset)).toBe(true);
    expect(clock.isValid(10_500, WALL + 10_500 + offset)).toBe(false);
  });

  test('loses no lease time to clock rounding', { tags: 'slow' }, () => {
    const clock = createLeasedClock();
    for (let at = 1000; at < 10_890; at += 0.3) {
      expect(clock.isValid(at, Math.floor(WALL + at))).toBe(true);
    }
  });

  test.each([501, -501])(
    'ends the lease after a jump of %i ms, even if the jump is reversed',
    (jump) => {
      const clock = createLeasedClock();
      expect(clock.isValid(2000, WALL + 2000 + jump)).toBe(false);
      expect(clock.isValid(2001, WALL + 2001)).toBe(false);
      clock.extend({ at: 3000, wall: WALL + 3000 + jump }, 10_000);
      expect(clock.isValid(3001, WALL + 3001 + jump)).toBe(true);
    },
  );

  test.each([500, -500])('survives a correction of %i ms', (step) => {
    expect(createLeasedClock().isValid(2000, WALL + 2000 + step)).toBe(true);
  });

  test('is invalid after end()', () => {
    const clock = createLeasedClock();
    clock.end();
    expect(clock.isValid(1001, WALL + 1001)).toBe(false);
  });
});
