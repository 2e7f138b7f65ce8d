/** Reports to the usage journal (journal.ts) what this process has recorded, and up to when Redis has all of it. */
import { randomBytes, randomInt } from 'node:crypto';
import { OperationError } from '../../core/operation-error.ts';
import type { RuleSet } from '../../core/rules/rule-set.ts';
import type { DurationMs, WallMs } from '../../core/time.ts';
import { RedisCommandError } from '../../counters/redis/redis-commands.ts';
import type { ChargeGroup, ChargeListener, CounterStore } from '../../limiter/counter-store.ts';
import {
  chargeUsage,
  createNonceGroup,
  createWitnesses,
  SUMMED_KINDS,
  UsageCharge,
  type UsagePeriod,
} from '../../limiter/usage/usage-counters.ts';
import { wallNow } from '../../runtime/clocks.ts';
import type { RedisSettings } from '../../settings/settings.ts';
import { type DepartedReport, isDepartedReport } from './departed-report.ts';
import { sumInheritedUsage } from './inherited-usage.ts';
import {
  addRecord,
  addTotal,
  type JournalState,
  type Records,
  SILENCE_MS_MAX,
  UsageJournal,
} from './journal.ts';

export interface JournalWriterOptions {
  readonly redis: RedisSettings;
  readonly store: Pick<CounterStore, 'charge'>;
  readonly keyPrefix: string;
  /** Whether the store still holds writes that Redis missed. */
  readonly isReplaying: () => boolean;
}

/** Covers windows whose `lengthMs` is their shortest length, such as 28 days for a month. */
const RETENTION_FACTOR = 1.25;
/** Large enough to tell two attempts apart, and small enough for billions of requests in a period. */
const NONCE_MAX = 2 ** 22;
/** The reports of stopped siblings, as JSON. An ordinary one has less than 1 KB. */
const DEPARTED_BYTES_MAX = 4 * 1024 * 1024;
/** Other error replies, such as LOADING, are part of an outage. */
const LASTING_ERROR = /^(?:NOPERM|ERR|WRONGTYPE|OOM) /;

/** The recorder sends its writes through `charge`, so that the totals include every one of them. */
export class JournalWriter {
  readonly #options: JournalWriterOptions;
  readonly #journal: UsageJournal;
  readonly #process = randomBytes(8).toString('hex');
  readonly #startedAt: WallMs = wallNow();
  #pending: Records = new Map();
  /** The records of the report `#sequence`, until Redis has confirmed it. */
  #unconfirmed: Records | null = null;
  #sequence = 0;
  #known: JournalState | undefined;
  /** The totals of an earlier release, until Redis has confirmed them. */
  #inherited: Records | undefined;
  #reporting: Promise<void> | null = null;
  #writesInFlight = 0;
  #awaitsReplay = false;
  #needsWitnesses = true;
  #hasLeft = false;
  /** The reports of stopped siblings that the journal still lacks, with their sizes. */
  readonly #departed = new Map<DepartedReport, number>();
  /** Set while a sibling may have this process's reports, which must then not be written here too. */
  #isHandingOver = false;
  readonly #closing = new AbortController();
  /** How long a gap can concern a period that is still kept. */
  #retentionMs: DurationMs = 0;
  /** Why Redis rejected the last report, or null. An outage is not reported here. */
  failure: string | null = null;

  constructor(options: JournalWriterOptions) {
    this.#options = options;
    this.#journal = new UsageJournal(options.redis, options.keyPrefix);
  }

  extendRetention({ domains }: RuleSet): void {
    for (const { keepsUsage, rules } of domains.values()) {
      for (const {
        limit,
        options: { keptPeriods },
      } of keepsUsage ? rules : []) {
        if (keptPeriods === undefined) continue;
        const retentionMs = limit.window.lengthMs * (keptPeriods + 1) * RETENTION_FACTOR;
        this.#retentionMs = Math.max(this.#retentionMs, retentionMs);
      }
    }
  }

  /** Takes one group, as `chargeUsage` sends it. */
  charge(groups: readonly ChargeGroup[], listener: ChargeListener): void {
    const { store, keyPrefix } = this.#options;
    if (this.#needsWitnesses) {
      this.#needsWitnesses = false;
      chargeUsage(store, createWitnesses(keyPrefix, wallNow()));
    }
    const group = groups[0] as ChargeGroup;
    // Redis does not say that it has skipped a retry. But a retry gets the first attempt's readings, which a nonce reveals.
    const nonceGroup =
      group.requestId === '' || group.charges.length === 0
        ? null
        : createNonceGroup(group, randomInt(1, NONCE_MAX));
    const nonce = nonceGroup?.charges[0];
    const onComplete = (): void => {
      this.#writesInFlight -= 1;
      const isRetry = nonce?.degraded === null && nonce.appliedHits !== nonce.hits;
      this.#addTotals(group, isRetry);
      listener.onComplete(groups);
    };
    this.#writesInFlight += 1;
    store.charge(nonceGroup === null ? groups : [...groups, nonceGroup], { onComplete });
  }

