/** Measures how much of a limit a running load uses. */
import { until } from '../../support/child.ts';
import { isLong } from '../profile.ts';
import { countPerSecond } from './admitted.ts';
import type { FleetLoad } from './fleet-load.ts';
import { isAdmitted, type LeasedRule, type Traffic } from './traffic.ts';

/**
 * The minimum utilization under excess demand. A rate share accumulates only 100 ms of hits, so longer stalls on a busy
 * machine lose capacity.
 */
export const USED_MIN = isLong ? 0.95 : 0.6;
/** A single second is too noisy to measure. */
const SPAN_MS = 2_000;
/** Sessions last 10 s, and an election takes 1 to 2 s. */
const FULL_MS_MAX = 60_000;

/** Counts allowed calls per second, by the callers' clock. */
export function countAdmittedPerSecond(
  { load, traffic, rule }: RuleLoad,
  fromMs: number,
  toMs: number,
): number[] {
  const admitted = [...traffic.filterAnswers(load, rule)].filter(isAdmitted);
  return countPerSecond(admitted, fromMs, toMs);
}

export interface RuleLoad {
  readonly load: FleetLoad;
  readonly traffic: Traffic;
  readonly rule: LeasedRule;
}

/** Resolves to the time at which the limit has been fully used for SPAN_MS. */
export async function waitForFullUse(watched: RuleLoad): Promise<number> {
  const fromMs = performance.now() + SPAN_MS;
  await until(
    () => (performance.now() < fromMs ? 0 : measureUtilization(watched)),
    (share) => share >= USED_MIN,
    FULL_MS_MAX,
  );
  return performance.now();
}

/** Returns the recently allowed calls as a fraction of the limit. */
function measureUtilization({ load, traffic, rule }: RuleLoad): number {
  const nowMs = performance.now();
  let admitted = 0;
  for (const answer of load.answersDue(nowMs - SPAN_MS, nowMs)) {
    if (traffic.getRule(answer.call) === rule && isAdmitted(answer)) admitted += 1;
  }
  return admitted / ((rule.limit * SPAN_MS) / 1000);
}

/** Returns one replica's recently allowed calls per second. */
export function measureReplicaRate(watched: RuleLoad, target: number): number {
  const { load, traffic, rule } = watched;
  const nowMs = performance.now();
  let admitted = 0;
  for (const answer of load.answersDue(nowMs - SPAN_MS, nowMs)) {
    if (answer.target !== target || traffic.getRule(answer.call) !== rule) continue;
    if (isAdmitted(answer)) admitted += 1;
  }
  return admitted / (SPAN_MS / 1000);
}
