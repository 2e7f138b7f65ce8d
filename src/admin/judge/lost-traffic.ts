/**
 * The part of the judge for harm without a change of the limit, as when a load balancer hides the clients' addresses. An
 * attack adds rejections, but harm also removes allowed traffic. So the loss is the smaller of those two changes.
 */
import {
  DAY_MS,
  findStart,
  JUDGED_MINUTES,
  MINUTE_MS,
  sumMinutes,
  type TrafficCounts,
} from '../../core/counting/limit-history.ts';
import { countClients, SAMPLED_CLIENTS_MAX } from '../../core/counting/lowest-hashes.ts';
import type { DurationMs, WallMs } from '../../core/time.ts';
import {
  type Doubt,
  FEW_CLIENTS,
  findEpisode,
  findQuartile,
  HARM_RATIO,
  type LimitFacts,
  listMinutes,
  MOST_RATIO,
  type Rates,
  REQUESTS_MIN,
  sumLatest,
  type Verdict,
} from './harm.ts';

/** One minute covers a whole window of a per-minute limit. Sparse traffic needs the longer period. */
const PERIODS_IN_MINUTES = [1, 5];
const USUAL_MINUTES = 30;
/** Replicas that reject nothing report a minute at their next poll, so until then its allowed requests seem lost. */
const REPORTING_MS: DurationMs = 10_000;

/** Returns null unless the limit rejects traffic that it usually allows. */
export function judgeLoss(facts: LimitFacts, now: WallMs): Verdict | null {
  const { history, size, counters } = facts;
  const endMs = findStart(now - (counters === 'shared' ? 0 : REPORTING_MS), MINUTE_MS);
  const continued = continueLoss(facts, endMs, now);
  if (continued !== null) return continued;
  for (const length of PERIODS_IN_MINUTES) {
    const startMs = endMs - length * MINUTE_MS;
    const fromMs = Math.max(history.sinceMs, startMs - USUAL_MINUTES * MINUTE_MS);
    const minutes = listMinutes(history.minutes, fromMs, endMs);
    const isResized = history.minutes.some((row) => row.startMs >= startMs && row.size !== size);
    if (minutes.length <= length || isResized) continue;
    const usual = measureUsual(minutes.slice(0, -length), length);
    const counts = sumMinutes(history, startMs, endMs);
    const recent = isolateRegulars(facts, usual, counts, average(minutes.slice(-length)));
    const lost = Math.min(usual.allowed - recent.allowed, recent.rejected - usual.rejected);
    if (lost <= HARM_RATIO * usual.allowed || lost * length < REQUESTS_MIN) continue;
    const loss = { minutes, length, usual, counts, lost, startMs };
    if (isOwnQuota(facts, loss)) continue;
    const doubt = findDoubt(facts, loss);
    const episode = { startMs, seenMs: now, usual, ...(doubt && { doubt }) };
    return { cause: 'loss', ratio: lost / usual.allowed, doubt, episode };
  }
  return null;
}

/** Whether the traffic had settled under the limit in effect before the loss began. */
export function beginsAfterChange(facts: LimitFacts, loss: Verdict | null): boolean {
  const { history, size, reduction } = facts;
  // An override has no time, but the history shows the last minute with another size.
  const resizedMs = history.minutes.findLast((row) => row.size !== size)?.startMs ?? 0;
  const changedMs = Math.max(reduction?.atMs ?? 0, resizedMs);
  return (loss?.episode?.startMs ?? 0) - changedMs > JUDGED_MINUTES * MINUTE_MS;
}

/** A loss lasts although the history comes to see it as usual. After a day, it is taken to be deliberate. */
function continueLoss(facts: LimitFacts, endMs: WallMs, now: WallMs): Verdict | null {
  const { history, size } = facts;
  const ongoing = findEpisode(history, now);
  if (ongoing?.usual === undefined || now - ongoing.startMs > DAY_MS) return null;
  const { usual, startMs } = ongoing;
  const counts = sumLatest(history, size, endMs);
  const last = average(listMinutes(history.minutes, endMs - MINUTE_MS, endMs));
  const rejected = counts.rejected - counts.deliberate;
  const ratio =
    rejected / (counts.allowed + rejected) - usual.rejected / (usual.allowed + usual.rejected);
  // Half of the threshold keeps the verdict steady. If the usual traffic is back, what remains is an attack.
  const { allowed } = isolateRegulars(facts, usual, counts, last);
  if (!(ratio > HARM_RATIO / 2) || allowed > (1 - HARM_RATIO / 2) * usual.allowed) return null;
  const doubt = rejectsMostClients(counts) ? undefined : (ongoing.doubt as Doubt | undefined);
  const episode = { startMs, seenMs: now, usual, ...(doubt && { doubt }) };
  return { cause: 'loss', ratio, doubt, episode };
}

interface Loss {
  /** The usual minutes, and then the `length` minutes from `startMs` that have the loss. */
  readonly minutes: readonly Rates[];
  readonly length: number;
  readonly startMs: WallMs;
  readonly usual: Rates;
  readonly counts: TrafficCounts;
  /** Requests per minute. */
  readonly lost: number;
}

