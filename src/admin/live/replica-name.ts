import { hostname } from 'node:os';
import type { Settings } from '../../settings/settings.ts';

const DEFAULT_GRPC_PORT = 8081;

/** Returns the name by which people see this replica. The port distinguishes replicas on the same host. */
export function formatReplicaName({ quota, server: { grpc } }: Settings): string {
  const port = grpc.kind === 'tcp' && grpc.port !== DEFAULT_GRPC_PORT ? `:${grpc.port}` : '';
  return quota.peers.length > 0 ? quota.nodeId : `${hostname()}${port}`;
}
