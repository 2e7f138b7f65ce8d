/** Compares voter lists by their IDs. Order is ignored, and so are addresses, which may change. */
import type { NodeId } from '../../raft/log-entry.ts';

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
