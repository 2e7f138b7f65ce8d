import { describe, expect, it } from 'vitest';
import { HybridClock, OFFSET_MS_MAX } from '../../../src/core/hlc/hybrid-clock.ts';
import {
  COUNTER_MAX,
  compareTimes,
  formatHybridTime,
  type HybridTime,
  isValidTime,
  NO_TIME,
  parseHybridTime,
  WALL_MS_MAX,
} from '../../../src/core/hlc/hybrid-time.ts';
import { fc } from '../../support/seeded.ts';

const NOW = 1_795_000_000_000;
const LAST: HybridTime = { wallMs: WALL_MS_MAX, counter: COUNTER_MAX };
const anyTime = fc.record({
  wallMs: fc.integer({ min: 0, max: WALL_MS_MAX }),
  counter: fc.integer({ min: 0, max: COUNTER_MAX }),
});

function tickRepeatedly(clock: HybridClock, times: number, wall: number): HybridTime {
  for (let i = 1; i < times; i++) clock.tick(wall);
  return clock.tick(wall);
}

describe('timestamp format', () => {
  it.each([
    [NO_TIME, '000000000000.0000'],
    [{ wallMs: 1, counter: 2 }, '000000000001.0002'],
    [{ wallMs: NOW, counter: 255 }, '01a1ee565e00.00ff'],
    [LAST, 'ffffffffffff.ffff'],
  ])('%o is %s', (time, text) => {
    expect(formatHybridTime(time)).toBe(text);
    expect(parseHybridTime(text)).toEqual(time);
  });

  it('sorts chronologically and parses back to the same timestamp', async () => {
    await fc.assert(
      fc.property(anyTime, anyTime, (a, b) => {
        const [textA, textB] = [formatHybridTime(a), formatHybridTime(b)];
        expect(Math.sign(compareTimes(a, b))).toBe(textA < textB ? -1 : textA > textB ? 1 : 0);
        expect(parseHybridTime(textA)).toEqual(a);
      }),
    );
  });

  it.each([
    '',
    '01a1ee565e00',
    '01a1ee565e00.00f',
    '01a1ee565e00.00FF',
    ' 01a1ee565e00.00ff',
    '01a1ee565e00.00ff\n',
    '01a1ee565e0g.00ff',
    '1e10',
  ])('rejects %j', (text) => {
    expect(parseHybridTime(text)).toBeNull();
  });

  it.each([
    [{ wallMs: -1, counter: 0 }],
    [{ wallMs: 0.5, counter: 0 }],
    [{ wallMs: WALL_MS_MAX + 1, counter: 0 }],
    [{ wallMs: Number.NaN, counter: 0 }],
    [{ wallMs: 0, counter: COUNTER_MAX + 1 }],
    [{ wallMs: 0, counter: -1 }],
  ])('rejects the invalid timestamp %o', (time) => {
    expect(isValidTime(time)).toBe(false);
  });
});

describe('tick', () => {
  it.each([
    ['starts at the wall clock', [NOW], { wallMs: NOW, counter: 0 }],
    ['counts within a millisecond', [NOW, NOW, NOW], { wallMs: NOW, counter: 2 }],
    [
      'resets the counter in the next millisecond',
      [NOW, NOW, NOW + 1],
      { wallMs: NOW + 1, counter: 0 },
    ],
    ['waits for a wall clock that went back', [NOW, NOW - 3_600_000], { wallMs: NOW, counter: 1 }],
    ['drops fractions of a millisecond', [NOW + 0.9], { wallMs: NOW, counter: 0 }],
    ['ignores a wall clock of NaN', [NOW, Number.NaN], { wallMs: NOW, counter: 1 }],
    [
      'ignores a wall clock above the maximum',
      [NOW, Infinity, 2 ** 60],
      { wallMs: NOW, counter: 2 },
    ],
    ['advances with a negative wall clock', [-5], { wallMs: 0, counter: 1 }],
  ])('%s', (_name, walls, expected) => {
    const clock = new HybridClock();
    for (const wall of walls) clock.tick(wall);
    expect(clock.latest).toEqual(expected);
  });

  it('carries a full counter into the next millisecond', () => {
    const clock = new HybridClock();
    expect(tickRepeatedly(clock, COUNTER_MAX + 1, NOW)).toEqual({
      wallMs: NOW,
      counter: COUNTER_MAX,
    });
    expect(clock.tick(NOW)).toEqual({ wallMs: NOW + 1, counter: 0 });
    expect(clock.tick(NOW + 1)).toEqual({ wallMs: NOW + 1, counter: 1 });
  });

  it('stops at the maximum timestamp instead of wrapping around', () => {
    const clock = new HybridClock();
    clock.tick(WALL_MS_MAX);
    expect(tickRepeatedly(clock, COUNTER_MAX + 5, WALL_MS_MAX)).toEqual(LAST);
  });
});