function measureUsual(minutes: readonly Rates[], length: number): Rates {
  const periods = Array.from({ length: Math.floor(minutes.length / length) || 1 }, (_, index) =>
    average(minutes.slice(-(index + 1) * length).slice(0, length)),
  );
  const rejected = findQuartile(
    periods.map((period) => period.rejected),
    'upper',
  );
  // If an attack has become usual, so have the requests that its clients are allowed. Its first period is no measure of
  // those, because the attackers then still have their whole quotas.
  const alike = periods.filter((period) => period.rejected + REQUESTS_MIN >= MOST_RATIO * rejected);
  return {
    allowed: findQuartile(
      (alike.length > 1 ? alike : periods).map(({ allowed }) => allowed),
      'lower',
    ),
    rejected,
  };
}

/**
 * A shared counter rejects everyone alike, so a newcomer who fills it crowds out the usual traffic. The chance of a
 * rejection is averaged over time, so that a short burst hardly moves it.
 */
function isolateRegulars(
  { counters }: LimitFacts,
  usual: Rates,
  { rejectedPercents, readings }: TrafficCounts,
  recent: Rates,
): Rates {
  const sent = usual.allowed + usual.rejected;
  const rejected = (sent * rejectedPercents) / 100 / readings;
  const isCrowded = counters === 'shared' && sent - rejected < recent.allowed;
  return isCrowded ? { allowed: sent - rejected, rejected } : recent;
}

/**
 * Clients that use up their own quota lose traffic too, but no more than their limit let them have. A larger loss, or
 * the disappearance of the other clients, means that those clients' requests are being counted as theirs.
 */
function isOwnQuota(facts: LimitFacts, { minutes, length, counts, lost, startMs }: Loss): boolean {
  const { counters, history, limit, hasPlans, hitsPerRequest } = facts;
  if (counters !== 'perClient' || rejectsMostClients(counts)) return false;
  const earlierMs = startMs - 2 * length * MINUTE_MS;
  const before = countClients(sumMinutes(history, earlierMs, startMs - length * MINUTE_MS).clients);
  const haveOthersGone = countClients(counts.clients) < HARM_RATIO * before;
  if (before >= SAMPLED_CLIENTS_MAX && haveOthersGone) return false;
  const clients = countRejectedClients(counts);
  // Slots have no rate, and a customer who was moved to a smaller plan had more than the limit now allows.
  if ((limit.windowMs === 0 || hasPlans) && clients <= FEW_CLIENTS) return true;
  if (limit.windowMs === 0) return false;
  // A client can have had the limit's rate, and one more quota spread over most of the usual minutes.
  const lastedMinutes = Math.max(1, MOST_RATIO * (minutes.length - length));
  const perMinute = counts.quota * (MINUTE_MS / limit.windowMs + 1 / lastedMinutes);
  return lost <= (Math.min(clients, FEW_CLIENTS) * perMinute) / hitsPerRequest;
}

function findDoubt({ counters, limit }: LimitFacts, loss: Loss): Doubt | undefined {
  if (counters === 'perClient')
    return !rejectsMostClients(loss.counts) && isCoincidence(loss) ? 'coincidence' : undefined;
  // The usual traffic can use up a long window, and the counter may be one customer's own.
  const { allowed, rejected } = average(loss.minutes.slice(-loss.length));
  const added = 1 - (loss.usual.allowed + loss.usual.rejected) / (allowed + rejected);
  const isUsedUp = counters === 'shared' && limit.windowMs > MINUTE_MS && added <= MOST_RATIO;
  return isUsedUp ? 'used_up' : undefined;
}

/**
 * Users who leave while an attack is being rejected give the same totals as harm. But harm turns allowed requests into
 * rejected ones, so no minute since just before the rejections has most of one change without the other.
 */
function isCoincidence({ minutes, length, usual }: Loss): boolean {
  const recent = average(minutes.slice(-length));
  const measure = (minute: Rates, field: keyof Rates): number =>
    Math.min(1, Math.max(0, (minute[field] - usual[field]) / (recent[field] - usual[field])));
  const latest = minutes.slice(-JUDGED_MINUTES);
  const lastCalm = latest.findLastIndex((minute) => measure(minute, 'rejected') < HARM_RATIO);
  return latest.slice(Math.max(0, lastCalm)).some((minute) => {
    const gap = Math.abs(measure(minute, 'allowed') - measure(minute, 'rejected'));
    return gap > 2 * HARM_RATIO;
  });
}

function countRejectedClients({ rejectedClients }: TrafficCounts): number {
  return countClients(rejectedClients, ([, rejected = 0]) => rejected > 0);
}

function rejectsMostClients(counts: TrafficCounts): boolean {
  const rejected = countRejectedClients(counts);
  return rejected > FEW_CLIENTS && rejected > MOST_RATIO * countClients(counts.clients);
}

function average(minutes: readonly Rates[]): Rates {
  const mean = (field: keyof Rates): number =>
    minutes.reduce((sum, minute) => sum + minute[field], 0) / minutes.length;
  return { allowed: mean('allowed'), rejected: mean('rejected') };
}
