/** Slots that are released during an outage are released in the store when it recovers. */
import { expect, test } from 'vitest';
import { createConcurrencyWindow } from '../../../src/core/rules/window.ts';
import { FAILURE_MODES } from '../../../src/core/verdict/failure-mode.ts';
import { isOver } from '../../../src/core/verdict/reading.ts';
import { group, sendCharge, sendGroups, settleCharge } from '../../contract/charges.ts';
import { createGuard } from './create-guard.ts';
import { FailingStore } from './failing-store.ts';

test.each(FAILURE_MODES)('replays slot releases in failure mode %s', async (failureMode) => {
  let clock = 7_200_000;
  const now = (): number => clock;
  const inner = new FailingStore(now);
  const guard = createGuard(inner, now, { monotonic: now });
  const fields = { key: 'k', window: createConcurrencyWindow(60_000, 9), limit: 9, failureMode };
  const takeSlot = async () => (await settleCharge(guard, fields)).slot ?? 0;
  const slots = [await takeSlot(), await takeSlot()];
  clock += 30_000;
  slots.push(await takeSlot());
  inner.failure = { code: 'unavailable', text: 'gone' };
  for (const slot of slots) await sendGroups(guard, [group({ ...fields, isRefund: true, slot })]);
  expect(guard.replay.entries).toBe(2);
  clock += 40_000;
  inner.failure = null;
  expect(await sendCharge(guard, fields)).toBe('1>2');
  await expect.poll(() => guard.replay.entries).toBe(0);
  expect(await sendCharge(guard, { ...fields, hits: 0 })).toBe('1>1');
  expect([guard.replay.replayedHits, guard.replay.lostHits]).toEqual([1, 2]);
});

test('grants one slot for each release that a full store has rejected', async () => {
  const now = (): number => 7_200_000;
  const inner = new FailingStore(now);
  const guard = createGuard(inner, now, { monotonic: now });
  const window = createConcurrencyWindow(60_000, 3);
  const fields = { key: 'k', window, limit: 3, failureMode: 'local' } as const;
  const trySlot = async (): Promise<number> => {
    const taken = await settleCharge(guard, fields);
    return isOver(taken) ? 0 : (taken.slot ?? 0);
  };
  const slots = [await trySlot(), await trySlot(), await trySlot()];
  inner.failure = { code: 'refused', text: 'full' };
  inner.failsFor = ({ charges }) => charges.some(({ isRefund }) => isRefund);
  const release = (slot = 0) => sendCharge(guard, { ...fields, isRefund: true, slot });
  const countAllowed = async (): Promise<number> => {
    let count = 0;
    for (let sent = 0; sent < 5; sent += 1) if ((await trySlot()) !== 0) count += 1;
    return count;
  };
  expect(await countAllowed()).toBe(0);
  await release(slots[0]);
  expect(await countAllowed()).toBe(1);
  await release(slots[1]);
  await release(slots[2]);
  expect(await countAllowed()).toBe(2);
});
