/** The two rules that keep traffic from a replica which knows less than the others, as pure steps. */
import { expect, test } from 'vitest';
import type { Membership } from '../../../src/core/siblings-route.ts';
import { advanceCutOff, isWitness, UNWITNESSED } from '../../../src/counters/siblings/cut-off.ts';
import {
  advanceMembership,
  type HeartbeatResult,
  mustAwaitFleet,
} from '../../../src/counters/siblings/joining.ts';

test.each<[HeartbeatResult[], boolean]>([
  [[], true],
  [['failed', 'failed'], true],
  [['succeeded'], true],
  [['succeeded', 'failed', 'succeeded'], true],
  [['failed', 'succeeded', 'succeeded'], false],
  [['succeeded', 'succeeded', 'failed'], false],
  [['unsupported', 'failed'], false],
])('after the heartbeats %j, a new replica waits for a ready one: %s', (results, mustWait) => {
  const membership = results.reduce<Membership>(advanceMembership, 'unlisted');
  expect(mustAwaitFleet(membership, true)).toBe(mustWait);
  expect(mustAwaitFleet(membership, false)).toBe(false);
});

/** Returns one character per round, 1 s apart: `x` while the process is cut off. */
function play(replicas: number, rounds: readonly number[]): string {
  let state = UNWITNESSED;
  return rounds
    .map((witnesses, second) => {
      state = advanceCutOff(state, { startedAt: 999.5 * second, replicas, witnesses });
      return state.kind === 'cut-off' ? 'x' : '.';
    })
    .join('');
}

test.each([
  [1, 0, '.....'],
  [2, 0, '.....'],
  [2, 1, '...xx'],
  [3, 1, '.....'],
  [3, 2, '...xx'],
  [4, 1, '.....'],
  [4, 2, '...xx'],
  [5, 2, '.....'],
  [5, 3, '...xx'],
])('in a fleet of %i, %i witnesses give %s', (replicas, witnesses, expected) => {
  expect(play(replicas, Array<number>(5).fill(witnesses))).toBe(expected);
});

test('a round with too few witnesses ends the state at once, and restarts the 3 s', () => {
  expect(play(3, [2, 2, 2, 1, 2, 2, 2, 2, 1, 2])).toBe('.......x..');
});

test.each([
  [false, 8000, true],
  [false, 7999, false],
  [false, null, false],
  [true, 9999, false],
])(
  'at 10 s, an overdue heartbeat (%s) and a write at %s ms make a witness: %s',
  (isHeartbeatOverdue, writtenAt, expected) => {
    expect(isWitness({ isHeartbeatOverdue, writtenAt }, 10_000)).toBe(expected);
  },
);
