/**
 * Decides from the fleet's history whether a limit harms its users. This is the only judge: `weir status` and the alert
 * repeat its verdict. docs/internals/edits.md explains it with an example.
 */
import {
  DAY_MS,
  type Episode,
  findStart,
  HOUR_MS,
  JUDGED_MINUTES,
  type LimitHistory,
  MINUTE_MS,
  type MinuteTraffic,
  sumCounts,
  sumMinutes,
  type TrafficCounts,
} from '../../core/counting/limit-history.ts';
import { countClients, type SampledClient } from '../../core/counting/lowest-hashes.ts';
import { convertRequests } from '../../core/limit-size.ts';
import type { LimitSize } from '../../core/limits-edit.ts';
import type { DurationMs, WallMs } from '../../core/time.ts';

/** Harm affects more than this fraction of a limit's requests. */
export const HARM_RATIO = 0.2;
/** Chance explains fewer requests than this. */
export const REQUESTS_MIN = 30;
/** So many clients can be one attacker, or can use up their quotas together by chance. */
export const FEW_CLIENTS = 3;
/** What "most" means, for clients and for requests. */
export const MOST_RATIO = 0.5;
/** In a new limit's first seconds, it has seen its heavy clients, but few of the others. */
const CLIENTS_SEEN_MS: DurationMs = 30_000;

/** Why the rejections may be harmless, which lowers a page to a ticket. */
export type Doubt = 'exception' | 'few' | 'attack' | 'coincidence' | 'used_up';

export interface Verdict {
  readonly cause: 'change' | 'blocks' | 'loss';
  /** The fraction of the requests that the harm affects. */
  readonly ratio: number;
  readonly doubt: Doubt | undefined;
  /** What the next verdict needs to know. */
  readonly episode?: Episode;
}

/** An edit or an override that reduced the limit. */
export interface Reduction {
  readonly atMs: WallMs;
  /** Null for a limit that is new. */
  readonly previous: LimitSize | null;
  /** The limit is a ban of one value, or was split from a limit that still serves other clients. */
  readonly isException: boolean;
}

export interface LimitFacts {
  readonly history: LimitHistory;
  /** The limit in effect, and how the history's minutes identify it. */
  readonly limit: LimitSize;
  readonly size: string;
  /** `none` is for `required_keys`. */
  readonly counters: 'shared' | 'perClient' | 'none';
  /** The limit can depend on the customer's record. */
  readonly hasPlans: boolean;
  readonly hitsPerRequest: number;
  readonly reduction: Reduction | null;
}

/** Returns null unless the limit rejects much that it would have allowed before its last change. */
export function judgeChange(facts: LimitFacts, now: WallMs): Verdict | null {
  const { history, reduction, size, counters } = facts;
  if (reduction === null) return null;
  // The seconds after a change can be filed under the minute before it.
  const since = history.minutes.filter(
    (row) => row.size === size && row.startMs + 2 * MINUTE_MS > reduction.atMs,
  );
  const rows = selectJudged(since, reduction, now);
  const recent = sumCounts(rows);
  const { requests, victims } = countNewlyRejected(facts, recent, rows.length);
  // An attack that both limits reject must not dilute the harm.
  const ratio = requests / (recent.allowed + requests);
  if (requests < REQUESTS_MIN || ratio <= HARM_RATIO) return null;
  const verdict = { cause: 'change', ratio, doubt: undefined } as const;
  if (reduction.isException) return { ...verdict, doubt: 'exception' };
  const clients = countClients(recent.clients);
  const isEarly = reduction.previous === null && now - reduction.atMs < CLIENTS_SEEN_MS;
  const isMany = !isEarly && victims > Math.max(FEW_CLIENTS, HARM_RATIO * clients);
  if (counters !== 'perClient' || isMany) return verdict;
  const isMost = victims > MOST_RATIO * clients;
  if (victims <= FEW_CLIENTS && !isMost) return { ...verdict, doubt: 'few' };
  // A new limit has no history that could show whether its few heavy clients are new too.
  if (reduction.previous === null && !isMost) return { ...verdict, doubt: 'attack' };
  const startMs = (since[0] as MinuteTraffic).startMs;
  const isAttack = isAttackSince(findEpisode(history, now), startMs);
  const isNewAttack =
    (since[0] === rows[0] && followsSurge(history, startMs)) ||
    (isAttackSince(history.episode, reduction.atMs) &&
      followsSurge(history, findStart(now, MINUTE_MS)));
  if (!isAttack && !isNewAttack) return verdict;
  return { ...verdict, doubt: 'attack', episode: { startMs, seenMs: now, doubt: 'attack' } };
}

/** Early in a minute, even an attacker is within the previous limit. So only a fresh change is judged on the current one. */
function selectJudged(since: MinuteTraffic[], { atMs }: Reduction, now: WallMs): MinuteTraffic[] {
  const currentMs = findStart(now, MINUTE_MS);
  const isFresh = now - (atMs || (since[0]?.startMs ?? 0)) < 2 * MINUTE_MS;
  return since.filter(
    ({ startMs }) =>
      startMs >= currentMs - JUDGED_MINUTES * MINUTE_MS && (isFresh || startMs < currentMs),
  );
}

function isAttackSince(episode: Episode | undefined, sinceMs: WallMs): boolean {
  return episode?.doubt === 'attack' && episode.seenMs >= sinceMs;
}

/**
 * The store does not count every rejected request, so some only seem to be within the previous limit. But no client can
 * lose more than the difference between the two limits. `victims` are the clients that stayed within the previous one.
 */
