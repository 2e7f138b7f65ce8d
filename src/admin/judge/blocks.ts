/** Finds harm that blocks of customers do, as after a wrong import. */
import { countRejectedClients } from '../../core/counting/client-rejections.ts';
import { MINUTE_MS } from '../../core/counting/limit-history.ts';
import { countClients } from '../../core/counting/lowest-hashes.ts';
import type { WallMs } from '../../core/time.ts';
import { findDoubt } from './doubts.ts';
import { FEW_CLIENTS, HARM_RATIO, type LimitFacts, REQUESTS_MIN } from './facts.ts';
import { sumLatest } from './minutes.ts';
import type { BlocksVerdict } from './verdict.ts';

/** Returns null unless more than a few clients are blocked, and they send much of the traffic. */
export function judgeBlocks(facts: LimitFacts, now: WallMs): BlocksVerdict | null {
  // A 0.17.0 replica counts what overrides reject as `blocked` too.
  if (facts.overrideBlocks?.hasBlockedCustomers === false) return null;
  // A flood that an override rejects must not dilute the harm.
  const minutes = facts.history.minutes.map((row) => ({
    ...row,
    rejected: row.rejected - Math.max(0, row.deliberate - row.blocked),
  }));
  const counts = sumLatest({ ...facts.history, minutes }, facts.version, now + MINUTE_MS);
  const ratio = counts.blocked / (counts.allowed + counts.rejected);
  if (counts.blocked < REQUESTS_MIN || ratio <= HARM_RATIO) return null;
  const blockedClients = countRejectedClients(counts.rejectedClients, ({ blocked }) => blocked > 0);
  if (blockedClients <= FEW_CLIENTS) return null;
  const clients = countClients(counts.clients);
  const doubt = findDoubt('blocks', { ...facts, now, clients, blockedClients });
  return { cause: 'blocks', ratio, doubt };
}
