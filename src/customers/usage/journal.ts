/**
 * The usage journal is the evidence from which a listing tells whether usage is complete. It is one Redis hash without a
 * TTL, so `volatile-*` policies cannot evict it. usage-journal.lua maintains it. Each field but `state` holds a
 * JournalRecord:
 *
 *   state            since when usage has been recorded, and the run ID of the server that last held the journal
 *   total PERIOD     the hits that the period's rows must add up to. They are added after the rows have them
 *   process NAME     a recording process. It has written all usage before `from`, and reported last at `to`. `hits` is
 *                    the number of its last report. A clean stop removes the field, and silence makes it expire
 *   NOTE ID          a gap. ID is a PERIOD if the gap concerns only that period
 *
 * PERIOD is the scope of the period's `allowed` counters. In a total, the expiry follows it.
 */
import { rethrowAsUnavailable } from '../../core/operation-error.ts';
import type { DurationMs, WallMs } from '../../core/time.ts';
import type { UsageNote } from '../../core/usage-notes.ts';
import { getErrorReply } from '../../counters/redis/redis-commands.ts';
import { loadScript } from '../../counters/redis/scripts/load.ts';
import { type SharedCommands, shareCommands } from '../../counters/redis/shared-commands.ts';
import { pause } from '../../runtime/waits.ts';
import type { RedisSettings } from '../../settings/settings.ts';
import { resolveRedisForKey } from '../../telemetry/events/event-redis.ts';

/** `hits` is 0 if the size is unknown. `expiresAt` is 0 for a process that still reports. */
export type JournalRecord = readonly [from: WallMs, to: WallMs, hits: number, expiresAt: WallMs];

/** By field. */
export type Records = Map<string, JournalRecord>;

/** The script keeps further fields, which a process only sends back. */
export interface JournalState {
  /** 0 if the journal continues the usage of a release without a journal. */
  readonly since: WallMs;
  /** The time of the last report. */
  readonly at: WallMs;
  readonly runId: string;
  /** Changes when the journal is created, or is found on another server or in an earlier state. */
  readonly epoch: string;
}

export interface JournalEntry {
  readonly kind: UsageNote | 'total';
  readonly id: string;
  readonly from: WallMs;
  readonly to: WallMs;
  readonly hits: number;
}

/** A process that has not reported for this long may have ended. It is also longer than a usage write can be in flight. */
export const SILENCE_MS_MAX: DurationMs = 3000;
/** After an outage, a listing waits this long for the processes to report, so that it shows no gap that is about to close. */
const SETTLE_MS_MAX: DurationMs = 1500;
const SETTLE_POLL_MS = 100;
const SCAN_COUNT = 500;
/** Bounds the memory during an outage, and the time for which a report occupies Redis. */
const RECORDS_MAX = 5000;
const SCRIPT = loadScript('usage-journal');

export function addRecord(
  records: Records,
  field: string,
  [from, to, hits, expiresAt]: JournalRecord,
): void {
  const target = records.size < RECORDS_MAX || records.has(field) ? field : 'unverified full';
  const old = records.get(target) ?? [from, to, 0, 0];
  records.set(target, [
    Math.min(old[0], from),
    Math.max(old[1], to),
    old[2] + hits,
    Math.max(old[3], expiresAt),
  ]);
}

/** Limits with different `keep_periods` can share a scope, and each total must expire with its own counters. */
export function addTotal(records: Records, period: string, record: JournalRecord): void {
  addRecord(records, `total ${period}${record[3]}`, record);
}

export class UsageJournal {
  readonly #key: string;
  readonly #redis: SharedCommands;

  constructor(settings: RedisSettings, keyPrefix: string) {
    this.#key = `${keyPrefix}weir:usage-journal`;
    this.#redis = shareCommands(settings, resolveRedisForKey(settings, this.#key));
  }

  /** Resolves to null if the journal must be created first. Rejects with a RedisCommandError. */
  async write(report: object): Promise<JournalState | null> {
    return JSON.parse((await this.#runScript(JSON.stringify(report))) ?? 'null');
  }

  /** Returns the totals and the gaps as of `now`. Rejects with an OperationError. */
  async read(now: WallMs): Promise<JournalEntry[]> {
    const timeout = AbortSignal.timeout(SETTLE_MS_MAX);
    const mayClose = ({ kind, to }: JournalEntry): boolean =>
      (kind === 'unflushed_hits' || kind === 'redis_restarted') && to > now - SILENCE_MS_MAX;
    try {
      for (;;) {
        const entries = await this.#readEntries(now);
        if (timeout.aborted || !entries.some(mayClose)) return entries;
        await pause(SETTLE_POLL_MS, timeout);
      }
    } catch (error) {
      if (!getErrorReply(error).startsWith('NOPERM')) return rethrowAsUnavailable(error);
      return [{ kind: 'unverified', id: '', from: 0, to: now, hits: 0 }];
    }
  }

  close(): void {
    this.#redis.close();
  }

  async #readEntries(now: WallMs): Promise<JournalEntry[]> {
    const fields = await this.#readFields();
    const state = JSON.parse(fields.get('state') ?? 'null') as JournalState | null;
    fields.delete('state');
    const entries: JournalEntry[] = [];
    const addGap = (kind: UsageNote, from: WallMs, to: WallMs): unknown =>
      entries.push({ kind, id: '', from, to, hits: 0 });
    if (state?.since !== 0) addGap('partial_period', 0, state?.since ?? now);
    if (state !== null && state.runId !== (await this.#runScript()))
      addGap('redis_restarted', state.at, now);
    for (const [field, text] of fields) {
      const [from, to, hits, expiresAt] = JSON.parse(text) as JournalRecord;
      const kind = field.slice(0, field.indexOf(' ')) as JournalEntry['kind'] | 'process';
      if (expiresAt > 0 && expiresAt <= now) continue;
      if (kind !== 'process')
        entries.push({ kind, id: field.slice(kind.length + 1), from, to, hits });
      else if (now - from > SILENCE_MS_MAX)
        addGap('unflushed_hits', from - SILENCE_MS_MAX, expiresAt > 0 ? to : now);
    }
    return entries;
  }

  async #readFields(): Promise<Map<string, string>> {
    const fields = new Map<string, string>();
    let cursor = '0';
    do {
      const reply = await this.#redis.call('HSCAN', [this.#key, cursor, 'COUNT', SCAN_COUNT]);
      const [next, texts] = reply as [string, string[]];
      for (let at = 0; at < texts.length; at += 2)
        fields.set(texts[at] as string, texts[at + 1] as string);
      cursor = next;
    } while (cursor !== '0');
    return fields;
  }

  async #runScript(...args: string[]): Promise<string | null> {
    const rest = [1, this.#key, ...args];
    const reply = await this.#redis
      .call('EVALSHA', [SCRIPT.sha, ...rest])
      .catch((error: unknown) => {
        if (!getErrorReply(error).startsWith('NOSCRIPT')) throw error;
        return this.#redis.call('EVAL', [SCRIPT.text, ...rest]);
      });
    return reply as string | null;
  }
}
