/**
 * Guards against regressions in startup CPU and idle memory. Machine-dependent values are relative to a baseline
 * process. The measurements need an idle machine, so they have their own command: `npm run test:footprint`.
 */
import { beforeAll, expect, test } from 'vitest';
import { build } from '../../scripts/build.mjs';
import { measureFootprint, type ServerName } from '../bench/footprint.ts';
import { measureStartCost } from '../bench/start-cost.ts';
import { expectTiming } from '../support/timing.ts';

/**
 * The maximum of several runs on a busy machine. `ownMemory` is a multiple of the bare server's. Lower these values
 * after an improvement.
 */
const RECORDED = {
  'Weir, memory': { ownMemory: 4, wakeUps: 47 },
  'Weir, Redis': { ownMemory: 4.5, wakeUps: 47 },
} as const;
const TOLERANCE = 1.1;
/** Below TOLERANCE, because an idle process still grows slightly while its wake-ups are counted. */
const SETTLED = 1.07;
/** In baseline iterations. It varies by 6% while other tests run. */
const START_COST = 30;

beforeAll(() => build());

test('a start takes no more CPU than recorded', async () => {
  const cost = await measureStartCost();
  expectTiming(() => expect(cost).toBeLessThan(START_COST * TOLERANCE));
});

test('memory and wake-ups are not worse than recorded', async () => {
  const isSettled = (ownBytes: (name: ServerName) => number): boolean =>
    Object.entries(RECORDED).every(
      ([name, { ownMemory }]) =>
        ownBytes(name as ServerName) / ownBytes('bare Node server') < ownMemory * SETTLED,
    );
  const footprints = await measureFootprint({
    rounds: 8,
    settleMs: 15_000,
    isSettled,
    restMs: 5000,
  });
  const bare = footprints['bare Node server'];
  for (const [name, recorded] of Object.entries(RECORDED)) {
    const measured = footprints[name as ServerName];
    const { ownMemory, wakeUps } = recorded;
    expect
      .soft(measured.lowestOwnBytes / bare.lowestOwnBytes, name)
      .toBeLessThan(ownMemory * TOLERANCE);
    expectTiming(() => expect(measured.wakeUps, name).toBeLessThan(wakeUps * TOLERANCE));
  }
}, 300_000);
