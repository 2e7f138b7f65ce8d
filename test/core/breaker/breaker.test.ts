/** The breaker's invariants. transcripts.test.ts covers its specific behavior. */
import { describe, expect, it } from 'vitest';
import {
  Breaker,
  type CallOutcome,
  type Permit,
  type Transition,
} from '../../../src/core/breaker/breaker.ts';
import { fc } from '../../support/seeded.ts';
import { TRANSCRIPT_OPTIONS as options } from './support/transcript.ts';

/** A breaker with a controlled clock and random number. */
class Harness {
  now = 0;
  random = 0;
  readonly transitions: Transition[] = [];
  readonly breaker: Breaker;
  constructor() {
    const onTransition = (transition: Transition) => this.transitions.push(transition);
    this.breaker = new Breaker(options, this.now, onTransition);
  }
  get kind(): string {
    return this.breaker.state.kind;
  }
  tryAcquire(): Permit | null {
    return this.breaker.tryAcquire(this.now, this.random);
  }
  report(permit: Permit | null, outcome: CallOutcome): void {
    expect(permit).not.toBeNull();
    this.breaker.report(permit as Permit, outcome, this.now, this.random);
  }
  calls(outcome: CallOutcome, times = 1): this {
    for (let i = 0; i < times; i++) this.report(this.tryAcquire(), outcome);
    return this;
  }
  wait(ms: number): this {
    this.now += ms;
    this.breaker.advance(this.now, this.random);
    return this;
  }
}

describe('invariants', () => {
  const step = fc.oneof(
    fc.record({ do: fc.constant('admit' as const) }),
    fc.record({
      do: fc.constant('report' as const),
      permitIndex: fc.nat(20),
      outcome: fc.constantFrom<CallOutcome>('success', 'failure', 'ignored'),
    }),
    fc.record({ do: fc.constant('wait' as const), ms: fc.integer({ min: 0, max: 2000 }) }),
    fc.record({ do: fc.constant('healthy' as const) }),
  );

  it('ignores results from an earlier epoch, and never gets stuck half-open', async () => {
    await fc.assert(
      fc.property(
        fc.array(step, { maxLength: 200 }),
        fc.double({ min: 0, max: 0.99, noNaN: true }),
        (steps, random) => {
          const harness = new Harness();
          harness.random = random;
          let epoch = 0;
          const permits: Permit[] = [];
          for (const action of steps) {
            const before = JSON.stringify(harness.breaker.state);
            const changes = harness.transitions.length;
            if (action.do === 'admit') {
              const permit = harness.tryAcquire();
              if (permit !== null) permits.push(permit);
            } else if (action.do === 'wait') harness.wait(action.ms);
            else if (action.do === 'healthy') harness.breaker.reportHealthy(harness.now);
            else {
              const permit = permits[action.permitIndex % Math.max(1, permits.length)];
              if (permit === undefined) continue;
              harness.report(permit, action.outcome);
              if (permit.epoch < epoch) expect(JSON.stringify(harness.breaker.state)).toBe(before);
            }
            epoch += harness.transitions.length - changes;
          }
          // Once the store recovers, the breaker closes within the longest backoff, a probe and a ramp.
          harness.random = 0;
          harness
            .wait(options.backoffMaxMs)
            .wait(options.probeTimeoutMs)
            .wait(options.backoffMaxMs);
          harness.wait(options.rampMs);
          for (let i = 0; i < 2 && harness.kind === 'half-open'; i++) harness.calls('success');
          harness.wait(options.rampMs);
          expect(harness.kind).toBe('closed');
        },
      ),
      { numRuns: 500 },
    );
  });

  it('reports each transition once, starting from the previous state', () => {
    const harness = new Harness()
      .calls('failure', 5)
      .wait(500)
      .calls('success', 2)
      .calls('failure', 5)
      .wait(4000)
      .calls('success', 2)
      .wait(1000);
    for (const [index, transition] of harness.transitions.entries()) {
      expect(transition.from).toBe(harness.transitions[index - 1]?.to ?? 'closed');
    }
    expect(harness.transitions.map(({ to }) => to)).toEqual([
      'open',
      'half-open',
      'ramping',
      'open',
      'half-open',
      'ramping',
      'closed',
    ]);
  });
});
