/** Kills, freezes and flushes Redis under load. Every group must complete exactly once and in time. */
import { expect, test } from 'vitest';
import type { ChargeGroup, CounterStore } from '../../../src/limiter/counter-store.ts';
import { group, readings, sendCharge, sendGroups } from '../../contract/charges.ts';
import { until } from '../../support/child.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { expectFasterThan } from '../../support/timing.ts';
import { startFixture, startManualClockFixture, waitForCalls, waitForHealth } from './fixture.ts';

const TIMEOUT_MS = 100;
/** For tests that expect no timeouts, because a busy machine can stall for over 100 ms. */
const LONG_TIMEOUT_MS = 5000;
/** How late a timer may fire on a busy machine. */
const MARGIN_MS = 400;

interface Outcome {
  readonly code: string;
  readonly ms: number;
}

/** Charges `perTurn` groups per timer tick until `isStopped`, then waits for all of them. */
async function runLoad(store: CounterStore, perTurn: number, isStopped: () => boolean) {
  const outcomes: Outcome[] = [];
  let sent = 0;
  while (!isStopped()) {
    for (let i = 0; i < perTurn; i += 1) {
      const start = performance.now();
      sent += 1;
      let settled = 0;
      store.charge([group({ key: `load${sent % 50}` })], {
        onComplete: (groups) => {
          settled += 1;
          const code = settled > 1 ? 'settled twice' : (groups[0]?.failure?.code ?? 'ok');
          outcomes.push({ code, ms: performance.now() - start });
        },
      });
    }
    await new Promise((resolve) => setTimeout(resolve, 1));
  }
  await expect.poll(() => outcomes.length).toBe(sent);
  return outcomes;
}

function listCodes(outcomes: readonly Outcome[]): string[] {
  return [...new Set(outcomes.map(({ code }) => code))].sort();
}

const findSlowestMs = (outcomes: readonly Outcome[]) => Math.max(...outcomes.map(({ ms }) => ms));

test('fails groups immediately when Redis is killed, and resumes after a restart', {
  tags: 'slow',
}, async () => {
  await using fixture = await startFixture({ timeoutMs: LONG_TIMEOUT_MS });
  let isStopped = false;
  const loading = runLoad(fixture.store, 5, () => isStopped);
  await expect.poll(() => fixture.store.charges).toBeGreaterThan(100);
  const lost = waitForHealth(fixture.store, false);
  await fixture.server.kill();
  await lost;
  expect(await sendCharge(fixture.store, { key: 'k' })).toBe('unavailable');
  const recovered = waitForHealth(fixture.store, true);
  await using restarted = await startRedis({ port: fixture.server.port });
  await recovered;
  isStopped = true;
  const outcomes = await loading;
  expect(listCodes(outcomes)).toEqual(['ok', 'unavailable']);
  expectFasterThan(findSlowestMs(outcomes), TIMEOUT_MS + MARGIN_MS);
  expect(await sendCharge(fixture.store, { key: 'k' })).toBe('0>1');
  expect(fixture.store.reconnects).toBe(1);
  expect(restarted.port).toBe(fixture.server.port);
  expect(fixture.events.map(({ kind }) => kind)).toContain('lost');
});

test('times out and reconnects when Redis hangs, then resumes', { tags: 'slow' }, async () => {
  await using fixture = await startFixture({ timeoutMs: TIMEOUT_MS, silenceMaxMs: 600 });
  let isStopped = false;
  const loading = runLoad(fixture.store, 5, () => isStopped);
  await expect.poll(() => fixture.store.charges).toBeGreaterThan(100);
  const lost = waitForHealth(fixture.store, false);
  fixture.server.freeze();
  await lost;
  expect(fixture.store.timeouts).toBeGreaterThan(0);
  const recovered = waitForHealth(fixture.store, true);
  fixture.server.thaw();
  await recovered;
  isStopped = true;
  const outcomes = await loading;
  expect(listCodes(outcomes)).toEqual(['ok', 'timeout', 'unavailable']);
  expectFasterThan(findSlowestMs(outcomes), TIMEOUT_MS + MARGIN_MS);
  // A stall can exceed the short timeout, so each attempt uses a new key.
  let attempts = 0;
  const chargeNewKey = () => sendCharge(fixture.store, { key: `after${(attempts += 1)}` });
  expect(await until(chargeNewKey, (reading) => reading.includes('>'))).toBe('0>1');
});

test('applies only the call that was in flight when Redis hung', async () => {
  await using fixture = await startManualClockFixture({
    timeoutMs: TIMEOUT_MS,
    silenceMaxMs: 60_000,
  });
  fixture.server.freeze();
  const first = sendGroups(fixture.store, [group({ key: 'k', hits: 1 }, { key: 'k', hits: 2 })]);
  await waitForCalls(fixture.store, 1);
  const queued = sendGroups(fixture.store, [group({ key: 'k', hits: 100 })]);
  // The long round trip also makes the Redis clock uncertain, so Redis never considers the last call late.
  fixture.clock.now = 30_000;
  expect(readings(await first)).toEqual([['timeout']]);
  expect(readings(await queued)).toEqual([['timeout']]);
  expect(fixture.store.groupsQueued).toBe(0);
  fixture.server.thaw();
  await expect.poll(() => fixture.redis.get('k')).toBe('3');
  expect(await sendCharge(fixture.store, { key: 'k' })).toBe('3>4');
  expect(fixture.store.calls).toBe(2);
});

test('distributes a late reply only to the callers that are still waiting', async () => {
  await using fixture = await startManualClockFixture({ timeoutMs: 50, silenceMaxMs: 60_000 });
  fixture.server.freeze();
  const early = [
    group({ key: 'k', hits: 5 }, { key: 'r', hits: 1, isRefund: true }),
    group({ key: 'k', hits: 7 }),
  ] as ChargeGroup[];
  const earlyDone = sendGroups(fixture.store, early);
  fixture.clock.now = 40;
  const lateDone = sendGroups(fixture.store, [group({ key: 'k', hits: 1 }, { key: 'r', hits: 0 })]);
  fixture.clock.now = 60;
  expect(readings(await earlyDone)).toEqual([['timeout'], ['timeout']]);
  fixture.server.thaw();
  expect(readings(await lateDone)).toEqual([['12>13', '0>0']]);
  // The caller may have reused its groups, so the late reply must not be written into them.
  expect(early[0]?.charges[0]?.after).toBeNaN();
  expect(fixture.store.calls).toBe(1);
});

test('loses no hits when scripts are flushed under load', { tags: 'slow' }, async () => {
  await using fixture = await startFixture();
  let isStopped = false;
  const loading = runLoad(fixture.store, 5, () => isStopped);
  for (let round = 0; round < 50; round += 1) {
    const calls = fixture.store.calls;
    await fixture.redis.script('FLUSH');
    await waitForCalls(fixture.store, calls + 1);
  }
  isStopped = true;
  const outcomes = await loading;
  expect(listCodes(outcomes)).toEqual(['ok']);
  const keys = await fixture.redis.keys('load*');
  const counts = await fixture.redis.mget(keys);
  expect(counts.reduce((sum, count) => sum + Number(count), 0)).toBe(outcomes.length);
});