describe('a remote timestamp', () => {
  it.each([
    ['is ahead of this wall clock', { wallMs: NOW + 100, counter: 7 }, NOW + 100, 8],
    ['is behind this wall clock', { wallMs: NOW - 100, counter: 7 }, NOW, 0],
    ['is in the same millisecond', { wallMs: NOW, counter: 7 }, NOW, 8],
    ['is ahead by the maximum offset', { wallMs: NOW + OFFSET_MS_MAX, counter: 7 }, NOW + 500, 8],
    ['has a full counter', { wallMs: NOW + 1, counter: COUNTER_MAX }, NOW + 2, 0],
  ])('is accepted if it %s', (_name, remote, wallMs, counter) => {
    const clock = new HybridClock();
    const time = { wallMs, counter };
    expect(clock.receive(remote, NOW)).toEqual({ kind: 'accepted', time });
    expect(clock.latest).toEqual(time);
  });

  it.each([
    ['a millisecond too far ahead', { wallMs: NOW + OFFSET_MS_MAX + 1, counter: 0 }, 501],
    [
      'at the maximum offset with a full counter',
      { wallMs: NOW + OFFSET_MS_MAX, counter: COUNTER_MAX },
      501,
    ],
    ['an hour ahead', { wallMs: NOW + 3_600_000, counter: 0 }, 3_600_000],
  ])('is rejected if it is %s', (_name, remote, byMs) => {
    const clock = new HybridClock();
    const before = clock.tick(NOW);
    expect(clock.receive(remote, NOW)).toEqual({ kind: 'ahead', byMs });
    expect(clock.latest).toEqual(before);
  });

  it('is rejected if it is malformed', () => {
    const clock = new HybridClock();
    expect(clock.receive({ wallMs: -1, counter: 0 }, NOW)).toEqual({ kind: 'malformed' });
    expect(clock.latest).toEqual(NO_TIME);
  });

  it('is accepted if this clock has passed it, even after the wall clock stepped back', () => {
    const clock = new HybridClock();
    const { wallMs, counter } = clock.tick(NOW);
    const received = clock.receive({ wallMs, counter }, NOW - 3_600_000);
    expect(received).toEqual({ kind: 'accepted', time: { wallMs, counter: counter + 1 } });
  });

  it('cannot push this clock ahead indefinitely with full counters', () => {
    const clock = new HybridClock();
    let rejected = 0;
    for (let ms = 0; ms < 2 * OFFSET_MS_MAX; ms++) {
      const remote = { wallMs: clock.latest.wallMs, counter: COUNTER_MAX };
      if (clock.receive(remote, NOW).kind === 'ahead') rejected += 1;
      clock.tick(NOW);
    }
    expect(rejected).toBeGreaterThan(OFFSET_MS_MAX / 2);
    expect(clock.latest.wallMs).toBeLessThanOrEqual(NOW + OFFSET_MS_MAX);
  });
});

/** A step on one replica: a local event or a message from another replica. */
const anyStep = fc.record({
  at: fc.nat(2),
  from: fc.nat(2),
  isMessage: fc.boolean(),
  /** How far the replica's wall clock moves first, possibly backward. */
  wallStep: fc.integer({ min: -2000, max: 400 }),
});

describe('clocks of several replicas', () => {
  it('timestamps increase and respect causality', async () => {
    await fc.assert(
      fc.property(fc.array(anyStep, { maxLength: 200 }), (steps) => {
        const replicas = [0, 1, 2].map((shift) => ({
          clock: new HybridClock(),
          wall: NOW + 150 * shift,
          last: NO_TIME,
        }));
        for (const { at, from, isMessage, wallStep } of steps) {
          const [to, sender] = [replicas[at], replicas[from]];
          if (to === undefined || sender === undefined) continue;
          to.wall += wallStep;
          // A message's timestamp is later than all earlier events of its sender.
          const sent = isMessage ? sender.clock.tick(sender.wall) : null;
          if (sent !== null) {
            expect(compareTimes(sender.last, sent)).toBeLessThan(0);
            sender.last = sent;
          }
          const isAccepted = sent !== null && to.clock.receive(sent, to.wall).kind === 'accepted';
          const time = to.clock.tick(to.wall);
          expect(compareTimes(to.last, time)).toBeLessThan(0);
          if (isAccepted && sent !== null) expect(compareTimes(sent, time)).toBeLessThan(0);
          to.last = time;
        }
      }),
    );
  });

  it('no timestamp exceeds the highest wall clock reading by more than the maximum offset', async () => {
    await fc.assert(
      fc.property(fc.array(anyStep, { maxLength: 200 }), (steps) => {
        const clocks = [new HybridClock(), new HybridClock(), new HybridClock()];
        const walls = [NOW, NOW + 300, NOW - 5000];
        const highest = [...walls];
        for (const { at, from, isMessage, wallStep } of steps) {
          const wall = (walls[at] ?? NOW) + wallStep;
          walls[at] = wall;
          highest[at] = Math.max(highest[at] ?? wall, wall);
          if (isMessage) clocks[at]?.receive(clocks[from]?.tick(walls[from] ?? 0) ?? NO_TIME, wall);
          const time = clocks[at]?.tick(wall) ?? NO_TIME;
          expect(time.wallMs - (highest[at] ?? 0)).toBeLessThanOrEqual(OFFSET_MS_MAX);
        }
      }),
    );
  });

  it('a message preserves causality for any skew up to the maximum offset', async () => {
    await fc.assert(
      fc.property(fc.integer({ min: -500, max: OFFSET_MS_MAX }), fc.nat(50), (skew, n) => {
        const [sender, receiver] = [new HybridClock(), new HybridClock()];
        const cause = tickRepeatedly(sender, n + 1, NOW + skew);
        expect(receiver.receive(cause, NOW).kind).toBe('accepted');
        expect(compareTimes(cause, receiver.tick(NOW))).toBeLessThan(0);
      }),
    );
  });
});
