/**
 * Combines the results of a group (the charges of one request) that was split into parts, one per shard (store or
 * cluster node).
 *
 * Charges that depend on each other, as in an all-or-nothing group, cannot be decided atomically across shards. Each
 * part is therefore charged separately, and rolled back if another part is over its limit. Until the rollback, other
 * requests may be rejected slightly early, but no limit is exceeded.
 *
 * A failed part fails only its own charges, unless the group is all-or-nothing.
 */
import { type ChargeGroup, ChargePolicy, type StoreFailure } from '../../limiter/counter-store.ts';
import { wouldReject } from '../count.ts';
import { isDependent, simulateCharges } from '../groups.ts';
import { collectInitialCounts, Rollback } from './rollback.ts';

/**
 * Merges the parts of each group in a batch. Returns the rollbacks that the caller must send. A group without parts is
 * already complete.
 */
export function mergeBatch<Part extends ChargeGroup>(
  groups: readonly ChargeGroup[],
  parts: readonly (readonly Part[])[],
  merge: typeof mergeParts<Part> = mergeParts,
): readonly Rollback<Part>[] {
  const rollbacks: Rollback<Part>[] = [];
  for (const [index, group] of groups.entries()) {
    const groupParts = parts[index] as readonly Part[];
    if (groupParts.length > 0) rollbacks.push(...merge(group, groupParts));
  }
  return rollbacks;
}

/** Sets the group's readings and failure from its parts. Returns the rollbacks to send. */
export function mergeParts<Part extends ChargeGroup>(
  group: ChargeGroup,
  parts: readonly Part[],
): readonly Rollback<Part>[] {
  if (parts.length === 1) {
    group.failure = (parts[0] as Part).failure;
    return [];
  }
  const failed = parts.filter(({ failure }) => failure !== null);
  group.failure = failed.length === 0 ? null : combineFailures(failed);
  if (!isDependent(group)) return [];
  const succeeded = parts.filter(({ failure }) => failure === null);
  const isOver = (part: ChargeGroup): boolean => isPartOver(part, group.policy);
  const isRejected = succeeded.some(isOver);
  const isIncomplete = failed.length > 0 && group.policy === ChargePolicy.ALL_OR_NOTHING;
  if (!isRejected && !isIncomplete) return [];
  const rollbacks = succeeded.filter((part) => !isOver(part)).map((part) => new Rollback(part));
  // If one part rejects the request, the result of the failed part would not have mattered.
  if (isIncomplete && !isRejected) failAllParts(group, failed, rollbacks);
  return rollbacks.filter(({ hits }) => hits > 0);
}

/** The first failed part determines the group's failure. */
function combineFailures(failed: readonly ChargeGroup[]): StoreFailure {
  const [first] = failed as [ChargeGroup];
  const { outcome: _, ...failure } = first.failure as StoreFailure;
  return { ...failure, parts: failed.flatMap((part) => part.failure?.parts ?? [part]) };
}

function failAllParts(
  group: ChargeGroup,
  failed: readonly ChargeGroup[],
  rollbacks: readonly Rollback<ChargeGroup>[],
): void {
  const failure = combineFailures(failed);
  const { code, text } = failure;
  const reverted = rollbacks.flatMap((rollback) => rollback.fail({ code, text }));
  group.failure = { ...failure, parts: [...(failure.parts ?? []), ...reverted] };
}

/** Whether the part exceeded a limit. This repeats the test that the part's store applies under `policy`. */
export function isPartOver({ charges }: ChargeGroup, policy: ChargePolicy): boolean {
  const counts = collectInitialCounts(charges);
  if (policy === ChargePolicy.ALL_OR_NOTHING) {
    const before = charges.map(({ key }) => counts.get(key) as number);
    return simulateCharges(charges, before).some((simulated) => simulated.isOver);
  }
  return charges.some((charge) => wouldReject(counts.get(charge.key) as number, charge));
}
