/** Compares voter lists by ID and in any order. Addresses are ignored, because they may change. */
import type { NodeId } from '../../core/raft/log-entry.ts';

export function isSameVoterList(a: readonly NodeId[], b: readonly NodeId[]): boolean {
  return formatVoterList(a) === formatVoterList(b);
}

/** Formats sorted IDs as `'a', 'b'`. */
export function formatVoterList(voters: readonly NodeId[]): string {
  return voters
    .toSorted()
    .map((id) => `'${id}'`)
    .join(', ');
}
