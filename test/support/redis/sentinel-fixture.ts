/**
 * A real Redis primary, two replicas and three sentinels on loopback. Timeouts are short, so a failover takes about a
 * second.
 */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { until } from '../child.ts';
import { freePort } from '../free-ports.ts';
import {
  buildServerArgs,
  type Promotion,
  pollForPromotion,
  type RedisNode,
  startRedisNode,
  startTogether,
} from './redis-node.ts';

/** The Sentinel master name. */
export const SENTINEL_PRIMARY = 'rl';
const REPLICAS = 2;
const SENTINELS = 3;
const QUORUM = 2;
const DOWN_AFTER_MS = 500;
/** How long a failover attempt may take before another can start. */
const FAILOVER_MS_MAX = 3000;
/** Sentinels discover each other through hello messages, sent every 2 s. */
const READY_MS_MAX = 60_000;

/** Lets the primary and the replicas detect a lost link within seconds. */
const REPLICATION = ['--repl-ping-replica-period', '1', '--repl-timeout', '5'];

export class SentinelFixture {
  /** The primary and the replicas, in start order. */
  readonly nodes: readonly RedisNode[];
  readonly sentinels: readonly RedisNode[];
  readonly #directory: string;
  #primary: RedisNode;
  /** The primary that the last promotion replaced. */
  #replaced: RedisNode | null = null;

  constructor(directory: string, nodes: readonly RedisNode[], sentinels: readonly RedisNode[]) {
    this.#directory = directory;
    this.nodes = nodes;
    this.sentinels = sentinels;
    this.#primary = nodes[0] as RedisNode;
  }

  /** Returns the initial primary, or the one that `waitForPromotion` last found. */
  primary(): RedisNode {
    return this.#primary;
  }

  /** Returns a comma-separated list of `host:port`. */
  sentinelAddresses(): string {
    return this.sentinels.map(({ address }) => address).join(',');
  }

  /** Keeps a stalled primary from being reported as down. Manual failovers still work. */
  async tolerateDelays(): Promise<void> {
    const setting = [SENTINEL_PRIMARY, 'down-after-milliseconds', 600_000];
    await Promise.all(this.sentinels.map((node) => node.call('SENTINEL', 'SET', ...setting)));
  }

  async killPrimary(): Promise<void> {
    await this.#primary.kill();
  }

  /** Suspends the primary, leaving its connections open. Returns the node, because a failover will replace it. */
  freezePrimary(): RedisNode {
    this.#primary.freeze();
    return this.#primary;
  }

  /** Resumes every frozen node. */
  thaw(): void {
    for (const node of this.nodes) node.thaw();
  }

  /** Resolves when a sentinel has started a manual failover. Use `waitForPromotion` to wait for it to finish. */
  async failover(): Promise<void> {
    const requestFailover = () =>
      this.sentinels[0]?.text('SENTINEL', 'FAILOVER', SENTINEL_PRIMARY).catch(String);
    // The command fails while an earlier failover is running, or if no replica has responded recently.
    await until(requestFailover, (reply) => reply === 'OK', READY_MS_MAX);
  }

