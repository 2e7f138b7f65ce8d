/** Parses and validates one node's view of the cluster, from CLUSTER INFO and CLUSTER SLOTS. */
import type { DurationMs, MonotonicMs } from '../../../core/time.ts';
import type { StoreFailure } from '../../../limiter/counter-store.ts';
import type { HostPort } from '../redis-options.ts';
import { SLOTS } from './slots.ts';

/** The maximum cluster size that the Redis documentation recommends. */
export const NODES_MAX = 1000;

export interface SlotRange {
  readonly first: number;
  readonly last: number;
  readonly primary: HostPort;
}

export interface ClusterView {
  /** Increases whenever slot ownership changes. It is 0 if the server reports no epoch. */
  readonly epoch: number;
  readonly ranges: readonly SlotRange[];
  readonly nodes: readonly HostPort[];
}

/** After this long without an accepted view, a lower epoch is accepted, because the cluster may have been recreated. */
const EPOCH_TTL_MS: DurationMs = 30_000;

export type Redirection =
  /** Another node owns the slot. */
  | { readonly kind: 'moved'; readonly address: HostPort }
  /** The slot is migrating to `address`, and the keys have moved or don't exist yet. */
  | { readonly kind: 'ask'; readonly address: HostPort }
  /** The keys are split between the two nodes of a migration. */
  | { readonly kind: 'try-again' };

const REDIRECTION_PATTERN = /^redis: (MOVED|ASK) \d{1,5} (.*):(\d{1,5})$/;

/** Filters out stale views by their epoch. */
export class ViewFilter {
  #epoch = 0;
  #acceptedAt: MonotonicMs = -Infinity;

  /** Returns false if the view is older than the current one. Otherwise it becomes the current view. */
  accept({ epoch }: ClusterView, now: MonotonicMs): boolean {
    if (epoch < this.#epoch && now - this.#acceptedAt < EPOCH_TTL_MS) return false;
    this.#epoch = epoch;
    this.#acceptedAt = now;
    return true;
  }
}

/**
 * Throws if the replies from `reporter` are malformed. Only CLUSTER SLOTS is required, because some managed services
 * reject CLUSTER INFO or omit fields.
 */
export function parseClusterView(
  clusterInfo: unknown,
  slots: unknown,
  reporter: HostPort,
): ClusterView {
  const epoch = Number(
    /^cluster_current_epoch:(\d{1,15})\r?$/m.exec(String(clusterInfo))?.[1] ?? 0,
  );
  if (!Array.isArray(slots)) throw new Error('invalid CLUSTER SLOTS reply: not a list');
  if (slots.length === 0)
    throw new Error('the node reports no assigned slots: check that the cluster has been created');
  const nodes = new Map<string, HostPort>();
  const ranges = slots.map((range: unknown) => parseRange(range, nodes, reporter));
  if (nodes.size > NODES_MAX) throw new Error(`the cluster has more than ${NODES_MAX} nodes`);
  return { epoch, ranges, nodes: [...nodes.values()] };
}

function parseRange(range: unknown, nodes: Map<string, HostPort>, reporter: HostPort): SlotRange {
  const [first, last, ...servers]: unknown[] = Array.isArray(range) ? range : [];
  const [primary] = servers.map((server) => {
    const address = parseNode(server, reporter);
    nodes.set(`${address.host} ${address.port}`, address);
    return address;
  });
  if (!isSlot(first) || !isSlot(last) || last < first || primary === undefined) {
    throw new Error('invalid CLUSTER SLOTS reply: malformed slot range');
  }
  return { first, last, primary };
}

function parseNode(server: unknown, reporter: HostPort): HostPort {
  const [host, port]: unknown[] = Array.isArray(server) ? server : [];
  if (typeof port !== 'number' || !Number.isInteger(port) || port < 1 || port > 65_535) {
    throw new Error('invalid CLUSTER SLOTS reply: a node has no port');
  }
  return resolveAddress(typeof host === 'string' ? host : '', port, reporter);
}

function isSlot(value: unknown): value is number {
  return typeof value === 'number' && Number.isInteger(value) && value >= 0 && value < SLOTS;
}

/** Returns the redirection in a failure from the node `reporter`, or null for any other failure. */
export function parseRedirection(
  { code, text }: StoreFailure,
  reporter: HostPort,
): Redirection | null {
  if (code !== 'refused') return null;
  if (text.startsWith('redis: TRYAGAIN ')) return { kind: 'try-again' };
  const [, kind, host = '', port] = REDIRECTION_PATTERN.exec(text) ?? [];
  if (kind === undefined) return null;
  const address = resolveAddress(host, Number(port), reporter);
  return { kind: kind === 'ASK' ? 'ask' : 'moved', address };
}

/** A node that doesn't know its own host name reports '' or '?'. */
function resolveAddress(host: string, port: number, reporter: HostPort): HostPort {
  return { host: host === '' || host === '?' ? reporter.host : host, port };
}
