/**
 * Plays holders and leaders over a network that loses, delays and reorders messages and proposals. The simulation does
 * this with real Raft, but is too slow for `npm test`.
 */
import { expect } from 'vitest';
import type { Quota } from '../../../src/core/rules/leased/quota.ts';
import { Unit } from '../../../src/core/rules/unit.ts';
import type { HeldRate } from '../../../src/quota/ledger/held-rate.ts';
import { SpendResult } from '../../../src/quota/ledger/spend-result.ts';
import { testRounds } from '../../support/runner/rounds.ts';
import { deriveSeed } from '../../support/seeded.ts';
import { Fleet } from './support/fleet.ts';
import { Random } from './support/random.ts';

const NAMES = ['a', 'b', 'c'];
const COUNT = { kind: 'count', limit: 600, unit: Unit.MINUTE } satisfies Quota;
const RATE = { kind: 'rate', limit: 100, unit: Unit.SECOND, burst: 20 } satisfies Quota;
const STEP_MS = 100;

class Run {
  readonly fleet = new Fleet('a', 'b', 'c');
  readonly allowedByWindow = new Map<number, number>();
  hasFaults = true;
  readonly #random: Random;
  readonly #hitsPerStep = new Map<string, number>();
  readonly #cutOffUntil = new Map<string, number>();
  #messages: { readonly at: number; readonly deliver: () => void }[] = [];

  constructor(seed: number) {
    this.#random = new Random(seed);
    this.fleet.track('c', COUNT, ...NAMES);
    this.fleet.track('r', RATE, ...NAMES);
  }

  playUntil(end: number): void {
    const { fleet } = this;
    while (fleet.now < end) {
      fleet.now += STEP_MS;
      if (this.hasFaults) this.#addFaults();
      const commands = fleet.grantor.tick(fleet.moment);
      if (!this.#isLost()) fleet.apply(commands);
      for (const name of NAMES) {
        this.#spend(name);
        if (fleet.now >= fleet.holder(name).nextRequestAt) this.#exchange(name);
      }
      this.#deliverDue();
      this.#checkShares();
    }
  }

  #addFaults(): void {
    const random = this.#random;
    const name = random.pick(NAMES);
    if (random.isTrue(0.05)) this.#hitsPerStep.set(name, random.pick([0, 1, 1, 20]));
    if (random.isTrue(0.005)) this.fleet.elect(name);
    if (random.isTrue(0.01))
      this.#cutOffUntil.set(name, this.fleet.now + random.pick([3000, 8000, 13_000]));
  }

  #spend(name: string): void {
    const { fleet } = this;
    const hits = this.hasFaults ? (this.#hitsPerStep.get(name) ?? 1) : 10;
    fleet.spendEach(name, 'r', hits);
    if (hits === 0 || fleet.spend(name, 'c', 1) !== SpendResult.SPENT) return;
    const window = Math.floor(fleet.now / 60_000);
    this.allowedByWindow.set(window, (this.allowedByWindow.get(window) ?? 0) + 1);
  }

  #exchange(name: string): void {
    const { fleet } = this;
    const request = fleet.request(name);
    this.#send(name, () => {
      const commands = fleet.grantor.receive(request, fleet.moment);
      if (!this.#isLost()) fleet.apply(commands);
      const response = fleet.grantor.respond(request, fleet.moment, fleet.now);
      this.#send(name, () => fleet.receive(name, response));
    });
  }

  #send(name: string, deliver: () => void): void {
    const { now } = this.fleet;
    if (!this.hasFaults) deliver();
    else if (now >= (this.#cutOffUntil.get(name) ?? 0) && !this.#isLost())
      this.#messages.push({ at: now + this.#random.pick([0, 0, 0, 100, 700]), deliver });
  }

  #deliverDue(): void {
    const { now } = this.fleet;
    const due = this.#messages.filter(({ at }) => at <= now);
    this.#messages = this.#messages.filter(({ at }) => at > now);
    for (const { deliver } of due) deliver();
  }

  #isLost(): boolean {
    return this.hasFaults && this.#random.isTrue(0.1);
  }

  /** Whatever a holder can spend, the ledger must still count as that holder's. */
  #checkShares(): void {
    const { fleet } = this;
    const account = fleet.ledger.accounts.get('r');
    for (const name of NAMES) {
      const { session, leasedUntil } = fleet.holder(name);
      const share = fleet.findSpendableShare(name, 'r') as HeldRate | null;
      if (share === null) continue;
      const { rate, burst } = share.size;
      const held = account?.kind === 'rate' ? account.shares.get(session)?.held : undefined;
      // Calling `expect` at every step would dominate the test's duration.
      if (
        !fleet.ledger.sessions.has(session) ||
        rate > (held?.rate ?? 0) ||
        burst > (held?.burst ?? 0)
      )
        throw new Error(`at ${fleet.now}, ${name} spends ${rate}/s, but holds ${held?.rate}/s`);
      if (leasedUntil > fleet.grantor.getLeaseDeadline(session, fleet.now))
        throw new Error(`at ${fleet.now}, the lease of ${name} outlasts the leader's deadline`);
    }
  }
}

testRounds(
  'no fault lets holders exceed a limit, and afterward they get all of it and leave nothing behind',
  { short: 2, long: 20 },
  (runs) => {
    for (let index = 1; index <= runs; index++) {
      const run = new Run(deriveSeed(index));
      const { fleet, allowedByWindow } = run;
      run.playUntil(100_000);
      run.hasFaults = false;
      run.playUntil(160_000);
      expect(Math.max(...allowedByWindow.values())).toBeLessThanOrEqual(COUNT.limit);
      expect(allowedByWindow.get(2)).toBeGreaterThanOrEqual(COUNT.limit - NAMES.length);
      for (const name of NAMES) {
        const { rate } = (fleet.findSpendableShare(name, 'r') as HeldRate).size;
        expect(rate).toBeGreaterThan(25);
        fleet.holder(name).leave();
      }
      run.playUntil(181_000);
      expect([fleet.ledger.sessions.size, fleet.ledger.accounts.size]).toEqual([0, 0]);
      const excess = fleet.outcomes.filter(
        ({ outcome }) => 'excess' in outcome && outcome.excess > 0,
      );
      expect(excess).toEqual([]);
    }
  },
);
