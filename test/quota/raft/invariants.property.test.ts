/** Checks Raft's invariants under random event orders. The simulation's planted bugs show that they can fail. */
import { describe, expect, test } from 'vitest';
import { testRounds } from '../../support/runner/rounds.ts';
import { fc } from '../../support/seeded.ts';
import { runAndHeal, runWithInvariants } from './support/random-run.ts';

const EVENTS_MAX = 400;

const event = fc.noBias(fc.integer({ min: 0, max: 0xffffffff }));
const events = fc.array(event, { minLength: 1, maxLength: EVENTS_MAX, size: 'max' });

describe('with message loss, delay, duplication and crashes', () => {
  test.each([1, 3, 5] as const)('a cluster of %i keeps every invariant', async (voters) => {
    let committed = 0;
    await fc.assert(
      fc.property(events, (sequence) => {
        committed += runWithInvariants({ voters, events: sequence }).committedCount;
      }),
      { numRuns: 400 },
    );
    expect(committed).toBeGreaterThan(400);
  });

  test('a voter restarts after writing a snapshot, but not the term that came with it', () => {
    const sequence = [
      1112249576, 2231836616, 2541532416, 498234528, 1338694912, 3113744288, 0, 0, 0, 165392544, 0,
      2411985652, 2234442912, 3529100268, 1130154676, 0, 3065624552, 2146237900, 0,
    ];
    expect(runWithInvariants({ voters: 3, events: sequence }).committedCount).toBeGreaterThan(0);
  });
});

describe('after the faults stop', () => {
  for (const voters of [1, 3, 5] as const)
    testRounds(
      `${voters} voters elect one leader and apply the same log`,
      { short: 15, long: 100 },
      async (numRuns) => {
        await fc.assert(
          fc.property(events, (sequence) => {
            const { hosts } = runAndHeal({ voters, events: sequence });
            const nodes = [...hosts.values()].map(({ node }) => node);
            expect(nodes.filter((node) => node?.role.kind === 'leader')).toHaveLength(1);
            const machines = new Set(
              [...hosts.values()].map(({ stateMachine }) => stateMachine.join(' ')),
            );
            expect(machines.size).toBe(1);
            expect([...machines][0]).toMatch(/healed$/);
          }),
          { numRuns },
        );
      },
    );
});