  /** Resolves when another node reports that it is the primary. It can be called before the failover starts. */
  async waitForPromotion(): Promise<Promotion> {
    const promotion = await pollForPromotion(this.nodes.filter((node) => node !== this.#primary));
    [this.#replaced, this.#primary] = [this.#primary, promotion.node];
    return promotion;
  }

  /** Resolves with the primary once all sentinels agree on it. After a promotion, they name the old one for a while. */
  async waitForAgreement(): Promise<RedisNode> {
    const findAgreedPrimary = async (): Promise<RedisNode | undefined> => {
      const replies = await Promise.all(
        this.sentinels.map((sentinel) =>
          sentinel.call('SENTINEL', 'GET-MASTER-ADDR-BY-NAME', SENTINEL_PRIMARY),
        ),
      );
      const [port, ...others] = new Set(replies.map((reply) => String(reply).split(',')[1]));
      return this.nodes.find((node) => others.length === 0 && String(node.port) === port);
    };
    const node = await until(
      findAgreedPrimary,
      (candidate) => candidate !== undefined && candidate !== this.#replaced,
      READY_MS_MAX,
    );
    return node as RedisNode;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    // The sentinels are killed first so that they cannot start a failover.
    await Promise.all(this.sentinels.map((node) => node.kill()));
    await Promise.all(this.nodes.map((node) => node.kill()));
    rmSync(this.#directory, { recursive: true, force: true });
  }
}

/**
 * Resolves when both replicas are in sync and every sentinel knows the replicas and the other sentinels. The sentinels
 * also remember `deadReplicas` servers that no longer exist.
 */
export async function startSentinelFixture({ deadReplicas = 0 } = {}): Promise<SentinelFixture> {
  const directory = mkdtempSync(join(tmpdir(), 'weir-sentinel-'));
  const started: RedisNode[] = [];
  try {
    const nodes = await startServers(directory, started);
    const deadPorts = await Promise.all(Array.from({ length: deadReplicas }, freePort));
    const sentinels = await startSentinels(directory, nodes[0] as RedisNode, deadPorts);
    started.push(...sentinels);
    await Promise.all(sentinels.map((node) => waitForDiscovery(node, REPLICAS + deadReplicas)));
    return new SentinelFixture(directory, nodes, sentinels);
  } catch (error) {
    await Promise.all(started.map((node) => node.kill()));
    rmSync(directory, { recursive: true, force: true });
    throw error;
  }
}

/** Returns the primary first. Adds nodes to `started` as they come up, so the caller can clean up after a failure. */
async function startServers(directory: string, started: RedisNode[]): Promise<RedisNode[]> {
  const start = (name: string, extraArgs: readonly string[]): Promise<RedisNode> => {
    const dataDirectory = join(directory, name);
    mkdirSync(dataDirectory);
    const args = (port: number) => [
      ...buildServerArgs(port, dataDirectory),
      ...REPLICATION,
      ...extraArgs,
    ];
    return startRedisNode({ name, args });
  };
  const primary = await start('node-0', []);
  started.push(primary);
  const replicaOf = ['--replicaof', `127.0.0.1 ${primary.port}`];
  const replicas = await startTogether(
    Array.from({ length: REPLICAS }, (_, i) => start(`node-${i + 1}`, replicaOf)),
  );
  started.push(...replicas);
  await waitForReplicas(primary, REPLICAS);
  return [primary, ...replicas];
}

/**
 * Call this after the replicas have started, because a sentinel discovers replicas at startup and then only every 10 s.
 */
function startSentinels(
  directory: string,
  primary: RedisNode,
  deadPorts: readonly number[],
): Promise<readonly RedisNode[]> {
  const dead = deadPorts.map(
    (port) => `sentinel known-replica ${SENTINEL_PRIMARY} 127.0.0.1 ${port}`,
  );
  const start = (name: string): Promise<RedisNode> => {
    // A sentinel needs a writable configuration file to store its state.
    const file = join(directory, `${name}.conf`);
    const args = (port: number): string[] => {
      writeFileSync(
        file,
        [...buildSentinelConfig(port, directory, primary.port), ...dead].join('\n'),
      );
      return [file, '--sentinel'];
    };
    return startRedisNode({ name, args });
  };
  return startTogether(Array.from({ length: SENTINELS }, (_, i) => start(`sentinel-${i}`)));
}

function buildSentinelConfig(port: number, directory: string, primaryPort: number): string[] {
  return [
    `port ${port}`,
    'bind 127.0.0.1',
    `dir ${directory}`,
    `sentinel monitor ${SENTINEL_PRIMARY} 127.0.0.1 ${primaryPort} ${QUORUM}`,
    `sentinel down-after-milliseconds ${SENTINEL_PRIMARY} ${DOWN_AFTER_MS}`,
    `sentinel failover-timeout ${SENTINEL_PRIMARY} ${FAILOVER_MS_MAX}`,
    `sentinel parallel-syncs ${SENTINEL_PRIMARY} ${REPLICAS}`,
    '',
  ];
}

/** Resolves when `count` replicas are in sync with the primary. */
async function waitForReplicas(primary: RedisNode, count: number): Promise<void> {
  await until(
    () => primary.text('INFO', 'replication').catch(String),
    (text) => text.split('state=online').length - 1 === count,
    READY_MS_MAX,
  );
}

async function waitForDiscovery(sentinel: RedisNode, replicas: number): Promise<void> {
  const expected = [replicas, SENTINELS - 1, 'master'].join();
  const readState = async (): Promise<string> => {
    const reply = (await sentinel.call('SENTINEL', 'MASTER', SENTINEL_PRIMARY)) as string[];
    const value = (name: string): string | undefined => reply[reply.indexOf(name) + 1];
    return ['num-slaves', 'num-other-sentinels', 'flags'].map(value).join();
  };
  await until(
    () => readState().catch(String),
    (actual) => actual === expected,
    READY_MS_MAX,
  );
}