  addUnrecorded(period: UsagePeriod, from: WallMs, hits: number): void {
    if (!period.fitsInto(this.#pending)) return;
    const { name, expiresAt } = period;
    // A gap of unknown size has its own field, so that it cannot pass for part of a small one.
    const field = `unrecorded_hits ${name}${hits === 0 ? 'unknown' : ''}`;
    addRecord(this.#pending, field, [from, wallNow(), hits, expiresAt]);
  }

  /** Sends a report unless one is in flight. Never rejects. */
  report(isLast = false): Promise<void> {
    return (this.#reporting ??= this.#send(isLast)
      .catch((error: Error) => {
        const isOutage =
          error instanceof RedisCommandError
            ? !LASTING_ERROR.test(error.replyError ?? '')
            : error instanceof OperationError;
        this.failure = isOutage ? null : error.message;
      })
      .finally(() => {
        this.#reporting = null;
      }));
  }

  /** Removes this process from the journal if Redis has all of its usage. Resolves to false if a retry may help. */
  async leave(): Promise<boolean> {
    await this.#reporting;
    if (this.#unconfirmed !== null) await this.report();
    await this.report(this.#writesInFlight === 0);
    // A process that has neither reached Redis nor recorded anything leaves no gap.
    const isUnknown = this.#known === undefined && this.#needsWitnesses && this.#pending.size === 0;
    return this.#hasLeft || isUnknown || this.failure !== null;
  }

  /** See `JournalReports`. Call it only while stopping, when the store holds no write that Redis missed. */
  async handOver(send: (report: DepartedReport) => Promise<boolean>): Promise<boolean> {
    if (this.#writesInFlight > 0) return false;
    this.#isHandingOver = true;
    const parts: DepartedReport['parts'] = [
      [this.#sequence, [...(this.#unconfirmed ?? [])]],
      [this.#sequence + 1, [...this.#pending]],
    ];
    for (const report of this.#departed.keys())
      if (await send(report)) this.#departed.delete(report);
    const own = { process: this.#process, known: this.#known, parts };
    if (this.#departed.size === 0 && !this.#hasLeft) this.#hasLeft = await send(own);
    this.#isHandingOver = this.#hasLeft;
    return true;
  }

  /** See `JournalReports`. */
  takeOver(report: unknown): boolean {
    if (!isDepartedReport(report)) return false;
    const bytes = Buffer.byteLength(JSON.stringify(report));
    if (this.#departed.values().reduce((sum, size) => sum + size, bytes) > DEPARTED_BYTES_MAX)
      return false;
    this.#departed.set(report, bytes);
    this.#awaitsReplay = true;
    return true;
  }

  close(): void {
    this.#closing.abort();
    this.#journal.close();
  }

  #addTotals({ charges, isRepeat }: ChargeGroup, isRetry: boolean): void {
    for (const charge of charges) {
      if (charge.degraded !== null && charge.isPayment) this.#awaitsReplay = true;
      if (isRetry || isRepeat || !(charge instanceof UsageCharge) || !SUMMED_KINDS.has(charge.kind))
        continue;
      if (charge.hits === 0 || !charge.period.fitsInto(this.#pending)) continue;
      const { name, start, end, expiresAt } = charge.period;
      addTotal(this.#pending, name, [start, end, charge.hits, expiresAt]);
    }
  }

  async #send(isLast: boolean): Promise<void> {
    const { signal } = this.#closing;
    if (signal.aborted || this.#isHandingOver) return;
    const { redis, keyPrefix, isReplaying } = this.#options;
    // Totals wait for the replay, or they would exceed the rows. Hits that the replay gives up then show as missing.
    this.#awaitsReplay &&= isReplaying();
    const isFlushed = this.#unconfirmed === null && !this.#awaitsReplay;
    const departed = isFlushed ? [...this.#departed.keys()] : [];
    if (this.#unconfirmed === null) {
      this.#sequence += 1;
      this.#unconfirmed = isFlushed ? this.#pending : new Map();
      if (isFlushed) this.#pending = new Map();
    }
    const report = {
      process: this.#process,
      sequence: this.#sequence,
      records: [...this.#unconfirmed],
      known: this.#known,
      isFlushed,
      isLast,
      now: wallNow(),
      retentionMs: this.#retentionMs,
      silenceMsMax: SILENCE_MS_MAX,
    };
    const write = (): Promise<JournalState | null> =>
      this.#journal.write({ ...report, inherited: this.#inherited && [...this.#inherited] });
    let state = await write();
    if (state === null) {
      this.#inherited = await sumInheritedUsage(redis, keyPrefix, this.#startedAt, signal);
      if (signal.aborted) return;
      state = (await write()) as JournalState;
    }
    this.#inherited = undefined;
    if (state.epoch !== this.#known?.epoch) this.#needsWitnesses = true;
    [this.#known, this.#unconfirmed, this.failure] = [state, null, null];
    for (const sibling of departed) await this.#writeDeparted(sibling, report);
    this.#hasLeft ||= isLast && isFlushed && this.#departed.size === 0;
  }

  /** The write that removes the process has no records, because the journal could not recognize its repetition. */
  async #writeDeparted(departed: DepartedReport, ownReport: object): Promise<void> {
    const { process, known, parts } = departed;
    for (const [index, [sequence, records]] of [...parts, [0, []] as const].entries()) {
      if (this.#isHandingOver || !this.#departed.has(departed)) return;
      const isLast = index === parts.length;
      // If the reply to the last write is lost, the records must not be written again.
      if (isLast) departed.parts = [];
      await this.#journal.write({
        ...ownReport,
        process,
        known,
        sequence,
        records,
        isFlushed: isLast,
        isLast,
      });
    }
    this.#departed.delete(departed);
  }
}
