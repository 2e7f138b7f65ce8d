/**
 * Applies the rule of `siblings/cut-off.ts`: asks the other replicas while this process's heartbeat is overdue, and answers
 * their questions. While all heartbeats succeed, no timer fires and nothing is sent.
 */
import type { ServiceProblem } from '../../core/problem-kinds.ts';
import type { DurationMs, MonotonicMs } from '../../core/time.ts';
import { escapeInvisible } from '../../core/visible-text.ts';
import { type Question, REPLICA_NAME_LENGTH_MAX } from '../../counters/siblings/batch.ts';
import {
  advanceCutOff,
  type CutOffState,
  HEARTBEAT_GRACE_MS,
  isWitness,
  ROUND_INTERVAL_MS,
  UNWITNESSED,
} from '../../counters/siblings/cut-off.ts';
import type { Siblings } from '../../counters/siblings/siblings.ts';
import type { HealthState } from '../../protocol/handlers/health-state.ts';
import { monotonicNow } from '../../runtime/clocks.ts';
import { Poller } from '../../runtime/poller.ts';

/** The questions of several processes share one test write. */
const WRITE_INTERVAL_MS_MIN: DurationMs = ROUND_INTERVAL_MS / 2;
/** A replica is reported for this long after it last said that it is cut off. */
const REPORT_MS: DurationMs = 3 * ROUND_INTERVAL_MS;
/** The report omits further replicas. */
const REPORTED_REPLICAS_MAX = 10;

export interface CutOffOptions {
  /** The name by which people see this replica. */
  readonly name: string;
  readonly siblings: Pick<Siblings, 'findWitnesses'>;
  /** The size of the fleet in the latest list, which includes replicas that are not siblings. */
  readonly countReplicas: () => number;
  /** Resolves to true if every Redis server has accepted a write. Never rejects. */
  readonly writeEverywhere: () => Promise<boolean>;
  readonly health: Pick<HealthState, 'isDraining' | 'setCutOff'>;
}

export class CutOffMonitor {
  readonly #options: CutOffOptions;
  /** Runs while the heartbeat is overdue. */
  readonly #rounds = new Poller(() => void this.#ask());
  #overdueTimer: NodeJS.Timeout | undefined;
  /** The number of successful heartbeats. */
  #heartbeats = 0;
  #state = UNWITNESSED;
  #writtenAt: MonotonicMs | null = null;
  /** Infinity while a test write is in flight. */
  #nextWriteAt: MonotonicMs = 0;
  /** When each other replica last said that it is cut off, by its name. */
  readonly #reported = new Map<string, MonotonicMs>();

  constructor(options: CutOffOptions) {
    this.#options = options;
  }

  /** Call this after each successful heartbeat, with the time until the next one. */
  recordHeartbeat(intervalMs: DurationMs): void {
    this.stop();
    this.#heartbeats += 1;
    this.#setState(UNWITNESSED);
    this.#overdueTimer = setTimeout(() => {
      this.#rounds.start(ROUND_INTERVAL_MS);
      void this.#ask();
    }, intervalMs + HEARTBEAT_GRACE_MS).unref();
  }

  stop(): void {
    clearTimeout(this.#overdueTimer);
    this.#rounds.stop();
  }

  /**
   * Returns whether this process is a witness. The answer does not wait for Redis, because hits use the same connections,
   * so each question starts the write that answers the next one.
   */
  answer({ replica, isCutOff }: Question): boolean {
    const now = monotonicNow();
    this.#forgetReports(now);
    if (isCutOff && (this.#reported.has(replica) || this.#reported.size < REPORTED_REPLICAS_MAX))
      this.#reported.set(replica, now);
    const isHeartbeatOverdue = this.#heartbeats === 0 || this.#rounds.isRunning;
    if (!isHeartbeatOverdue && now >= this.#nextWriteAt) void this.#write(now);
    return isWitness({ isHeartbeatOverdue, writtenAt: this.#writtenAt }, now);
  }

  /** A replica that is cut off cannot report through Redis, so the replicas that it asks report it too. */
  listProblems(): ServiceProblem[] {
    this.#forgetReports(monotonicNow());
    const names = [...this.#reported.keys()];
    if (this.#state.kind === 'cut-off') names.push(this.#options.name);
    if (names.length === 0) return [];
    const list = escapeInvisible(names.sort().join(', '));
    const text = `Redis works, but not for ${list}, whose gRPC health therefore fails. Callers that ignore gRPC health get approximate limits until you repair or replace ${names.length === 1 ? 'that replica' : 'those replicas'}`;
    return [{ kind: 'replica_cut_off', text }];
  }

  async #ask(): Promise<void> {
    const { name, siblings, countReplicas, health } = this.#options;
    // A draining process sends no heartbeats.
    if (health.isDraining) return;
    const [startedAt, heartbeats] = [monotonicNow(), this.#heartbeats];
    const { others, witnesses } = await siblings.findWitnesses({
      replica: name.slice(0, REPLICA_NAME_LENGTH_MAX),
      isCutOff: this.#state.kind === 'cut-off',
    });
    if (heartbeats !== this.#heartbeats) return;
    const replicas = Math.max(others + 1, countReplicas());
    this.#setState(advanceCutOff(this.#state, { startedAt, replicas, witnesses }));
  }

  async #write(startedAt: MonotonicMs): Promise<void> {
    this.#nextWriteAt = Infinity;
    this.#writtenAt = (await this.#options.writeEverywhere()) ? startedAt : null;
    this.#nextWriteAt = startedAt + WRITE_INTERVAL_MS_MIN;
  }

  #forgetReports(now: MonotonicMs): void {
    for (const [name, at] of this.#reported) if (now - at > REPORT_MS) this.#reported.delete(name);
  }

  #setState(state: CutOffState): void {
    this.#state = state;
    this.#options.health.setCutOff(state.kind === 'cut-off');
  }
}
