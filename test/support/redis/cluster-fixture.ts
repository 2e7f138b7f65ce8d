/**
 * A real Redis Cluster on loopback, by default with three primaries and one replica each. Timeouts are short, so a
 * failover takes 2 to 3 s.
 */
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { until } from '../child.ts';
import { freePort } from '../free-ports.ts';
import { findSlotOwners, type MoveStep, moveSlot, SLOTS } from './cluster-slots.ts';
import {
  buildServerArgs,
  type Promotion,
  pollForPromotion,
  type RedisNode,
  type RedisNodeOptions,
  startRedisNode,
  startTogether,
} from './redis-node.ts';

const PRIMARIES = 3;
const NODE_TIMEOUT_MS = 1000;
/** Longer than any stall of a busy machine. */
const NODE_TIMEOUT_LONG_MS = 60_000;
/** Longer than any jump of a fake clock. */
const NODE_TIMEOUT_NEVER_MS = 1e11;
const READY_MS_MAX = 60_000;

export interface ClusterFixtureOptions extends Pick<RedisNodeOptions, 'program' | 'env'> {
  readonly primaries?: number;
  /** False starts only primaries, which never suspect each other. */
  readonly hasReplicas?: boolean;
  /** Extra arguments for each server. */
  readonly args?: readonly string[];
}

export interface Reshard {
  readonly from: RedisNode;
  readonly to: RedisNode;
  /** Awaited after each step. A test can keep a slot half migrated by not resolving. */
  readonly onStep?: (step: MoveStep) => Promise<void> | void;
}

export class ClusterFixture {
  readonly #directory: string;
  readonly #nodes: readonly RedisNode[];

  constructor(directory: string, nodes: readonly RedisNode[]) {
    this.#directory = directory;
    this.#nodes = nodes;
  }

  /** Returns the initial primaries, followed by their replicas in the same order. */
  nodes(): readonly RedisNode[] {
    return this.#nodes;
  }

