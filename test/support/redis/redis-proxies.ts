/**
 * Proxies that shard keys across several Redis servers on loopback: Envoy's redis_proxy and twemproxy (nutcracker).
 * Hash tags are not configured, so both route by a command's entire first key.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Child, type Exit } from '../child.ts';
import { freePort } from '../free-ports.ts';
import { Envoy } from '../servers/envoy.ts';
import type { Bootstrap } from '../servers/envoy-bootstrap.ts';
import { pingRedis } from './redis-server.ts';

export interface ProxyOptions {
  /** The proxy returns an error if a server takes longer than this. */
  readonly serverTimeoutMs?: number;
}

export interface EnvoyProxyOptions extends ProxyOptions {
  /** The servers are nodes of a Redis Cluster, so Envoy routes by hash slot. */
  readonly isCluster?: boolean;
}

export interface RedisProxy extends AsyncDisposable {
  readonly port: number;
}

/** Longer than any wait in a test. */
const SERVER_TIMEOUT_MS = 20_000;
const LOOPBACK = '127.0.0.1';

export async function startEnvoyProxy(
  program: string,
  serverPorts: readonly number[],
  { serverTimeoutMs = SERVER_TIMEOUT_MS, isCluster = false }: EnvoyProxyOptions = {},
): Promise<RedisProxy> {
  const envoy = await Envoy.start(program, buildBootstrap(serverPorts, serverTimeoutMs, isCluster));
  return {
    port: Number(new URL(envoy.url).port),
    [Symbol.asyncDispose]: () => envoy[Symbol.asyncDispose](),
  };
}

function buildBootstrap(
  serverPorts: readonly number[],
  timeoutMs: number,
  isCluster: boolean,
): Bootstrap {
  const toAddress = (port: number) => ({ socket_address: { address: LOOPBACK, port_value: port } });
  const proxy = {
    '@type': 'type.googleapis.com/envoy.extensions.filters.network.redis_proxy.v3.RedisProxy',
    stat_prefix: 'redis',
    settings: { op_timeout: `${timeoutMs / 1000}s`, enable_redirection: isCluster },
    prefix_routes: { catch_all_route: { cluster: 'redis' } },
  };
  const bootstrap = {
    admin: { address: toAddress(0) },
    static_resources: {
      listeners: [
        {
          name: 'redis',
          address: toAddress(0),
          filter_chains: [
            { filters: [{ name: 'envoy.filters.network.redis_proxy', typed_config: proxy }] },
          ],
        },
      ],
      clusters: [
        {
          name: 'redis',
          ...(isCluster
            ? { cluster_type: { name: 'envoy.clusters.redis' }, lb_policy: 'CLUSTER_PROVIDED' }
            : { type: 'STATIC', lb_policy: 'MAGLEV' }),
          connect_timeout: '1s',
          load_assignment: {
            cluster_name: 'redis',
            endpoints: [
              {
                lb_endpoints: serverPorts.map((port) => ({
                  endpoint: { address: toAddress(port) },
                })),
              },
            ],
          },
        },
      ],
    },
  };
  // The Bootstrap type describes only HTTP filters.
  return bootstrap as unknown as Bootstrap;
}

export interface TwemproxyOptions extends ProxyOptions {
  /** Listens on a Unix socket instead, in which case `port` is 0. */
  readonly socketPath?: string;
  /** Set this to restart on the same port. Defaults to a free port. */
  readonly port?: number;
}

export class Twemproxy implements RedisProxy {
  readonly port: number;
  readonly #child: Child;
  readonly #directory: string;

  private constructor(port: number, child: Child, directory: string) {
    this.port = port;
    this.#child = child;
    this.#directory = directory;
  }

  static async start(
    program: string,
    serverPorts: readonly number[],
    { serverTimeoutMs = SERVER_TIMEOUT_MS, socketPath, port: requestedPort }: TwemproxyOptions = {},
  ): Promise<Twemproxy> {
    const directory = mkdtempSync(join(tmpdir(), 'weir-twemproxy-'));
    const port = socketPath === undefined ? (requestedPort ?? (await freePort())) : 0;
    const config = join(directory, 'nutcracker.yml');
    const pool = {
      listen: socketPath ?? `${LOOPBACK}:${port}`,
      hash: 'fnv1a_64',
      distribution: 'ketama',
      redis: true,
      timeout: serverTimeoutMs,
      servers: serverPorts.map((server) => `${LOOPBACK}:${server}:1`),
    };
    writeFileSync(config, formatTwemproxyConfig(pool));
    const statsPort = await freePort();
    const child = new Child({
      command: [program, '-c', config, '-a', LOOPBACK, '-s', String(statsPort)],
      env: process.env,
    });
    const proxy = new Twemproxy(port, child, directory);
    try {
      await child.ready(async () => (await pingRedis(socketPath ?? port)).includes('PONG'));
    } catch (error) {
      await proxy[Symbol.asyncDispose]();
      throw error;
    }
    return proxy;
  }

  kill(): Promise<Exit> {
    return this.#child.stop('SIGKILL');
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.kill();
    rmSync(this.#directory, { recursive: true, force: true });
  }
}

/** The twemproxy parser supports only block style, without quotes. */
function formatTwemproxyConfig(pool: Readonly<Record<string, unknown>>): string {
  const lines = Object.entries(pool).map(([key, value]) =>
    Array.isArray(value)
      ? `  ${key}:\n${value.map((item) => `   - ${item}\n`).join('')}`
      : `  ${key}: ${value}\n`,
  );
  return `redis:\n${lines.join('')}`;
}
