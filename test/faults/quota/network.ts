/** A network between replicas that a test can partition. */

import { findNamespaceProblem, Namespaces } from './namespaces.ts';
import { ProxyNetwork } from './proxy-network.ts';

/** Where a replica runs. */
export interface ReplicaLocation {
  readonly host: string;
  /** The address for peers, which may be on another network. */
  readonly peerHost: string;
  /** Arguments to prepend to the command. */
  readonly commandPrefix: readonly string[];
}

/** Replicas are identified by their index in the fleet. */
export interface Network {
  getLocation(replica: number): ReplicaLocation;
  /** Returns the port through which `from` reaches `port` on `to`. */
  route(from: number, to: number, port: number): Promise<number>;
  /** Whether certificates can name the hosts of peers. */
  readonly isLoopback: boolean;
  /** Returns the test host's address as the replica sees it. */
  getTestHost(replica: number): string;
  /** Silently drops traffic between the replica and its peers. */
  cut(replica: number): void;
  heal(replica: number): void;
  [Symbol.dispose](): void;
}

/** Uses namespaces if permitted, and TCP proxies otherwise. */
export function createNetwork(replicas: number): Network {
  return findNamespaceProblem() === null ? new Namespaces(replicas) : new ProxyNetwork();
}
