/**
 * Finds out whether Redis applied a call whose connection was lost before the reply.
 *
 * Each call has a number, which charge.lua stores in a Redis key called the sequence key (see "Sequence" there). The
 * reply to a later call lists the last numbers that were applied. If it lists none, the key is missing, and the
 * server's run ID (which changes on restart) shows why. A restarted server has lost its data, so the calls must be
 * repeated. A server with the same run ID has evicted only the sequence key, so the outcome of the calls stays unknown.
 *
 * Connections to different servers share one instance, because counters can move between the servers. The instance
 * tracks at most CALLS_MAX calls per bin (a set of counters that are on one server), and resolves older calls as
 * `unknown`.
 */
import { randomBytes } from 'node:crypto';
import type { DurationMs, MonotonicMs } from '../../core/time.ts';
import type { ChargeOutcome } from '../../limiter/counter-store.ts';
import type { DeferredOutcome } from '../deferred-outcome.ts';
import { type AcknowledgedCall, AcknowledgedCalls } from './acknowledged-calls.ts';

/** Matches the number of calls that the script remembers. */
const CALLS_MAX = 8;
/** Slightly less than SEQUENCE_SECONDS in charge.lua, after which the sequence key expires. */
const SEQUENCE_TTL_MS: DurationMs = 590_000;
const CLIENT_ID_BYTES = 16;

/** What a reply reports about the client's earlier calls. */
export interface SequenceReport {
  /** The numbers of the last applied calls, newest first, padded with 0. */
  readonly appliedCalls: readonly number[];
  /** The calls that may be only partly applied, because a counter's hash slot had moved. */
  readonly partialCalls?: readonly number[];
  /** The server rejects calls with a lower number from now on. */
  readonly fencedBefore: number;
  /** The server's run ID, or 0 if it is unknown. */
  readonly runId: number;
}

export interface CallReply extends AcknowledgedCall, Pick<SequenceReport, 'partialCalls'> {
  /** True if the server will never apply an older call, because it has stored this call's number or a later one. */
  readonly isFenced: boolean;
  readonly runId: number;
}

interface UnresolvedCall {
  readonly number: number;
  readonly groups: readonly DeferredOutcome[];
  readonly lostAt: MonotonicMs;
}

export class CallOutcomes {
  /** Identifies this client in Redis, so it must be unique. */
  readonly clientId = randomBytes(CLIENT_ID_BYTES).toString('hex');
  readonly acknowledged = new AcknowledgedCalls();
  #lastNumber = 0;
  /** The unresolved calls of each bin, oldest first. */
  readonly #calls = new Map<number, UnresolvedCall[]>();
  /** The run ID of the server that last served each bin. */
  readonly #runIds = new Map<number, number>();

  /** The bins whose server may have lost data. The value is `#lastNumber` at the time of `suspectLoss`. */
  readonly #suspectBins = new Map<number, number>();
  readonly #onAuditNeeded: () => void;

  /** `onAuditNeeded` is called when a bin is added to `listBinsToAudit`. */
  constructor(onAuditNeeded: () => void = () => {}) {
    this.#onAuditNeeded = onAuditNeeded;
  }

  /**
   * Returns the bins with an unresolved call or suspected data loss. Only another call to the bin can resolve either.
   */
  listBinsToAudit(): number[] {
    return [...new Set([...this.#calls.keys(), ...this.#suspectBins.keys()])];
  }

  /** Reports that the bin has a new server or connection, which may lack acknowledged calls. */
  suspectLoss(bin: number, now: MonotonicMs): void {
    if (!this.acknowledged.hasRecentCall(bin, now)) return;
    this.#suspectBins.set(bin, this.#lastNumber);
    this.#onAuditNeeded();
  }

  nextNumber(): number {
    this.#lastNumber += 1;
    return this.#lastNumber;
  }

  /** Tracks a call whose reply will never arrive. An unnumbered call resolves as `unknown`. */
  trackLostCall(
    bin: number,
    number: number,
    groups: readonly DeferredOutcome[],
    now: MonotonicMs,
  ): void {
    if (groups.length === 0) return;
    if (number === 0) {
      resolveGroups({ number, groups, lostAt: now }, 'unknown');
      return;
    }
    const calls = this.#calls.get(bin) ?? [];
    calls.push({ number, groups, lostAt: now });
    this.#calls.set(bin, calls);
    if (calls.length > CALLS_MAX) resolveGroups(calls.shift() as UnresolvedCall, 'unknown');
    this.#onAuditNeeded();
  }

  recordReply(bin: number, reply: CallReply, now: MonotonicMs): void {
    const { appliedCalls, partialCalls = [], runId, isFenced, number } = reply;
    if (number > (this.#suspectBins.get(bin) ?? Infinity)) {
      this.#suspectBins.delete(bin);
      // The server has changed and lacks the sequence key, so it has none of the bin's earlier hits.
      if (appliedCalls[0] === 0 && runId !== this.#runIds.get(bin))
        this.acknowledged.countAllAsLost(bin, now);
    }
    const fencedBefore = isFenced ? number : 0;
    this.resolveCalls(bin, { appliedCalls, partialCalls, runId, fencedBefore }, now);
    this.acknowledged.record(bin, reply, now);
  }

  /** Resolves the bin's tracked calls. A call that could still be applied stays unresolved. */
  resolveCalls(
    bin: number,
    { appliedCalls, partialCalls, fencedBefore, runId }: SequenceReport,
    now: MonotonicMs,
  ): void {
    const lastRunId = this.#runIds.get(bin);
    if (runId !== lastRunId) this.#runIds.set(bin, runId);
    const calls = this.#calls.get(bin);
    if (calls === undefined) return;
    const oldest = appliedCalls.at(-1) ?? 0;
    const isSameRun = runId > 0 && runId === lastRunId;
    const isSequenceKeyEvicted =
      appliedCalls[0] === 0 && isSameRun && this.acknowledged.hasRecentCall(bin, now);
    const unresolved: UnresolvedCall[] = [];
    for (const call of calls) {
      if (partialCalls?.includes(call.number) === true) resolveGroups(call, 'unknown');
      else if (appliedCalls.includes(call.number)) resolveGroups(call, 'applied');
      else if (
        isSequenceKeyEvicted ||
        call.number < oldest ||
        now - call.lostAt > SEQUENCE_TTL_MS
      ) {
        resolveGroups(call, 'unknown');
      } else if (call.number < fencedBefore) resolveGroups(call, 'not-applied');
      else unresolved.push(call);
    }
    if (unresolved.length > 0) this.#calls.set(bin, unresolved);
    else this.#calls.delete(bin);
  }

  /** Resolves all remaining calls as `unknown`. */
  close(): void {
    for (const calls of this.#calls.values())
      for (const call of calls) resolveGroups(call, 'unknown');
    this.#calls.clear();
  }
}

function resolveGroups({ groups }: UnresolvedCall, outcome: ChargeOutcome): void {
  for (const group of groups) group.resolve(outcome);
}
