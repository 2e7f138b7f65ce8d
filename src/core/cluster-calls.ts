/** How a replica batches its calls to Redis Cluster. Counters are split into 256 bins, each in one hash slot. */
export interface ClusterCalls {
  /** Whether a batch is sent as one call per node or one call per bin. `mixed` means that the nodes differ. */
  readonly mode: 'node' | 'bin' | 'mixed';
  /** Why a node gets one call per bin. Empty if `mode` is `node`. */
  readonly reason: string;
}

/** Combines the modes of several nodes, clusters or workers. Returns undefined if none has a mode. */
export function mergeClusterCalls(
  parts: readonly (ClusterCalls | undefined)[],
): ClusterCalls | undefined {
  const known = parts.filter((part) => part !== undefined);
  const [first] = known;
  if (first === undefined || known.every(({ mode }) => mode === first.mode)) return first;
  return { mode: 'mixed', reason: known.find(({ reason }) => reason !== '')?.reason ?? '' };
}
