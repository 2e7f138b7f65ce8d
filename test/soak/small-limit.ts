/** One month of a small leased limit, which is used up across a leader change. Its failure mode is `closed`. */
import { expect } from 'vitest';
import type { Replica } from '../faults/quota/fleet.ts';
import { RlsClient } from '../support/clients/rls-client.ts';
import { EVENT_MS_MAX, pause, until } from '../support/waiting.ts';
import type { Deployment } from './deployment.ts';
import { isAllowed } from './traffic.ts';

/** Four replicas use this up in about 13 s, so most of it is left when the leader freezes. */
export const SMALL_LIMIT = 1000;
const INTERVAL_MS = 50;
const SERVED_BEFORE_CHANGE = 0.2 * SMALL_LIMIT;
/** Near the limit, a replica may be rejected while others still have shares. */
const NEARLY_EXHAUSTED = 0.95 * SMALL_LIMIT;
/** Hits are lost if the frozen leader allows them after their request has timed out. */
const LOST_HITS_MAX = 0.01 * SMALL_LIMIT;
/** The largest share of one of four replicas. A leader that stays frozen for a whole lease loses its share. */
const STRANDED_HITS_MAX = SMALL_LIMIT / 8;
/** Every replica renews its lease within this time, and thus finds the new leader. */
const RECOVERY_MS = 3000;
/** These span a renewal, which would reveal any hits that are still available. */
const FINAL_REJECTIONS = RECOVERY_MS / INTERVAL_MS;

export class SmallLimit {
  served = 0;
  rejected = 0;
  stranded = 0;
  /** The value of `served` at the first rejection that the leader change does not explain. */
  servedAtFirstRejection = Infinity;
  #phase: 'before' | 'changing' | 'after' = 'before';

  /** Starts the month's window. Until then, the ledger's totals include the previous month's hits. */
  async open({ target }: Replica): Promise<void> {
    using client = new RlsClient(target.port, EVENT_MS_MAX);
    await this.#send(client);
  }

  async exhaustAcrossLeaderChange(deployment: Deployment): Promise<void> {
    const { replicas } = deployment.fleet;
    const strandedBefore = await readStranded(deployment);
    await Promise.all([
      ...replicas.map((replica) => this.#exhaust(replica)),
      this.#changeLeader(deployment),
    ]);
    this.stranded = (await readStranded(deployment)) - strandedBefore;
    const { served, stranded, servedAtFirstRejection } = this;
    expect(served, 'hits served of the small limit').toBeLessThanOrEqual(SMALL_LIMIT);
    expect(stranded, 'stranded hits').toBeLessThanOrEqual(STRANDED_HITS_MAX);
    expect(SMALL_LIMIT - served - stranded, 'lost hits').toBeLessThanOrEqual(LOST_HITS_MAX);
    expect(
      servedAtFirstRejection + stranded,
      'hits before the first rejection',
    ).toBeGreaterThanOrEqual(NEARLY_EXHAUSTED);
  }

  async #changeLeader(deployment: Deployment): Promise<void> {
    await until(
      () => this.served,
      (served) => served >= SERVED_BEFORE_CHANGE,
    );
    this.#phase = 'changing';
    await deployment.changeLeader();
    await pause(RECOVERY_MS);
    this.#phase = 'after';
  }

  async #exhaust({ target }: Replica): Promise<void> {
    using client = new RlsClient(target.port, EVENT_MS_MAX);
    for (let rejections = 0; rejections < FINAL_REJECTIONS && this.served <= SMALL_LIMIT;) {
      const isServed = await this.#send(client);
      rejections = isServed || this.#phase !== 'after' ? 0 : rejections + 1;
      await pause(INTERVAL_MS);
    }
  }

  async #send(client: RlsClient): Promise<boolean> {
    const wasChanging = this.#phase === 'changing';
    const isServed = await isAllowed(client, 'site', 'all');
    this[isServed ? 'served' : 'rejected'] += 1;
    if (!isServed && !wasChanging && this.#phase !== 'changing')
      this.servedAtFirstRejection = Math.min(this.servedAtFirstRejection, this.served);
    return isServed;
  }
}

async function readStranded({ fleet }: Deployment): Promise<number> {
  const metrics = await (await fleet.leader()).readMetrics();
  return metrics?.sum('weir_quota_window_hits', 'state="stranded"') ?? Number.NaN;
}
