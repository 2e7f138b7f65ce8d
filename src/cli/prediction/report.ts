/** Words the history of an edit and its prediction, and checks them against `--max-rejected`. */

import {
  findWorstPeriod,
  hasUpperBound,
  type PastEffect,
  type PastPeriod,
  type Uncertainty,
} from '../../check/limits/prediction/past-effect.ts';
import type {
  LimitPrediction,
  Range,
  UnpredictedLimit,
} from '../../check/limits/prediction/predict.ts';
import { DAY_MS, MINUTE_MS } from '../../core/counting/limit-history.ts';
import { formatCount, formatInteger } from '../../core/format-count.ts';
import { formatRoughDuration } from '../../core/rough-duration.ts';
import { ExitCode } from '../errors.ts';
import { formatRate } from '../output/output.ts';
import { formatTable } from '../output/table.ts';
import type { EditPrediction } from './predict-edit.ts';
import type { EditHistory } from './read-history.ts';

type NamedLimit = Pick<LimitPrediction, 'domain' | 'rule' | 'name'>;

const LIMITS_SHOWN_MAX = 50;
const NAMES_SHOWN_MAX = 5;
const CAUSES: Readonly<Record<UnpredictedLimit['cause'], string>> = {
  no_requests: 'no requests were seen',
  unknown_duration: 'only an active concurrency limit shows how long requests last',
};
const UNCERTAINTIES: Readonly<Record<Uncertainty, string>> = {
  other_counters: 'it changes more than the number',
  token_bucket: "a bucket's recorded levels miss clients that send steadily",
  lockout: 'a lockout rejects later requests too',
  other_replicas: "the other replicas' counts are missing",
  too_many_limits: 'the server has more active limits than it can record',
  long_window: 'the window is longer than the history, or than a day',
  few_requests: 'too few requests were counted',
  sliding_window: 'a sliding window rejects more of a burst than of steady traffic',
  uncounted: 'an earlier limit did not count what it rejected',
};
/** An observation with less than this fraction of the peak's traffic says little about the peak. */
const PEAK_RATIO_MIN = 0.5;

export function formatHistory({ limits, gaps }: EditHistory): string[] {
  const shown = limits.toSorted((a, b) => getWorst(b) - getWorst(a)).slice(0, LIMITS_SHOWN_MAX);
  return [
    ...shown.flatMap((limit) => [
      `History of ${formatLabel(limit, limits)} since ${limit.since.slice(0, 16).replace('T', ' ')} UTC:`,
      ...describePast(limit).map((line) => `    ${line}`),
    ]),
    ...(limits.length > shown.length ? [`and ${limits.length - shown.length} more`] : []),
    ...gaps.map((gap) => `The traffic history is not available: ${gap}`),
  ];
}

function getWorst(limit: PastEffect): number {
  return findWorstPeriod(limit, 'low').newlyRejected.low;
}

function describePast(limit: PastEffect): string[] {
  const { day, isConclusive, uncertainty } = limit;
  const worst = findWorstPeriod(limit, 'low');
  const periods = [...new Set([day, worst, findWorstPeriod(limit, isConclusive ? 'high' : 'low')])];
  const because = uncertainty === null ? '' : `because ${UNCERTAINTIES[uncertainty]}`;
  const lines = [];
  if (isConclusive || worst.newlyRejected.low > 0) {
    for (const period of periods)
      lines.push(`${describeLoss(limit, period)} (${formatCount(period.requests, 'request')})`);
    if (!isConclusive) lines.push(`the real share may be higher, ${because}`);
    else if (periods.some(({ newlyRejected }) => isShownAsRange(newlyRejected)))
      lines.push(`this is a range, ${because}`);
  } else lines.push(`cannot predict this edit, ${because}`, `the peak was ${describePeak(limit)}`);
  if (Date.parse(day.end) - Date.parse(day.start) < DAY_MS)
    lines.push('the history covers less than a day, so it may lack the daily peak');
  return lines;
}

/** For example, `would have rejected 64% on Monday from 14:00 to 15:00 UTC`. */
function describeLoss(limit: PastEffect, period: PastPeriod): string {
  const { newlyRejected: range } = period;
  const qualifier = limit.uncertainty === 'token_bucket' ? 'an estimated' : 'at least';
  const share = limit.isConclusive ? formatRange(range) : `${qualifier} ${formatShare(range.low)}`;
  return `would have rejected ${share} ${formatPeriod(limit, period)}`;
}

function findPeak({ day, hours }: PastEffect): PastPeriod {
  return hours.reduce((a, b) => (computeRate(b) > computeRate(a) ? b : a), day);
}

/** Returns requests per second. */
function computeRate({ requests, start, end }: PastPeriod): number {
  return (1000 * requests) / (Date.parse(end) - Date.parse(start) || 1);
}

