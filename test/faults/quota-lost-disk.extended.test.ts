/**
 * Replaces the disks of real voters with empty ones.
 * Cheaper tests are test/simulation/simulation.test.ts and test/integration/voter-status.test.ts.
 */
import { expect, test } from 'vitest';
import { until } from '../support/child.ts';
import { RlsClient } from '../support/clients/rls-client.ts';
import { expectTiming } from '../support/timing.ts';
import { Fleet, type Replica } from './quota/fleet.ts';
import { expectSound } from './quota/group-guarantees.ts';

const LIMIT = 600;
const REJOIN_MS_MAX = 30_000;
const WAIT_MS_MAX = 120_000;
const TEST_MS_MAX = 600_000;
const POLL_MS = 100;
/** The limit fails closed, so only a share can allow a hit. */
const FILES = {
  'shop.yaml': `domain: shop
on_store_failure: closed
descriptors:
  - { key: user, rate_limit: { unit: year, requests_per_unit: ${LIMIT}, quota: leased } }
`,
};

class Traffic {
  readonly #fleet: Fleet;
  readonly allowed = { exhausted: 0, steady: 0, late: 0 };

  constructor(fleet: Fleet) {
    this.#fleet = fleet;
  }

  /** Sends `calls` requests to each replica, and returns the user's total of allowed requests. */
  async send(user: keyof Traffic['allowed'], calls: number): Promise<number> {
    const request = { domain: 'shop', descriptors: [{ entries: [{ key: 'user', value: user }] }] };
    for (const { port } of this.#fleet.targets) {
      using client = new RlsClient(port);
      for (let call = 0; call < calls; call += 1) {
        const outcome = await client.shouldRateLimit(request);
        if ('response' in outcome && outcome.response['overallCode'] === 'OK')
          this.allowed[user] += 1;
      }
    }
    return this.allowed[user];
  }

  /** A few hits can be lost with late responses of the leader. */
  async exhaust(user: keyof Traffic['allowed']): Promise<void> {
    await until(
      () => this.send(user, 50),
      (hits) => hits >= 0.9 * LIMIT,
      WAIT_MS_MAX,
      POLL_MS,
    );
  }

  async sendUntilReady(voter: Replica): Promise<void> {
    const poll = async (): Promise<string> => {
      await Promise.all([this.send('exhausted', 1), this.send('steady', 1)]);
      return await voter.readReadiness();
    };
    await until(poll, (text) => text === '200 OK', WAIT_MS_MAX, POLL_MS);
  }
}

test(
  'each voter in turn loses its disk and rejoins, and no count is lost',
  async () => {
    await using fleet = await Fleet.start({ voters: 3, lessees: 0, files: FILES });
    const traffic = new Traffic(fleet);
    await traffic.exhaust('exhausted');
    const rejoinsMs: number[] = [];
    for (const voter of new Set([await fleet.leader(), ...fleet.voters])) {
      const wipedAt = performance.now();
      await voter.wipe();
      await Promise.all([voter.start(), traffic.sendUntilReady(voter)]);
      rejoinsMs.push(Math.round(performance.now() - wipedAt));
    }
    // A new user shows that the group still grants shares.
    await traffic.exhaust('late');
    expect(await traffic.send('exhausted', LIMIT / 3)).toBeLessThanOrEqual(LIMIT);
    expect(await traffic.send('steady', LIMIT / 2)).toBeLessThanOrEqual(LIMIT);
    for (const { log } of fleet.voters) expect(log).toContain('quota voter rejoined');
    await expectSound(fleet);
    expectTiming(() => expect(Math.max(...rejoinsMs)).toBeLessThan(REJOIN_MS_MAX));
  },
  TEST_MS_MAX,
);
