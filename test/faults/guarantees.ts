/** Assertions for the guarantees that Weir gives callers during any Redis fault. */
import { expect } from 'vitest';
import { expectFasterThan, expectTiming } from '../support/timing.ts';
import { countAnswersByUser, type LoadResult, listAnswers, sum } from './harness.ts';
import { computeLateShares } from './late-shares.ts';
import { isLong, PROFILE } from './profile.ts';
import { recordRow } from './record.ts';

export interface GuaranteeOptions {
  /** The row name in the results of a long run. */
  readonly row: string;
  /** Acceptable outcomes. The default is OK only. */
  readonly outcomes?: readonly string[];
  /** The callers' deadline, if shorter than REDIS_TIMEOUT. */
  readonly deadlineMs?: number;
  readonly recoveryMs?: number;
}

/** Asserts that every call had a timely, acceptable response and that memory stayed bounded. */
export function expectGuarantees(result: LoadResult, options: GuaranteeOptions): void {
  const { report, monitor } = result;
  const { outcomes = ['OK'], deadlineMs = PROFILE.deadlineMs, recoveryMs } = options;
  if (isLong) recordRow(result, { row: options.row, deadlineMs, recoveryMs: recoveryMs ?? null });
  const summary = report.summary();
  const wrong = Object.keys(summary.outcomes).filter((outcome) => !outcomes.includes(outcome));
  expect(wrong, JSON.stringify(summary.outcomes)).toEqual([]);
  for (const { overMs, shareMax } of PROFILE.late) {
    const late = computeLateShares(report, deadlineMs, overMs);
    expectTiming(() =>
      expect(
        late.calls,
        `share of calls later than ${deadlineMs} + ${overMs} ms`,
      ).toBeLessThanOrEqual(shareMax + 2 * late.controls),
    );
  }
  expect(monitor.growthBytes).toBeLessThan(PROFILE.growthBytesMax);
  if (recoveryMs !== undefined) expectFasterThan(recoveryMs, PROFILE.recoveryMsMax);
}

/** Asserts that the metrics report each locally allowed hit as replayed or confirmed, exactly once. */
export function expectAccountedFor({ report, monitor }: LoadResult): void {
  const answers = [...listAnswers(report)];
  const admitted = answers.filter(
    ({ degraded, outcome }) => degraded !== null && outcome === 'OK',
  ).length;
  // These calls may have been counted, but their deadline had passed.
  const abandoned = answers.filter(({ outcome }) => outcome === 'reset').length;
  const { replayed, confirmed, lost, unknown } = monitor.local;
  expect({ lost, unknown }).toEqual({ lost: 0, unknown: 0 });
  expect(replayed + confirmed).toBeGreaterThanOrEqual(admitted);
  expect(replayed + confirmed).toBeLessThanOrEqual(admitted + abandoned);
}

/** Asserts that no hit was lost or charged twice in Redis. */
export function expectAllCounted({ report }: LoadResult, counted: readonly number[]): void {
  const sent = countAnswersByUser(report, () => true);
  expectCounts(counted, sent);
}

/** Reports only the users whose counts differ. */
export function expectCounts(counted: readonly number[], expected: readonly number[]): void {
  const wrong = expected.flatMap((count, user) =>
    counted[user] === count ? [] : [`user-${user}: ${counted[user]} counted, ${count} expected`],
  );
  expect(wrong).toEqual([]);
}

/** The replication lag that a sudden primary failure may lose. */
const LAG_MS_MAX = 200;
/** The maximum time from a promotion until the service leaves the old primary. The Sentinels report it only later. */
const LEAVE_MS_MAX = 500;

export interface FailoverResult {
  /** Counts by user on the primaries after the failover. */
  readonly counted: readonly number[];
  readonly causedMs: number;
  /** When the final primary was promoted. Infinity if there were several promotions. */
  readonly untilMs: number;
  /** When the service left an old primary that kept accepting writes. It may also have taken replayed hits. */
  readonly leftMs?: number | undefined;
}

/**
 * Asserts that nothing was counted twice, that the service reports exactly the missing hits as lost, and that only hits
 * near the failover are missing.
 */
export function expectCleanFailover(
  { report, monitor }: LoadResult,
  failover: FailoverResult,
): void {
  const { counted, causedMs, untilMs, leftMs = -Infinity } = failover;
  const sent = countAnswersByUser(report, () => true);
  const doubled = counted.flatMap((count, user) =>
    count > (sent[user] as number) ? [`user-${user}: ${count} counted, ${sent[user]} sent`] : [],
  );
  expect(doubled).toEqual([]);
  const mayBeMissing = countAnswersByUser(report, ({ sentMs, answeredMs, degraded }) => {
    const isExposed = sentMs < leftMs || (degraded === null && answeredMs < untilMs + LAG_MS_MAX);
    return isExposed && answeredMs > causedMs - LAG_MS_MAX;
  });
  if (untilMs !== Infinity) expectFasterThan(leftMs - untilMs, LEAVE_MS_MAX);
  const missing = sum(sent) - sum(counted);
  expect(missing).toBeLessThanOrEqual(sum(mayBeMissing));
  const reportedLost = monitor.last.sum('weir_redis_lost_hits_total');
  // The second new primary may have hits that the first one lacked.
  if (untilMs === Infinity) expect(reportedLost).toBeGreaterThanOrEqual(missing);
  else expect(reportedLost).toBe(missing);
  const { lost, unknown } = monitor.local;
  expect({ lost, unknown }).toEqual({ lost: 0, unknown: 0 });
}
