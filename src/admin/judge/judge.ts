/**
 * Decides from the fleet's history whether a limit harms its users. This is the only judge: `weir status` and the alerts
 * repeat its verdict. docs/internals/edits.md explains it with an example.
 */
import { JUDGED_MINUTES, MINUTE_MS } from '../../core/counting/limit-history.ts';
import type { WallMs } from '../../core/time.ts';
import { judgeChange } from './after-change.ts';
import { judgeBlocks } from './blocks.ts';
import type { LimitFacts } from './facts.ts';
import { judgeValueBlocks } from './value-blocks.ts';
import type { LossVerdict, Verdict } from './verdict.ts';
import { judgeLoss } from './without-change.ts';

/** Returns the first harm that pages, or else the first that opens a ticket, or else null. */
export function judgeLimit(facts: LimitFacts, now: WallMs): Verdict | null {
  const change = judgeChange(facts, now);
  const loss = judgeLoss(facts, now);
  const isLossExplained = change !== null && loss !== null && followsChange(facts, loss);
  const blocks = [judgeBlocks(facts, now), judgeValueBlocks(facts, now)];
  const found = [change, isLossExplained ? null : loss, ...blocks].filter(
    (verdict) => verdict !== null,
  );
  return found.find(({ doubt }) => doubt === undefined) ?? found[0] ?? null;
}

/** A doubt about a change must not excuse a loss that began after the traffic had settled under the new limit. */
function followsChange({ history, version, reduction }: LimitFacts, loss: LossVerdict): boolean {
  const settlingMs = loss.episode.startMs - JUDGED_MINUTES * MINUTE_MS;
  if (reduction?.kind === 'edit' && reduction.atMs >= settlingMs) return true;
  return history.minutes.some((row) => row.size !== version && row.startMs >= settlingMs);
}
