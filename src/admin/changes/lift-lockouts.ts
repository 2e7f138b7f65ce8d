/** Lifts lockouts, and tells the log, the history and the other replicas about it. */

import { formatDescriptor } from '../../core/rules/parse-descriptor.ts';
import { createDescriptor } from '../../core/rules/request.ts';
import type { OverrideAuthor } from '../../customers/overrides/override-set.ts';
import type { Target } from '../../gen/weir/admin/v1/admin_pb.ts';
import type { Lockout } from '../../gen/weir/admin/v1/lockout_pb.ts';
import { mapInBatches } from '../../runtime/pacer.ts';
import { isAtLimit } from '../advice/describe-outcome.ts';
import { requireDomain } from '../clients/customer-target.ts';
import { type FoundLockouts, requireReadings } from '../clients/find-lockouts.ts';
import { ENTRIES_PER_REQUEST_MAX } from '../history.ts';
import type { CounterReading, ProposedChange } from '../replica/replica.ts';
import { recordChanges } from './change-log.ts';
import { announceReset } from './lockout-notes.ts';
import type { WriteContext } from './write-context.ts';

interface LiftOptions {
  readonly author: OverrideAuthor;
  /** Without a reset, the lockout of a counter at its limit is kept, because the next request would start another. */
  readonly resetCounters: boolean;
  readonly isDryRun: boolean;
}

export async function liftLockouts(
  context: WriteContext,
  target: Target,
  found: readonly FoundLockouts[],
  { author, resetCounters, isDryRun }: LiftOptions,
): Promise<{ lifted: FoundLockouts[]; kept: Lockout[]; errors: Error[]; warnings: string[] }> {
  const [lifted, kept, errors]: [FoundLockouts[], Lockout[], Error[]] = [[], [], []];
  const readings: CounterReading[] = [];
  await mapInBatches(found, async (item) => {
    if (item.lockouts.some(isAtLimit) && !resetCounters) kept.push(...item.lockouts);
    else if (isDryRun) lifted.push(item);
    else {
      await requireReadings(context.writers.replica.changeCounters(...buildLift(item), false)).then(
        (changed) => {
          lifted.push(item);
          readings.push(...changed);
        },
        (error: Error) => errors.push(error),
      );
    }
  });
  const warnings = isDryRun ? [] : await recordLifts(context, target, author, lifted);
  if (!isDryRun && lifted.length > 0)
    warnings.push(...(await announceReset(context, readings, true)));
  return { lifted, kept, errors, warnings };
}

export function buildLift({ selection, lockouts }: FoundLockouts): ProposedChange {
  return [selection, { kind: lockouts.some(isAtLimit) ? 'reset' : 'lift' }];
}

/** Returns a warning for the caller if the history could not be written. */
async function recordLifts(
  context: WriteContext,
  { domain, rule, entries }: Target,
  author: OverrideAuthor,
  lifted: readonly FoundLockouts[],
): Promise<string[]> {
  const lockouts = lifted.flatMap((item) => item.lockouts);
  if (lockouts.length === 0) return [];
  const reset = lockouts.filter(isAtLimit).length;
  const details = {
    domain,
    rule,
    descriptor: formatDescriptor(entries),
    lockouts: lockouts.length,
    reset,
    ...author,
  };
  context.writers.logger.announce('lockouts were lifted', details);
  context.writers.audit({ name: 'lockouts-lifted', details });
  const change = { ...author, domain, action: 'lockout-lifted' } as const;
  if (lockouts.length > ENTRIES_PER_REQUEST_MAX) {
    const [before, after] = [`${lockouts.length} lockouts`, `lifted, ${reset} counters reset`];
    const displayName = rule && (lockouts[0] as Lockout).displayName;
    return await recordChanges(context, [{ ...change, rule, displayName, before, after }]);
  }
  const rules = requireDomain(context.ruleSource, domain);
  const changes = lifted.flatMap(({ selection, lockouts: ended }) =>
    ended.map((lockout) => ({
      ...change,
      // A customer's history is listed under the descriptor without the billing day.
      descriptor: formatDescriptor(
        rules.extractStartDays(createDescriptor(selection.entries), null).entries,
      ),
      rule: lockout.rule,
      displayName: lockout.displayName,
      before: `${lockout.used} used, locked out`,
      after: `${isAtLimit(lockout) ? 0 : lockout.used} used`,
    })),
  );
  return await recordChanges(context, changes);
}
