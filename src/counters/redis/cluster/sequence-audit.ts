/**
 * Reads the sequence keys that ordinary traffic may not reach. Each bin (a set of counters with the same hash tag) has
 * a sequence key, in which Redis records the calls that it applied.
 *
 * Reading that key reveals whether an earlier call was applied (call-outcomes.ts) or lost (acknowledged-calls.ts). But
 * a call for a whole node (node-calls.ts) reads only one bin's key, and that bin can change. So if an earlier call
 * needs checking, the audit sends zero-hit calls to its bin until one gets a reply.
 */
import type { ChargeGroup, CounterStore } from '../../../limiter/counter-store.ts';
import { Poller } from '../../../runtime/poller.ts';
import { createOutcomeQuery, HOURLY_LIMIT } from '../../groups.ts';
import { CallOutcomes } from '../call-outcomes.ts';

const INTERVAL_MS = 250;

/** A group that is sent in a call for `bin`, regardless of its key. */
export interface BinQuery extends ChargeGroup {
  readonly bin: number;
}

export interface SequenceAuditOptions {
  readonly store: Pick<CounterStore, 'charge'>;
  readonly keyPrefix: string;
  readonly isReachable: (bin: number) => boolean;
}

export class SequenceAudit {
  readonly #options: SequenceAuditOptions;
  readonly #poller = new Poller(() => this.#query());
  /** The bins whose query is in flight. */
  readonly #querying = new Set<number>();
  #isStopped = false;
  readonly outcomes = new CallOutcomes(() => {
    if (!this.#isStopped) this.#poller.start(INTERVAL_MS);
  });

  constructor(options: SequenceAuditOptions) {
    this.#options = options;
  }

  stop(): void {
    this.#isStopped = true;
    this.#poller.stop();
  }

  #query(): void {
    const { store, keyPrefix, isReachable } = this.#options;
    const bins = this.outcomes.listBinsToAudit();
    if (bins.length === 0) this.#poller.stop();
    const query = createOutcomeQuery({ key: `${keyPrefix}weir:probe` }, HOURLY_LIMIT);
    for (const bin of bins) {
      if (!isReachable(bin) || this.#querying.has(bin)) continue;
      this.#querying.add(bin);
      const group: BinQuery = { ...query, bin };
      store.charge([group], { onComplete: () => this.#querying.delete(bin) });
    }
  }
}
