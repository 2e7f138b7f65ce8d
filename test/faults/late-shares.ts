/** Separates lateness caused by the service from lateness caused by the machine. */
import type { LoadReport } from '../support/clients/load-report.ts';
import { getUser } from './harness.ts';

/**
 * Returns the fraction of Redis calls that exceeded the deadline by `overMs`, and the fraction of control calls that
 * took longer than `overMs`.
 */
export function computeLateShares(
  report: LoadReport,
  deadlineMs: number,
  overMs: number,
): { readonly calls: number; readonly controls: number } {
  const isControl = (call: number): boolean => getUser(call) === null;
  const [calls, controls] = [
    report.computeLateFraction(deadlineMs + overMs, (call) => !isControl(call)),
    report.computeLateFraction(overMs, isControl),
  ];
  return { calls, controls };
}
