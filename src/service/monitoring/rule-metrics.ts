/**
 * Registers the per-rule metrics. Every minute, starts a new measurement of each rule's peak utilization: its highest
 * count as a fraction of its limit.
 */

import type { RuleSet } from '../../core/rules/rule-set.ts';
import type { DurationMs } from '../../core/time.ts';
import { wallNow } from '../../runtime/clocks.ts';
import { yieldToEventLoop } from '../../runtime/pacer.ts';
import type { Settings } from '../../settings/settings.ts';
import type { Telemetry } from '../../telemetry/telemetry.ts';
import type { ReplicaContext } from '../replica-sync.ts';
import { type RulePageOptions, renderRuleMetrics } from './rule-page.ts';

const MINUTE_MS: DurationMs = 60_000;
/** A timer can fire slightly early. Without this margin, it could then rotate twice for the same minute. */
const TIMER_MARGIN_MS: DurationMs = 10;
/** How many rules are updated per event loop turn. */
const RULES_PER_TURN = 2000;

export function addRulePage(
  { metrics, modes }: Settings,
  { telemetry, rules, overrides }: ReplicaContext,
): void {
  const options: RulePageOptions = {
    overrides: overrides.active,
    rulesMax: metrics.rulesMax,
    isGlobalShadowMode: modes.shadow,
    isGlobalQuotaMode: modes.quota,
  };
  telemetry.addSection((tags) => renderRuleMetrics(rules.current, options, tags));
}

/** Runs until the returned function is called. It is aligned to the wall clock, so that all workers rotate together. */
export function schedulePeakRotation(telemetry: Telemetry): () => void {
  let timer: NodeJS.Timeout;
  const schedule = (): void => {
    const delayMs = MINUTE_MS - (wallNow() % MINUTE_MS) + TIMER_MARGIN_MS;
    timer = setTimeout(() => {
      void rotatePeaks(telemetry.rules);
      schedule();
    }, delayMs).unref();
  };
  schedule();
  return () => clearTimeout(timer);
}

/** Saves each rule's peak utilization as `previousPeakUtilization`, and resets the current peak to 0. */
export async function rotatePeaks(set: RuleSet | null): Promise<void> {
  let visited = 0;
  for (const { rules } of set?.domains.values() ?? []) {
    for (const { tally } of rules) {
      visited += 1;
      if (visited % RULES_PER_TURN === 0) await yieldToEventLoop();
      if (tally === null) continue;
      tally.previousPeakUtilization = tally.peakUtilization;
      tally.peakUtilization = 0;
    }
  }
}
