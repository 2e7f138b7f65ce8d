/**
 * Decides whether one script call may carry all counters of a node, instead of one call per bin (a set of counters with
 * the same hash tag).
 *
 * Redis rejects a call that declares keys of several slots. A **node call** therefore passes the counters as arguments.
 * It declares only one bin's sequence key, in which Redis records applied calls. That bin is the node's **anchor**.
 *
 * The node still checks the slot of each command in the script. If a counter has moved, only that counter fails, and
 * its count stays unchanged. Its charge is resent in a call for its bin (cluster-call.ts).
 *
 * Without that check, as behind a proxy, a server would silently store other servers' counters. So each connection must
 * first pass a probe.
 */
import type { ClusterCalls } from '../../../core/cluster-calls.ts';
import type { ChargeGroup } from '../../../limiter/counter-store.ts';
import type { CallRoute, NodeCallRouter } from '../call-route.ts';
import { isSlotRefusal } from '../redis-errors.ts';
import { loadScript } from '../scripts/load.ts';
import type { Bins } from './bins.ts';

/** Why a node gets one call per bin. `weir status` shows these texts. */
const OBSTACLES = {
  disabled: 'REDIS_CLUSTER_CALL_PER_NODE is false',
  unprobed: 'Weir has not yet checked whether the node accepts per-node calls',
  onePrimary: 'the cluster has only one primary',
  oneBin: 'the node has only one bin',
  unknownVersion: 'the INFO command is not permitted',
  unsafeVersion: 'Valkey 9.0.0 and 9.0.1 cannot reload per-node calls from an append-only file',
  undeclaredKeys: 'the server does not let scripts use undeclared keys',
  foreignKeys: 'the server accepts keys of other nodes',
} as const;
type Obstacle = keyof typeof OBSTACLES;

/** These versions corrupt data when they load a transaction that spans slots (valkey-io/valkey#2995). */
const UNSAFE_VERSION = /^valkey_version:9\.0\.[01]\r?$/m;

export interface NodeCallsOptions {
  readonly bins: Bins;
  readonly keyPrefix: string;
  readonly isEnabled: boolean;
  /** Runs a script with one declared key on the node's connection. */
  readonly evaluate: (script: string, key: string, args: readonly string[]) => Promise<unknown>;
}

export class NodeCalls implements NodeCallRouter {
  readonly #options: NodeCallsOptions;
  #ownBins: readonly number[] = [];
  /**
   * One of `#ownBins`, unless the node has none. The anchor is kept as long as possible, because only a call with the
   * same sequence key reveals whether earlier calls were applied.
   */
  #anchor: number | undefined;
  /** The probe in flight on the current connection. */
  #probe: Promise<unknown> | null = null;
  /** Null if the current connection has passed the probe. */
  #obstacle: Obstacle | null;

  constructor(options: NodeCallsOptions) {
    this.#options = options;
    this.#obstacle = options.isEnabled ? 'unprobed' : 'disabled';
  }

  get calls(): ClusterCalls {
    const obstacle = this.#obstacle;
    return obstacle === null
      ? { mode: 'node', reason: '' }
      : { mode: 'bin', reason: OBSTACLES[obstacle] };
  }

  get route(): CallRoute | null {
    if (this.#obstacle !== null || this.#anchor === undefined) return null;
    return this.#options.bins.nodeRoutes[this.#anchor] as CallRoute;
  }

  /** Only a ClusterPart can join. */
  canJoin(group: ChargeGroup & { readonly canJoinNodeCall?: boolean }): boolean {
    return group.canJoinNodeCall === true;
  }

  /** The anchor's slot is migrating or has moved, so the node's next bin takes over. */
  onRedirected({ bin }: CallRoute): void {
    if (bin !== this.#anchor) return;
    this.#anchor = this.#ownBins.find((other) => other > bin) ?? this.#ownBins[0];
  }

  /** `ownBins` must be in ascending order. */
  assign(ownBins: readonly number[]): void {
    this.#ownBins = ownBins;
    if (this.#anchor === undefined || !ownBins.includes(this.#anchor)) this.#anchor = ownBins[0];
  }

  /** Call this when the connection ends, because the next one may reach a different server. */
  reset(): void {
    this.#probe = null;
    if (this.#obstacle !== 'disabled') this.#obstacle = 'unprobed';
  }

  /**
   * Probes the connection, unless it has already passed a probe. A migration can make a probe fail, so call this after
   * every topology poll. `foreignBin` belongs to another node, and is -1 if there is none.
   */
  probe(foreignBin: number): void {
    if (this.#obstacle === null || this.#obstacle === 'disabled' || this.#probe !== null) return;
    const { bins, keyPrefix, evaluate } = this.#options;
    const anchor = this.#anchor ?? 0;
    const otherBin = this.#ownBins.find((bin) => bins.slots[bin] !== bins.slots[anchor]);
    if (foreignBin < 0 || otherBin === undefined) {
      this.#obstacle = foreignBin < 0 ? 'onePrimary' : 'oneBin';
      return;
    }
    const buildKey = (bin: number): string => `${keyPrefix}${bins.routes[bin]?.tag}weir:probe`;
    const args = [buildKey(otherBin), buildKey(foreignBin)];
    const probe = evaluate(loadScript('probe').text, buildKey(anchor), args);
    this.#probe = probe;
    const finish = (obstacle: Obstacle | null): void => {
      if (this.#probe !== probe) return;
      this.#probe = null;
      this.#obstacle = obstacle;
    };
    probe.then(
      (reply) => finish(findObstacle(reply)),
      () => finish('unprobed'),
    );
  }
}

/** Interprets the reply of probe.lua. */
export function findObstacle(reply: unknown): Obstacle | null {
  const [info, ownError, foreignError]: unknown[] = Array.isArray(reply) ? reply : [];
  if (typeof info !== 'string' || typeof foreignError !== 'string') return 'unprobed';
  if (ownError !== '') return 'undeclaredKeys';
  if (!isSlotRefusal(foreignError)) return 'foreignKeys';
  if (info === '') return 'unknownVersion';
  return UNSAFE_VERSION.test(info) ? 'unsafeVersion' : null;
}
