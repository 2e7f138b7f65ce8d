/** Stores new overrides, and settles what they mean for their client. */

import { formatScope, isScope } from '../../core/domain-scope.ts';
import { findBlockedValue, isBlock } from '../../core/rules/overridden-limits.ts';
import type { RuleSet } from '../../core/rules/rule-set.ts';
import {
  findAffectedRules,
  type Override,
  type OverrideChange,
} from '../../customers/overrides/override-set.ts';
import { describeSetOverride } from '../access/override-messages.ts';
import type { Settled } from '../advice/describe-outcome.ts';
import { describeRaise } from '../advice/describe-raise.ts';
import { askNextRequests } from '../clients/next-requests.ts';
import { ENTRIES_PER_REQUEST_MAX } from '../history.ts';
import { recordChanges } from './change-log.ts';
import type { WriteContext } from './write-context.ts';

interface SetChange {
  readonly before: readonly Override[];
  readonly after: readonly Override[];
  readonly isDryRun: boolean;
  /** `own` leaves out the client's longer descriptors. */
  readonly search: 'own' | 'full';
  /** The descriptors of one of the client's requests, if the caller knows them. */
  readonly others: readonly string[];
}

/** Stores the overrides in one write, and returns the warnings about the history. */
export async function storeOverrides(
  context: WriteContext,
  change: Extract<OverrideChange, { kind: 'set' }>,
  replaced: readonly Override[],
): Promise<string[]> {
  const { override, further = [] } = change;
  const added = [override, ...further];
  const set = context.ruleSource.current;
  await context.writers.overrides.change(change);
  const describe = (item: Override) =>
    describeSetOverride(
      item,
      replaced.findLast(({ domain }) => domain === item.domain || isScope(item.domain)),
      findAffectedRules(item, set),
    );
  return await recordChanges(
    context,
    added.length > ENTRIES_PER_REQUEST_MAX
      ? [{ ...describe(override), domain: formatScope(set as RuleSet) }]
      : added.map(describe),
  );
}

/** Returns null if no limit is targeted. Never throws. */
export async function settleOverride(
  context: WriteContext,
  { domain, what: effect }: Override,
  { before, after, isDryRun, search, others }: SetChange,
): Promise<Settled | null> {
  if (effect.kind === 'force' || findBlockedValue(effect) !== null) return null;
  const { descriptor: entries = [] } = effect;
  const change = { before: { overrides: before }, after: { overrides: after }, isDryRun };
  if (!isBlock(effect))
    return await describeRaise(context, { domain, entries, search, others }, change);
  // Scripts set thousands of blocks, and a block's result is known.
  const client = { domain, entries, search: search === 'full' ? 'own' : 'none' } as const;
  const answer = await askNextRequests(context, client, [change.before]);
  return { effects: [], warnings: [], nextRequests: [], retries: [], answer };
}
