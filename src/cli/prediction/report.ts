/** Words a prediction, and checks it against `--max-rejected`. */

import type {
  LimitPrediction,
  Range,
  UnpredictedLimit,
} from '../../check/limits/prediction/predict.ts';
import { formatInteger } from '../../core/format-count.ts';
import { ExitCode } from '../errors.ts';
import { formatRate } from '../output/output.ts';
import { formatTable } from '../output/table.ts';
import type { EditPrediction } from './predict-edit.ts';

const LIMITS_SHOWN_MAX = 50;
const NAMES_SHOWN_MAX = 5;
const CAUSES: Readonly<Record<UnpredictedLimit['cause'], string>> = {
  no_requests: 'no requests were seen',
  unknown_duration: 'only an active concurrency limit shows how long requests last',
};

export function formatPrediction(prediction: EditPrediction): string[] {
  const { observedSeconds, sampledOneIn, limits, unpredicted, gaps, clients } = prediction;
  if (observedSeconds === 0) return [`No prediction: ${gaps.join('; ')}`];
  const shown = limits.slice(0, LIMITS_SHOWN_MAX);
  const [header = '', ...rows] = formatTable(
    ['LIMIT', '>REQUESTS/S', '>REJECTED NOW', '>AFTERWARD'],
    shown.map((limit) => [
      formatLabel(limit, limits),
      limit.requestsPerSecond < 0.1 ? '<0.1' : formatRate(limit.requestsPerSecond),
      formatRange(limit.rejectedNow),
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
    after.high > after.low &&
      'the higher share applies if the current clients keep sending at this rate',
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
  prediction: EditPrediction,
  max: number,
): { code: ExitCode; reasons: string[] } {
  const { limits, unpredicted, gaps, isOnlyLoosened } = prediction;
  const flag = `--max-rejected ${Number((100 * max).toPrecision(10))}%`;
  const describe = (limit: LimitPrediction): string =>
    `${formatLabel(limit, limits)} would newly reject ${formatRange(limit.newlyRejected)} of its requests`;
  const over = limits.filter(({ newlyRejected }) => newlyRejected.low > max);
  if (over.length > 0) {
    const reasons = over
      .slice(0, NAMES_SHOWN_MAX)
      .map((limit) => `${describe(limit)}, more than ${flag}`);
    return { code: ExitCode.FAILED, reasons };
  }
  const unseen = unpredicted.filter((limit) => !limit.isOnlyLoosened);
  const doubts = [
    ...limits
      .filter(({ newlyRejected }) => newlyRejected.high > max)
      .slice(0, NAMES_SHOWN_MAX)
      .map(describe),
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
    ...(isOnlyLoosened ? [] : gaps.slice(0, 1)),
  ];
  const reasons = doubts.map((doubt) => `cannot check ${flag}: ${doubt}`);
  return { code: doubts.length > 0 ? ExitCode.USAGE : ExitCode.OK, reasons };
}

/** Adds the rule if several have the same name. */
function formatLabel(
  limit: LimitPrediction | UnpredictedLimit,
  all: readonly (typeof limit)[],
): string {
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

function formatRange({ low, high }: Range): string {
  return low === high ? formatShare(low) : `${formatShare(low)} to ${formatShare(high)}`;
}

/** Only none is 0%, and only all is 100%. */
function formatShare(share: number): string {
  if (share > 0 && share < 0.01) return '<1%';
  return share > 0.99 && share < 1 ? '>99%' : `${Math.round(100 * share)}%`;
}