function countNewlyRejected(
  { reduction, limit, hasPlans }: LimitFacts,
  { newlyRejected, rejectedClients }: TrafficCounts,
  minutes: number,
): { readonly requests: number; readonly victims: number } {
  const previous = hasPlans || limit.windowMs === 0 ? null : reduction?.previous;
  const spanMs = minutes * MINUTE_MS;
  const stillAllowed = limit.windowMs > MINUTE_MS ? 0 : convertRequests(limit, spanMs);
  const lostMax = previous
    ? Math.max(convertRequests(previous, spanMs) - stillAllowed, previous.capacity - limit.capacity)
    : Infinity;
  let [seeming, real] = [0, 0];
  for (const [, , newly = 0] of rejectedClients) {
    seeming += newly;
    real += Math.min(newly, lostMax);
  }
  const isVictim = ([, rejected = 0, newly = 0, , excess = 0]: SampledClient): boolean =>
    newly > 0 && excess === 0 && rejected <= lostMax;
  const requests = seeming === 0 ? newlyRejected : (newlyRejected * real) / seeming;
  return { requests, victims: countClients(rejectedClients, isVictim) };
}

/** Whether most requests in the minute before `startMs` exceeded those of the last hour, or of earlier days' peaks. */
function followsSurge({ minutes, hours, sinceMs }: LimitHistory, startMs: WallMs): boolean {
  const totals = listMinutes(minutes, Math.max(sinceMs, startMs - HOUR_MS), startMs).map(
    ({ allowed, rejected }) => allowed + rejected,
  );
  const peaks = hours
    .filter((hour) => hour.startMs <= startMs - DAY_MS)
    .map(({ requests }) => (requests * MINUTE_MS) / HOUR_MS);
  const usual = Math.min(findQuartile(totals, 'lower'), Math.max(0, ...peaks) || Infinity);
  const surge = (totals.at(-1) ?? 0) - usual;
  return surge >= REQUESTS_MIN && surge > MOST_RATIO * (usual + surge);
}

/** Returns null unless more than a few clients are blocked, and they send much of the traffic. */
export function judgeBlocks({ history, size }: LimitFacts, now: WallMs): Verdict | null {
  const recent = sumLatest(history, size, now + MINUTE_MS);
  const ratio = recent.blocked / (recent.allowed + recent.rejected);
  const blocked = countClients(recent.rejectedClients, ([, , , requests = 0]) => requests > 0);
  if (recent.blocked < REQUESTS_MIN || ratio <= HARM_RATIO || blocked <= FEW_CLIENTS) return null;
  const isMost = blocked > MOST_RATIO * countClients(recent.clients);
  return {
    cause: 'blocks',
    ratio,
    doubt: isMost && !isBackground(history, now) ? undefined : 'few',
  };
}

/** Clients that were blocked long ago can outnumber the others at night. Their traffic is steady, and small by day. */
function isBackground(history: LimitHistory, now: WallMs): boolean {
  const judgedMs = JUDGED_MINUTES * MINUTE_MS;
  const latest = sumMinutes(history, now - judgedMs).blocked;
  const earlier = sumMinutes(history, 0, now - 2 * judgedMs).blocked;
  const hourly = history.hours.map(({ requests }) => requests);
  const usual = (findQuartile(hourly, 'upper') * judgedMs) / HOUR_MS;
  return earlier >= MOST_RATIO * latest && latest <= HARM_RATIO * usual;
}

/** Adds up the fewest minutes before `endMs` that have enough requests to be sure about `HARM_RATIO`. */
export function sumLatest({ minutes }: LimitHistory, size: string, endMs: WallMs): TrafficCounts {
  const rows: MinuteTraffic[] = [];
  let requests = 0;
  for (const row of minutes.toReversed()) {
    if (requests * HARM_RATIO >= REQUESTS_MIN) break;
    if (row.startMs < endMs - JUDGED_MINUTES * MINUTE_MS) break;
    if (row.size !== size || row.startMs + MINUTE_MS > endMs) continue;
    rows.push(row);
    requests += row.allowed + row.rejected;
  }
  return sumCounts(rows);
}

/** Returns the episode unless its rejections have ended. */
export function findEpisode({ episode }: LimitHistory, now: WallMs): Episode | undefined {
  return episode && now - episode.seenMs <= JUDGED_MINUTES * MINUTE_MS ? episode : undefined;
}

/** Requests per minute, without the deliberate rejections. */
export interface Rates {
  readonly allowed: number;
  readonly rejected: number;
}

/** Returns one element for each minute from `fromMs` to `toMs`, even if it had no request. */
export function listMinutes(rows: readonly MinuteTraffic[], fromMs: WallMs, toMs: WallMs): Rates[] {
  const startMs = findStart(fromMs, MINUTE_MS);
  const length = Math.max(0, (toMs - startMs) / MINUTE_MS);
  const minutes = Array.from({ length }, () => ({ allowed: 0, rejected: 0 }));
  for (const row of rows) {
    const minute = minutes[(row.startMs - startMs) / MINUTE_MS];
    if (minute === undefined) continue;
    minute.allowed += row.allowed;
    minute.rejected += row.rejected - row.deliberate;
  }
  return minutes;
}

/** Quartiles keep a burst or a lull from counting as usual. */
export function findQuartile(values: readonly number[], which: 'lower' | 'upper'): number {
  const index = (values.length - 1) >> 2;
  const sorted = Float64Array.from(values).sort();
  return sorted.at(which === 'lower' ? index : -1 - index) ?? 0;
}