  /** Returns the responsive nodes that claim at least one slot. */
  async primaries(): Promise<RedisNode[]> {
    const owners = await findSlotOwners(this.#nodes);
    return [...new Set(owners)].filter((node) => node !== null);
  }

  /** Rejects if no responsive node claims the slot. */
  async findOwner(slot: number): Promise<RedisNode> {
    const owner = (await findSlotOwners(this.#nodes))[slot];
    if (owner === null || owner === undefined) throw new Error(`no node owns slot ${slot}`);
    return owner;
  }

  /** Returns the other node of the same shard. */
  getPartner(node: RedisNode): RedisNode {
    const index = this.#nodes.indexOf(node);
    return this.#nodes[(index + this.#nodes.length / 2) % this.#nodes.length] as RedisNode;
  }

  /** Raises the node timeout so that a busy machine cannot trigger a failover. */
  async tolerateDelays(): Promise<void> {
    const command = ['CONFIG', 'SET', 'cluster-node-timeout', NODE_TIMEOUT_LONG_MS] as const;
    await Promise.all(this.#nodes.map((node) => node.call(...command)));
  }

  async killPrimary(node: RedisNode): Promise<void> {
    await node.kill();
  }

  /** Suspends the process, leaving its connections open. */
  freezePrimary(node: RedisNode): void {
    node.freeze();
  }

  /** Resumes every frozen node. */
  thaw(): void {
    for (const node of this.#nodes) node.thaw();
  }

  /** Starts a manual failover to `replica`. Use `waitForPromotion` to wait for it to finish. */
  async failover(replica: RedisNode): Promise<void> {
    await replica.call('CLUSTER', 'FAILOVER');
  }

  /** Resolves when the other node in the shard of `oldPrimary` reports that it is the primary. */
  waitForPromotion(oldPrimary: RedisNode): Promise<Promotion> {
    return pollForPromotion([this.getPartner(oldPrimary)]);
  }

  /** Migrates the slots one at a time, moving their keys in small batches. */
  async reshard(slots: readonly number[], { from, to, onStep }: Reshard): Promise<void> {
    const others = (await this.primaries()).filter((node) => node !== from && node !== to);
    for (const slot of slots) await moveSlot(slot, { from, to, others, onStep });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#nodes.map((node) => node.kill()));
    rmSync(this.#directory, { recursive: true, force: true });
  }
}

/** Resolves when every node reports a healthy cluster and all replicas are in sync. */
export async function startClusterFixture(
  options: ClusterFixtureOptions = {},
): Promise<ClusterFixture> {
  const { primaries = PRIMARIES, hasReplicas = true } = options;
  const directory = mkdtempSync(join(tmpdir(), 'weir-cluster-'));
  const nodes: RedisNode[] = [];
  try {
    const busPorts = await Promise.all(
      Array.from({ length: primaries * (hasReplicas ? 2 : 1) }, freePort),
    );
    const start = (busPort: number, i: number) =>
      startNode(`node-${i}`, directory, busPort, options);
    nodes.push(...(await startTogether(busPorts.map(start))));
    await createCluster(nodes, busPorts, primaries);
    return new ClusterFixture(directory, nodes);
  } catch (error) {
    await Promise.all(nodes.map((node) => node.kill()));
    rmSync(directory, { recursive: true, force: true });
    throw error;
  }
}

function startNode(
  name: string,
  directory: string,
  busPort: number,
  { hasReplicas = true, args = [], program, env }: ClusterFixtureOptions,
): Promise<RedisNode> {
  const dataDirectory = join(directory, name);
  mkdirSync(dataDirectory);
  const settings = {
    'cluster-enabled': 'yes',
    // The default bus port, 10,000 above the client port, can fall in the ephemeral range.
    'cluster-port': busPort,
    'cluster-node-timeout': hasReplicas ? NODE_TIMEOUT_MS : NODE_TIMEOUT_NEVER_MS,
    // Allows a replica to take over no matter how long it was disconnected.
    'cluster-replica-validity-factor': 0,
    'cluster-require-full-coverage': 'no',
  };
  const flags = Object.entries(settings).flatMap(([key, value]) => [`--${key}`, String(value)]);
  return startRedisNode({
    name,
    program,
    env,
    args: (port) => [...buildServerArgs(port, dataDirectory), ...flags, ...args],
  });
}

/** The equivalent of `redis-cli --cluster create`. */
async function createCluster(
  nodes: readonly RedisNode[],
  busPorts: readonly number[],
  count: number,
): Promise<void> {
  const primaries = nodes.slice(0, count);
  for (const [i, node] of primaries.entries()) {
    const firstSlot = (index: number): number => Math.floor((SLOTS * index) / count);
    // Distinct initial epochs avoid a round of collision resolution.
    await node.call('CLUSTER', 'SET-CONFIG-EPOCH', i + 1);
    await node.call('CLUSTER', 'ADDSLOTSRANGE', firstSlot(i), firstSlot(i + 1) - 1);
  }
  for (const [i, node] of nodes.entries()) {
    const at = ['127.0.0.1', node.port, busPorts[i] as number];
    // With a long node timeout, gossip is too rare to introduce the nodes to each other.
    const inviters = nodes.slice(0, nodes.length === count ? i : Math.min(i, 1));
    for (const inviter of inviters) await inviter.call('CLUSTER', 'MEET', ...at);
  }
  for (const [i, node] of nodes.slice(count).entries()) {
    const id = await (primaries[i] as RedisNode).text('CLUSTER', 'MYID');
    // The command fails until the node has learned about the primary through gossip.
    const replicate = () => node.text('CLUSTER', 'REPLICATE', id).catch(String);
    await until(replicate, (reply) => reply === 'OK', READY_MS_MAX);
  }
  await Promise.all(nodes.map((node) => waitForConvergence(node, count, nodes.length - count)));
}

/** Resolves when the node knows the role of every other node and, if it is a replica, is in sync. */
async function waitForConvergence(
  node: RedisNode,
  primaries: number,
  replicas: number,
): Promise<void> {
  const readState = async (): Promise<string> => {
    const [cluster, state, replication] = await Promise.all([
      node.text('CLUSTER', 'NODES'),
      node.text('CLUSTER', 'INFO'),
      node.text('INFO', 'replication'),
    ]);
    const lines = cluster.trim().split('\n');
    const count = (pattern: RegExp): number => lines.filter((line) => pattern.test(line)).length;
    return [
      count(/ (myself,)?master .* connected /),
      count(/ (myself,)?slave .* connected/),
      /cluster_state:(\w+)/.exec(state)?.[1],
      /master_link_status:down/.test(replication) ? 'link down' : 'in sync',
    ].join();
  };
  const expected = [primaries, replicas, 'ok', 'in sync'].join();
  await until(
    () => readState().catch(String),
    (actual) => actual === expected,
    READY_MS_MAX,
  );
}