function describePeak(limit: PastEffect): string {
  const peak = findPeak(limit);
  return `${formatRequestRate(computeRate(peak))} requests/s ${formatPeriod(limit, peak)}`;
}

function formatPeriod({ day }: PastEffect, period: PastPeriod): string {
  const start = new Date(period.start);
  const lengthMs = Date.parse(period.end) - start.getTime();
  if (period === day)
    return `in the last ${lengthMs < DAY_MS ? formatRoughDuration(Math.round(lengthMs / 1000)) : 'day'}`;
  const weekday = start.toLocaleDateString('en-US', { weekday: 'long', timeZone: 'UTC' });
  const end = new Date(Date.parse(period.end) + MINUTE_MS - 1).toISOString();
  const isToday = period.start.slice(0, 10) === day.end.slice(0, 10);
  return `${isToday ? 'today' : `on ${weekday}`} from ${period.start.slice(11, 16)} to ${end.slice(11, 16)} UTC`;
}

export function formatPrediction(prediction: EditPrediction): string[] {
  const { observedSeconds, sampledOneIn, limits, unpredicted, gaps, clients } = prediction;
  if (observedSeconds === 0) return [`No prediction: ${gaps.join('; ')}`];
  const shown = limits.slice(0, LIMITS_SHOWN_MAX);
  const [header = '', ...rows] = formatTable(
    ['LIMIT', '>REQUESTS/S', '>REJECTED NOW', '>AFTERWARD'],
    shown.map((limit) => [
      formatLabel(limit, limits),
      formatRequestRate(limit.requestsPerSecond),
      formatShare(limit.rejectedNow.low),
      limit.unlimitedPerSecond === limit.requestsPerSecond
        ? 'no limit'
        : formatRange(limit.rejectedAfter),
    ]),
  );
  const sample = sampledOneIn > 1 ? `, and 1 in ${sampledOneIn} clients of the busiest limits` : '';
  return [
    `Prediction from ${observedSeconds} s of traffic${sample}:`,
    ...(shown.length > 0 ? [header] : []),
    ...(limits.length + unpredicted.length + gaps.length === 0
      ? ['No limit would reject more']
      : []),
    ...shown.flatMap((limit, index) => [
      rows[index] ?? '',
      ...listNotes(limit, observedSeconds).map((note) => `    ${note}`),
    ]),
    ...(limits.length > shown.length ? [`and ${limits.length - shown.length} more`] : []),
    ...Object.entries(CAUSES).flatMap(([cause, text]) => {
      const some = unpredicted.filter((limit) => limit.cause === cause);
      return some.length === 0 ? [] : [`Not predicted, because ${text}: ${formatNames(some)}`];
    }),
    ...gaps.slice(0, NAMES_SHOWN_MAX).map((gap) => `The prediction is incomplete: ${gap}`),
    ...clients.countUnknown
      .slice(0, NAMES_SHOWN_MAX)
      .map((client) => `${client} was not compared: its count is unknown`),
    ...(prediction.isShadowMode
      ? ['SHADOW_MODE is set, so these requests are only counted as rejected']
      : []),
  ];
}

function listNotes(limit: LimitPrediction, observedSeconds: number): string[] {
  const {
    rejectedAfter: after,
    exceededAfter,
    mostAffected,
    clientsAffected,
    unlimitedPerSecond,
  } = limit;
  const worst = mostAffected.map(
    ({ descriptor, rejectedAfter }) => `${descriptor} (${formatRange(rejectedAfter)})`,
  );
  const more =
    clientsAffected > worst.length
      ? ` and ${formatInteger(clientsAffected - worst.length)} more`
      : '';
  return [
    worst.length > 0 && `most affected: ${worst.join(', ')}${more}`,
    isShownAsRange(after) &&
      'this is a range, because the clients may stop or keep sending after the observation',
    isShownAsRange(limit.rejectedNow) &&
      `if the clients keep sending, the active limit would come to reject ${formatShare(limit.rejectedNow.high)}`,
    limit.lacksHistory &&
      `the counters are new, so clients that return after more than ${observedSeconds} s are not predicted`,
    unlimitedPerSecond > 0 &&
      unlimitedPerSecond < limit.requestsPerSecond &&
      `${formatRate(unlimitedPerSecond)} requests/s lose their limit`,
    exceededAfter.high > after.high && `${formatRange(exceededAfter)} without shadow mode`,
    limit.isOverridden && 'includes an override, so the share may change when that expires',
  ].filter((note) => note !== false);
}

