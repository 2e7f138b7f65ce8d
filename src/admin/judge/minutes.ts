/** Reads rates and sums from the minutes of a history. */
import { countRejectedClients } from '../../core/counting/client-rejections.ts';
import {
  type Episode,
  findStart,
  JUDGED_MINUTES,
  type LimitHistory,
  MINUTE_MS,
  type MinuteTraffic,
  sumCounts,
  type TrafficCounts,
} from '../../core/counting/limit-history.ts';
import { countClients } from '../../core/counting/lowest-hashes.ts';
import type { WallMs } from '../../core/time.ts';
import { HARM_RATIO, MOST_RATIO, REQUESTS_MIN } from './facts.ts';

/** Requests per minute, without the deliberate rejections. */
export interface Rates {
  readonly allowed: number;
  readonly rejected: number;
}

/** Returns the rows of each minute from `fromMs` to `toMs`. A minute without requests has none. */
export function groupMinutes(
  { minutes }: LimitHistory,
  fromMs: WallMs,
  toMs: WallMs,
): MinuteTraffic[][] {
  const startMs = findStart(fromMs, MINUTE_MS);
  const length = Math.max(0, (toMs - startMs) / MINUTE_MS);
  const groups = Array.from({ length }, (): MinuteTraffic[] => []);
  for (const row of minutes) groups[(row.startMs - startMs) / MINUTE_MS]?.push(row);
  return groups;
}

/** Returns one element for each minute from `fromMs` to `toMs`, even if it had no request. */
export function listRates(history: LimitHistory, fromMs: WallMs, toMs: WallMs): Rates[] {
  return groupMinutes(history, fromMs, toMs).map((rows) => ({
    allowed: rows.reduce((sum, { allowed }) => sum + allowed, 0),
    rejected: rows.reduce((sum, { rejected, deliberate }) => sum + rejected - deliberate, 0),
  }));
}

export function average(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value, 0) / values.length;
}

export function averageRates(minutes: readonly Rates[]): Rates {
  return {
    allowed: average(minutes.map(({ allowed }) => allowed)),
    rejected: average(minutes.map(({ rejected }) => rejected)),
  };
}

/** Quartiles keep a burst or a lull from counting as usual. */
export function findQuartile(values: readonly number[], which: 'lower' | 'upper'): number {
  const index = (values.length - 1) >> 2;
  const sorted = Float64Array.from(values).sort();
  return sorted.at(which === 'lower' ? index : -1 - index) ?? 0;
}

/** Adds up the fewest minutes before `endMs` that have enough requests to be sure about `HARM_RATIO`. */
export function sumLatest(
  { minutes }: LimitHistory,
  version: string,
  endMs: WallMs,
): TrafficCounts {
  const rows: MinuteTraffic[] = [];
  let requests = 0;
  for (const row of minutes.toReversed()) {
    if (requests * HARM_RATIO >= REQUESTS_MIN) break;
    if (row.startMs < endMs - JUDGED_MINUTES * MINUTE_MS) break;
    if (row.size !== version || row.startMs + MINUTE_MS > endMs) continue;
    rows.push(row);
    requests += row.allowed + row.rejected;
  }
  return sumCounts(rows);
}

/** A load balancer that hides every client is 1 of 1. So is a shared counter, for which the result means nothing. */
export function rejectsMostClients({ clients, rejectedClients }: TrafficCounts): boolean {
  return countRejectedClients(rejectedClients) > MOST_RATIO * countClients(clients);
}

/** Returns the episode unless its rejections have ended. */
export function findEpisode({ episode }: LimitHistory, now: WallMs): Episode | undefined {
  return episode && now - episode.seenMs <= JUDGED_MINUTES * MINUTE_MS ? episode : undefined;
}
