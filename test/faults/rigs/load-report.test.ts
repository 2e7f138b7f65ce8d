import { expect, test } from 'vitest';
import { LoadReport } from '../../support/clients/load-report.ts';

/** Builds four calls, due 10 ms apart and sent 2 ms late. Three take 5, 50 and 8 ms, and one never ends. */
function buildReport(): LoadReport {
  const report = LoadReport.empty(10, 4);
  report.begin(1000);
  const endings = [1005, 1060, 1028];
  for (let call = 0; call < 4; call += 1) report.recordSent(call, report.dueMs(call) + 2);
  for (const [call, atMs] of endings.entries()) {
    report.recordResponse(call, call === 2 ? 2 : 1, call === 1 ? 'slow' : null);
    report.recordEnd(call, atMs, 0);
  }
  return report;
}

test('counts calls by outcome and by reason', () => {
  const { due, outcomes, degraded } = buildReport().summary();
  expect({ due, outcomes, degraded }).toEqual({
    due: 4,
    outcomes: { OK: 2, OVER_LIMIT: 1, unanswered: 1 },
    degraded: { slow: 1 },
  });
});

test('computes percentiles of finished calls from the due time and the send time', () => {
  const { fromDue, fromSent } = buildReport().summary();
  expect(fromDue).toEqual({ p50: 8, p99: 50, p999: 50, p9999: 50, max: 50 });
  expect(fromSent).toEqual({ p50: 6, p99: 48, p999: 48, p9999: 48, max: 48 });
});

test('uses nearest-rank percentiles', () => {
  const report = LoadReport.empty(1, 1000);
  report.begin(0);
  for (let call = 0; call < 1000; call += 1)
    report.recordEnd(call, report.dueMs(call) + call + 1, 0);
  const { fromDue } = report.summary();
  expect(fromDue).toEqual({ p50: 500, p99: 990, p999: 999, p9999: 1000, max: 1000 });
});

test.each([
  ['the bound itself is not late', 8, 'due', [2, 2]],
  ['an unfinished call is late', 50, 'due', [1, 1]],
  ['measured from the send time', 7, 'sent', [2, 2]],
] as const)('late calls: %s', (_name, boundMs, from, expected) => {
  const report = buildReport();
  const late = [report.countLate(boundMs, from), report.countLateExcludingStalls(boundMs, from)];
  expect(late).toEqual(expected);
});

test('subtracts only the part of a call that overlaps a stall', () => {
  const report = buildReport();
  // Call 1 took from 1010 to 1060; 15 ms and 10 ms of it are stalls.
  report.stalls.push({ fromMs: 900, toMs: 1025 }, { fromMs: 1050, toMs: 1090 });
  expect(report.summary().stalls).toEqual({ count: 2, longestMs: 125, totalMs: 165 });
  expect([24, 25].map((boundMs) => report.countLate(boundMs))).toEqual([2, 2]);
  expect([24, 25].map((boundMs) => report.countLateExcludingStalls(boundMs))).toEqual([2, 1]);
});

test('computes the late fraction of the selected calls', () => {
  const report = buildReport();
  const isEven = (call: number) => call % 2 === 0;
  expect(report.computeLateFraction(7, isEven)).toBe(0.5);
  expect(report.computeLateFraction(7, (call) => !isEven(call))).toBe(1);
  expect(report.computeLateFraction(7, () => false)).toBe(0);
});

test('finds the earliest matching response after a time', () => {
  const report = buildReport();
  expect(report.findFirst(0, ({ outcome }) => outcome === 'OK')?.call).toBe(0);
  expect(report.findFirst(1028, () => true)?.call).toBe(2);
  expect(report.findFirst(1028.1, () => true)).toMatchObject({ call: 1, degraded: 'slow' });
  expect(report.findFirst(1061, () => true)).toBeNull();
});

test.each([
  ['a status', 14, 'status 14'],
  ['a reset stream', 'reset', 'reset'],
  ['a lost connection', 'lost', 'lost'],
  ['OK without a message', 0, 'UNKNOWN'],
] as const)('reports a call that ends with %s', (_name, end, outcome) => {
  const report = LoadReport.empty(10, 2);
  report.begin(0);
  report.recordSent(0, 1);
  report.recordEnd(0, 2, end);
  expect(report.getResult(0)).toMatchObject({ outcome, sentMs: 1, answeredMs: 2, degraded: null });
  expect([report.hasEnded(0), report.hasEnded(1)]).toEqual([true, false]);
  expect(report.summary().outcomes).toEqual({ [outcome]: 1, unsent: 1 });
});

test('reports only the calls that were due when cut short', () => {
  const report = buildReport();
  report.truncate(2);
  expect(report.summary()).toMatchObject({ due: 2, outcomes: { OK: 2 } });
});