/** Returns the exit code for `--max-rejected`, and the reasons for any other code than 0. `max` is from 0 to 1. */
export function checkMaxRejected(
  history: EditHistory,
  prediction: EditPrediction | null,
  max: number,
): { code: ExitCode; reasons: string[] } {
  const flag = `--max-rejected ${Number((100 * max).toPrecision(10))}%`;
  // A minute of traffic must not overrule a conclusive history.
  const settled = new Set(history.settled.map(({ change }) => `${change.domain} ${change.rule}`));
  const isOpen = ({ domain, rule }: NamedLimit): boolean => !settled.has(`${domain} ${rule}`);
  const limits = prediction?.limits.filter(isOpen) ?? [];
  const describeNewRejections = (limit: LimitPrediction): string =>
    `${formatLabel(limit, limits)} would newly reject ${formatRange(limit.newlyRejected)} of its requests`;
  const listAbove = (end: keyof Range): string[] =>
    [
      ...history.limits.flatMap((limit) => describeExcess(limit, end, max, history)),
      ...limits.filter(({ newlyRejected }) => newlyRejected[end] > max).map(describeNewRejections),
    ].slice(0, NAMES_SHOWN_MAX);
  const over = listAbove('low').map((reason) => `${reason}, more than ${flag}`);
  if (over.length > 0) return { code: ExitCode.FAILED, reasons: over };
  const unseen =
    prediction?.unpredicted.filter((rule) => isOpen(rule) && !rule.isOnlyLoosened) ?? [];
  const { gaps = ['the history does not cover every change, and --for 0 skips the observation'] } =
    prediction ?? {};
  const doubts = [
    ...listAbove('high'),
    ...listQuietLimits(history, limits).slice(0, NAMES_SHOWN_MAX),
    ...(history.error === null ? [] : [`cannot read the traffic history: ${history.error}`]),
    ...limits
      .filter(
        (limit) => limit.lacksHistory && !limit.isOnlyLoosened && limit.newlyRejected.high <= max,
      )
      .slice(0, NAMES_SHOWN_MAX)
      .map(
        (limit) =>
          `${formatLabel(limit, limits)} has no stored counts yet. Deploy it in shadow mode first`,
      ),
    ...(unseen.length > 0 ? [`no prediction for ${formatNames(unseen)}`] : []),
    ...(history.isConclusive && prediction?.isOutdated !== true ? [] : gaps.slice(0, 1)),
  ];
  const reasons = doubts.map((doubt) => `cannot check ${flag}: ${doubt}`);
  return { code: doubts.length > 0 ? ExitCode.USAGE : ExitCode.OK, reasons };
}

/** Describes the worst period of a history, if that end of its range is above `max`. */
function describeExcess(
  limit: PastEffect,
  end: keyof Range,
  max: number,
  { limits }: EditHistory,
): string[] {
  const worst = findWorstPeriod(limit, end);
  if (worst.newlyRejected[end] <= max || (end === 'high' && !hasUpperBound(limit))) return [];
  const loss =
    end === 'low'
      ? describeLoss(limit, worst)
      : `would have rejected ${formatRange(worst.newlyRejected)} ${formatPeriod(limit, worst)}`;
  return [`${formatLabel(limit, limits)} ${loss}`];
}

/** Describes the limits that only the observation could pass, although it saw far less than their peak. */
function listQuietLimits(history: EditHistory, observed: readonly LimitPrediction[]): string[] {
  return history.unsettled.flatMap(({ rules, effect }) => {
    const rows = observed.filter(({ domain, rule }) => domain === effect.domain && rules.has(rule));
    const rate = rows.reduce((sum, row) => sum + row.requestsPerSecond, 0);
    const peakRate = computeRate(findPeak(effect));
    if (rows.length === 0 || rate >= PEAK_RATIO_MIN * peakRate) return [];
    return [
      `${formatLabel(effect, history.limits)} has ${formatRequestRate(rate)} requests/s now, but had ${describePeak(effect)}. Run the command at a busier time`,
    ];
  });
}

/** Adds the rule if several have the same name. */
function formatLabel(limit: NamedLimit, all: readonly NamedLimit[]): string {
  const { domain, name, rule } = limit;
  const isAmbiguous = all.some(
    (other) => other !== limit && other.domain === domain && other.name === name,
  );
  return `${domain} ${name}${isAmbiguous ? ` (${rule})` : ''}`;
}

function formatNames(limits: readonly UnpredictedLimit[]): string {
  const names = limits.slice(0, NAMES_SHOWN_MAX).map((limit) => formatLabel(limit, limits));
  const more = limits.length - names.length;
  return `${names.join('; ')}${more > 0 ? ` and ${formatInteger(more)} more` : ''}`;
}

function formatRequestRate(perSecond: number): string {
  return perSecond < 0.1 ? '<0.1' : formatRate(perSecond);
}

function isShownAsRange({ low, high }: Range): boolean {
  return formatShare(low) !== formatShare(high);
}

function formatRange({ low, high }: Range): string {
  const [from, to] = [formatShare(low), formatShare(high)];
  return from === to ? from : `${from} to ${to}`;
}

/** Only none is 0%, and only all is 100%. */
function formatShare(share: number): string {
  if (share > 0 && share < 0.01) return '<1%';
  return share > 0.99 && share < 1 ? '>99%' : `${Math.round(100 * share)}%`;
}
