/** Finds harm that an edit or an override does, by counting the rejected requests that the previous limit allowed. */
import { countRejectedClients, decodeRejections } from '../../core/counting/client-rejections.ts';
import {
  findStart,
  JUDGED_MINUTES,
  MINUTE_MS,
  type MinuteTraffic,
  sumCounts,
  type TrafficCounts,
} from '../../core/counting/limit-history.ts';
import { countClients } from '../../core/counting/lowest-hashes.ts';
import { convertRequests } from '../../core/limit-size.ts';
import type { WallMs } from '../../core/time.ts';
import { findDoubt } from './doubts.ts';
import { HARM_RATIO, type LimitFacts, REQUESTS_MIN } from './facts.ts';
import type { ChangeVerdict } from './verdict.ts';

/** Returns null unless the limit rejects much that it would have allowed before its last change. */
export function judgeChange(facts: LimitFacts, now: WallMs): ChangeVerdict | null {
  const { history, reduction, version } = facts;
  if (reduction === null) return null;
  // The seconds after an edit can be filed under the minute before it.
  const fromMs = reduction.kind === 'edit' ? reduction.atMs - 2 * MINUTE_MS : -Infinity;
  const since = history.minutes.filter((row) => row.size === version && row.startMs > fromMs);
  const startMs = since[0]?.startMs;
  if (startMs === undefined) return null;

  // Clearing the override that ended an incident brings its limit back, but must not bring its harm back.
  const repairedMs = history.incident?.replacedSize === version ? history.incident.seenMs : 0;
  const changedMs = reduction.kind === 'edit' ? reduction.atMs : startMs;
  const rows = selectJudged(since, changedMs, now).filter((row) => row.startMs >= repairedMs);
  const counts = sumCounts(rows);
  const { requests, victims } = countHarm(counts, computeLossMax(facts, rows.length));
  // An attack that both limits reject must not dilute the harm.
  const ratio = requests / (counts.allowed + requests);
  if (requests < REQUESTS_MIN || ratio <= HARM_RATIO) return null;

  const doubt = findDoubt('change', {
    ...facts,
    reduction,
    now,
    startMs,
    isStartJudged: since[0] === rows[0],
    clients: countClients(counts.clients),
    victims,
  });
  const lastMs = rows.findLast(({ newlyRejected }) => newlyRejected > 0)?.startMs ?? startMs;
  const verdict = { cause: 'change', ratio, doubt, lastMs } as const;
  return doubt === 'attack' ? { ...verdict, episode: { startMs, seenMs: now, doubt } } : verdict;
}

/** Early in a minute, even an attacker is within the previous limit. So only a fresh change is judged on the current one. */
function selectJudged(since: MinuteTraffic[], changedMs: WallMs, now: WallMs): MinuteTraffic[] {
  const currentMs = findStart(now, MINUTE_MS);
  const isFresh = now - changedMs < 2 * MINUTE_MS;
  return since.filter(
    ({ startMs }) =>
      startMs >= currentMs - JUDGED_MINUTES * MINUTE_MS && (isFresh || startMs < currentMs),
  );
}

/** Returns the most requests that the change can cost one client in so many minutes: the difference between the limits. */
function computeLossMax({ reduction, limit, hasPlans }: LimitFacts, minutes: number): number {
  const previous = reduction?.previous;
  if (!previous || hasPlans || limit.windowMs === 0) return Infinity;
  const spanMs = minutes * MINUTE_MS;
  const stillAllowed = limit.windowMs > MINUTE_MS ? 0 : convertRequests(limit, spanMs);
  const byRate = convertRequests(previous, spanMs) - stillAllowed;
  return Math.max(byRate, previous.capacity - limit.capacity);
}

/**
 * The store does not count every rejected request, so some only seem to be within the previous limit. `lossMax` removes
 * those. `victims` are the clients that stayed within the previous limit.
 */
function countHarm(
  counts: TrafficCounts,
  lossMax: number,
): { readonly requests: number; readonly victims: number } {
  const losses = counts.rejectedClients.map((client) => decodeRejections(client).newlyRejected);
  const seeming = losses.reduce((sum, loss) => sum + loss, 0);
  const real = losses.reduce((sum, loss) => sum + Math.min(loss, lossMax), 0);
  return {
    requests: seeming === 0 ? counts.newlyRejected : (counts.newlyRejected * real) / seeming,
    victims: countRejectedClients(
      counts.rejectedClients,
      ({ rejected, newlyRejected, overPrevious }) =>
        newlyRejected > 0 && overPrevious === 0 && rejected <= lossMax,
    ),
  };
}
