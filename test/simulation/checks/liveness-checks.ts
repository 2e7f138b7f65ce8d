/**
 * Checks the calm phase of each epoch: under high demand there must be a leader, leases, high utilization and no
 * starvation.
 */

import { computeWindowStart } from '../../../src/core/rules/leased/quota.ts';
import { type QuotaOptions, toGrantorWaitMs } from '../../../src/quota/ledger/options.ts';
import type { TrackedResource } from '../../../src/quota/ledger/tracked-resources.ts';
import { isGranted } from '../../../src/quota/store/untracked-limits.ts';
import type { SimulationContext } from '../context.ts';
import { MEASURED_COUNT, MEASURED_RATE, SLEW_MAX } from '../scenario.ts';
import { violated } from '../violation.ts';

/** A leader must be elected within this many election timeouts. */
const ELECTIONS_MAX = 10;
const REFRESHES_MAX = 3;
const POLL_MS = 1000;
/** The minimum utilization under full demand. */
const USE_MIN = 0.95;
const WINDOW_MS = 60_000;

export class LivenessChecks {
  readonly #context: SimulationContext;
  readonly #options: QuotaOptions;
  readonly #electionMs: number;
  /** The resources that a replica wanted while its session had no room for them. */
  readonly #denied = new Set<TrackedResource>();
  /** For how long each denied resource has still had a grant. */
  #misledMs = new Map<TrackedResource, number>();

  constructor(context: SimulationContext, options: QuotaOptions, electionMs: number) {
    this.#context = context;
    this.#options = options;
    this.#electionMs = electionMs;
  }

  get deniedShares(): number {
    return this.#denied.size;
  }

  /** Starts the checks for a fault-free period that lasts until `end`. */
  begin(end: number): void {
    const { queue } = this.#context;
    const leaderBy = queue.now + ELECTIONS_MAX * this.#electionMs;
    const leasedBy = leaderBy + this.#options.ttlMs;
    // Earlier holders' shares are free once the new leader has waited for their leases.
    const settled = leaderBy + toGrantorWaitMs(this.#options.ttlMs, this.#options);
    const usedBy = settled + REFRESHES_MAX * this.#options.renewMs;
    this.#poll(leaderBy, end, () => this.#checkLeader());
    this.#poll(leasedBy, end, () => this.#checkLeases());
    this.#poll(leasedBy, end, () => this.#checkFullReplicas());
    queue.at(leasedBy, () => this.#checkVoters());
    queue.at(usedBy, () => this.#measureRate(end - POLL_MS));
    queue.at(usedBy, () => this.#measureCount(end - POLL_MS));
  }

  #poll(at: number, end: number, check: () => void): void {
    if (at >= end) return;
    this.#context.queue.at(at, () => {
      check();
      this.#poll(at + POLL_MS, end, check);
    });
  }

  #checkLeader(): void {
    if (!this.#context.voters.some(({ leading }) => leading !== null)) {
      violated('liveness', `there is no leader ${ELECTIONS_MAX} election timeouts after healing`);
    }
  }

  /** The leader must be replicating to every voter, unless a rejoin has to wait for a voter that cannot start. */
  #checkVoters(): void {
    const { voters } = this.#context;
    if (voters.some(({ isLost }) => isLost)) return;
    for (const { leading } of voters) {
      for (const { peer, match } of leading?.followers.values() ?? []) {
        if (match === 0 || !leading?.rounds.hasAckedRecently(peer))
          violated('liveness', `${peer} has not rejoined`);
      }
    }
  }

  /** Each live session is renewed within a TTL. */
  #checkLeases(): void {
    for (const { holder, machine, answeredSentAt, startedAt } of this.#context.replicas) {
      if (holder === null) continue;
      const age = this.#context.queue.now - Math.max(answeredSentAt, startedAt);
      if (age > this.#options.ttlMs) violated('liveness', `${machine.name} has no lease`);
    }
  }

  /** A replica that has no room for a share must learn that within a TTL, or it never counts the hits in its store. */
  #checkFullReplicas(): void {
    const { replicas, quotas, ledgerChecks } = this.#context;
    const misledMs = new Map<TrackedResource, number>();
    for (const { holder, machine } of replicas) {
      if (holder === null) continue;
      for (const resource of quotas.keys()) {
        if (ledgerChecks.truth.canHoldShare(holder.session, resource)) continue;
        const tracked = holder.find(resource) as TrackedResource | undefined;
        if (!tracked?.want?.perSecond) continue;
        this.#denied.add(tracked);
        if (!isGranted(tracked.share)) continue;
        const ms = (this.#misledMs.get(tracked) ?? 0) + POLL_MS;
        misledMs.set(tracked, ms);
        if (ms > this.#options.ttlMs)
          violated('liveness', `${machine.name} is full, but keeps a grant of ${resource}`);
      }
    }
    this.#misledMs = misledMs;
  }

  /** Checks that no replica starves and that the rate is fully used. */
  #measureRate(end: number): void {
    const { queue, replicas, quotas } = this.#context;
    const { limit } = quotas.get(MEASURED_RATE)!;
    const begin = queue.now;
    const before = replicas.map(({ measured }) => measured);
    const holders = replicas.map(({ holder }) => holder);
    queue.at(end, () => {
      const counts = replicas.map((replica, i) => replica.measured - before[i]!);
      const starved = replicas.find(
        ({ holder }, i) => holder !== null && holder === holders[i] && counts[i] === 0,
      );
      if (starved) violated('liveness', `${starved.machine.name} received no share of the rate`);
      const used = counts.reduce((sum, count) => sum + count, 0);
      const capacity = ((queue.now - begin) * limit) / 1000;
      // Slow clocks earn proportionally less.
      if (used < USE_MIN * capacity * (1 - SLEW_MAX)) {
        violated('liveness', `${used} of ${Math.round(capacity)} of the rate is used`);
      }
    });
  }

  /** Measures the first full window. */
  #measureCount(end: number): void {
    const { queue, quotas, leaseChecks, ledgerChecks } = this.#context;
    const quota = quotas.get(MEASURED_COUNT)!;
    const { truth } = ledgerChecks;
    const window = computeWindowStart(quota, truth.time) + WINDOW_MS;
    queue.at(end, () => {
      const used = leaseChecks.hitsOf(MEASURED_COUNT, window);
      if (used < USE_MIN * quota.limit) {
        violated('liveness', `${used} of ${quota.limit} of a window is used`);
      }
    });
  }
}
