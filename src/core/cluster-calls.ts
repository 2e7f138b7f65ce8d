/** How a replica batches its calls to Redis Cluster. A bin is one of 256 groups of counters, each in one hash slot. */
export interface ClusterCalls {
  /** One call per node, one call per bin, or some nodes of each kind. */
  readonly mode: 'node' | 'bin' | 'mixed';
  /** Why a node gets one call per bin. Empty in the mode `node`. */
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
