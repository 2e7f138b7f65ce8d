/** Hits must be replayed within the window in which they were allowed. */
import { expect, test } from 'vitest';
import { Unit } from '../../../src/core/rules/unit.ts';
import { group, sendGroups } from '../../contract/charges.ts';
import { createGuard } from './create-guard.ts';
import { FailingStore } from './failing-store.ts';

const HOUR_MS = 3_600_000;

test.each([
  ['has a deadline before the end of its window', 1000, undefined, [5000 + 980], 0],
  ['is dropped if its window is about to end', 20, undefined, [], 1],
  ['has an earlier deadline if calls may take longer', 1000, 100, [5000 + 800], 0],
])('a replay %s', async (_name, leftMs, callMsMax, deadlines, lost) => {
  let wall = 100 * HOUR_MS;
  const now = () => wall;
  const inner = new FailingStore(now);
  const guard = createGuard(inner, now, {
    monotonic: () => 5000,
    ...(callMsMax === undefined ? {} : { callMsMax }),
  });
  inner.setFailure({ code: 'unavailable', text: 'gone' });
  await sendGroups(guard, [group({ key: 'k', unit: Unit.HOUR, failureMode: 'local' })]);
  wall += HOUR_MS - leftMs;
  inner.setFailure(null);
  const seen: number[] = [];
  inner.charge = (groups, listener) => {
    seen.push(...groups.map(({ deadlineMs }) => deadlineMs));
    inner.memory.charge(groups, listener);
  };
  guard.replay.schedule();
  await expect.poll(() => guard.replay.replayedHits + guard.replay.lostHits).toBe(1);
  expect([seen, guard.replay.lostHits]).toEqual([deadlines, lost]);
});

test('counts an entry as pending until its replay completes', async () => {
  const now = () => 100 * HOUR_MS;
  const inner = new FailingStore(now);
  const guard = createGuard(inner, now, { monotonic: () => 5000 });
  inner.setFailure({ code: 'unavailable', text: 'gone' });
  await sendGroups(guard, [group({ key: 'k', unit: Unit.HOUR, failureMode: 'local' })]);
  inner.setFailure(null);
  const pendingDuringReplay: number[] = [];
  inner.charge = (groups, listener) => {
    pendingDuringReplay.push(guard.replay.entries);
    inner.memory.charge(groups, listener);
  };
  guard.replay.schedule();
  await expect.poll(() => guard.replay.replayedHits).toBe(1);
  expect([pendingDuringReplay, guard.replay.entries]).toEqual([[1], 0]);
});
