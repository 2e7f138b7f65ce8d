import { describe, expect, it } from 'vitest';
import type { Clocks } from '../../../../src/quota/peers/clocks.ts';
import { ClockMonitor, ClockSkew } from '../../../../src/quota/peers/group/clock-skew.ts';
import type { GroupEvent } from '../../../../src/quota/peers/group/group-options.ts';

const WALL = 1_790_000_000_000;

class World implements Clocks {
  now = 1000;
  shiftMs = 0;
  readonly monotonic = (): number => this.now;
  readonly wall = (): number => WALL + this.now + this.shiftMs;
  readonly random = (): number => 0.5;
  readonly skew: ClockSkew;

  constructor(voters = 3) {
    this.skew = new ClockSkew(this, voters);
  }

  /** Simulates a round trip to a voter whose clock is `aheadMs` ahead. */
  sample(id: string, aheadMs: number, roundTripMs = 2): void {
    const sentAt = this.now;
    const remoteWall = WALL + sentAt + roundTripMs / 2 + aheadMs;
    this.now += roundTripMs;
    this.skew.observe(id, sentAt, remoteWall);
  }
}

describe('clock skew', () => {
  it('uses the shortest round trip among the last eight samples', () => {
    const world = new World();
    world.sample('b', 100, 2);
    world.sample('b', 700, 400);
    expect(world.skew.listPeerSkews()).toEqual([{ id: 'b', skewMs: 100, uncertaintyMs: 1 }]);
    for (let i = 0; i < 8; i++) world.sample('b', -20, 10);
    expect(world.skew.listPeerSkews()).toEqual([{ id: 'b', skewMs: -20, uncertaintyMs: 5 }]);
  });

  it('drops a voter after a minute without samples', () => {
    const world = new World();
    world.sample('b', 100);
    world.now += 60_001;
    expect(world.skew.listPeerSkews()).toEqual([]);
  });

  it('reflects a step of the local clock immediately', () => {
    const world = new World();
    world.sample('b', 0);
    world.shiftMs = 300;
    expect(world.skew.listPeerSkews()[0]?.skewMs).toBe(-300);
  });

  it.each([
    ['no other clock is known', 3, {}, 0],
    ['one other voter of three is skewed', 3, { b: 900, c: 0 }, 0],
    ['both other voters are ahead', 3, { b: 900, c: 901 }, 899],
    ['both other voters are behind', 3, { b: -700, c: -800 }, 699],
    ['only one other clock is known', 3, { b: 900 }, 0],
    ['one voter is ahead and one is behind', 3, { b: 900, c: -900 }, 0],
    ['three of five voters are ahead', 5, { b: 300, c: 400, d: 500, e: 0 }, 299],
    ['only two of five voters are ahead', 5, { b: 900, c: 900 }, 0],
    ['the only voter is ahead', 1, { a: 900 }, 899],
    ['there are no peers', 0, {}, 0],
  ])('of the local clock when %s', (_name, voters, peers, expected) => {
    const world = new World(voters);
    for (const [id, ahead] of Object.entries(peers)) world.sample(id, ahead);
    expect(world.skew.localSkewMs).toBe(expected);
  });

  it('ignores samples with a future send time or an invalid timestamp', () => {
    const world = new World();
    world.skew.observe('b', world.now + 1, WALL);
    world.skew.observe('b', world.now, Number.NaN);
    expect(world.skew.listPeerSkews()).toEqual([]);
  });
});

describe('the majority time', () => {
  it.each([
    ['is null until a majority of clocks is known', 3, {}, null],
    ['is the local time if the only other known clock is ahead', 3, { b: 3_600_000 }, 0],
    ['is the other voter’s time if that clock is behind', 3, { b: -7000 }, -7000],
    ['is the median of three clocks', 3, { b: -3_600_000, c: 20 }, 0],
    ['ignores two of five clocks that are ahead', 5, { b: 9000, c: 9000, d: 10, e: 0 }, 10],
    ['is the local time on a standalone replica', 0, {}, 0],
  ])('%s', (_name, voters, peers, expected) => {
    const world = new World(voters);
    for (const [id, ahead] of Object.entries(peers)) world.sample(id, ahead);
    const time = world.skew.majorityTime;
    expect(time === null ? null : time - world.wall()).toBe(expected);
  });
});

it("keeps an unreachable voter's offset, so that one wrong clock cannot move the majority time", () => {
  const world = new World();
  world.sample('c', 0);
  for (let index = 0; index < 120; index++) {
    world.sample('b', -3_600_000);
    world.now += 1000;
  }
  expect(world.skew.listPeerSkews().map(({ id }) => id)).toEqual(['b']);
  expect(world.skew.majorityTime).toBe(world.wall());
});

it('detects a pause of both local clocks at the next response', () => {
  const world = new World();
  let steps = 0;
  const skew = new ClockSkew(world, 3, () => (steps += 1));
  const sample = (aheadMs: number): void =>
    skew.observe('b', world.now, WALL + world.now + aheadMs);
  // Both clocks may be slewed by 8.3% between samples.
  for (let index = 0; index < 10; index++) {
    sample(index * 160);
    world.now += 1000;
  }
  expect(steps).toBe(0);
  sample(9 * 160 + 1000);
  expect(steps).toBe(1);
  expect(skew.listPeerSkews()).toHaveLength(1);
});

it('marks a clock as skewed at 50 ms and as recovered below 40 ms', () => {
  const world = new World(1);
  const events: GroupEvent[] = [];
  const monitor = new ClockMonitor(world.skew, (event) => events.push(event));
  world.sample('b', 0, 0);
  const states = [49, 50, 9000, 41, 39].map((shift) => {
    world.shiftMs = -shift;
    monitor.poll();
    return monitor.state;
  });
  expect(states).toEqual(['good', 'off', 'off', 'off', 'good']);
  const localEvents = events.filter((event) => event.kind === 'clock' && event.id === null);
  expect(localEvents).toHaveLength(2);
  expect(events).toContainEqual({ kind: 'clock', id: 'b', state: 'off', skewMs: 50 });
});
