/** Starts stores behind a real proxy with several real Redis servers. */
import { Redis } from 'ioredis';
import {
  createProxiedStore,
  type ProxiedStore,
} from '../../../../src/counters/redis/proxy/proxied-store.ts';
import type { RedisCounterStore } from '../../../../src/counters/redis/redis-counter-store.ts';
import type {
  RedisEvent,
  RedisStoreOptions,
} from '../../../../src/counters/redis/redis-options.ts';
import { ensureTimeInWeek } from '../../../contract/charges.ts';
import { startOneNodeCluster } from '../../../support/redis/one-node-cluster.ts';
import type { RedisProxy } from '../../../support/redis/redis-proxies.ts';
import { type RedisServer, startRedis } from '../../../support/redis/redis-server.ts';
import { buildStoreOptions } from '../fixture.ts';

const SERVERS = 3;
const TIMEOUTS = { timeoutMs: 20_000, silenceMaxMs: 60_000, connectTimeoutMs: 20_000 };

export type StartProxy = (serverPorts: readonly number[]) => Promise<RedisProxy>;

export interface ProxyFixture extends AsyncDisposable {
  readonly proxy: RedisProxy;
  readonly servers: readonly RedisServer[];
  /** `isProxy` defaults to true, which skips detection. */
  store(
    options?: Partial<RedisStoreOptions> & { readonly isProxy?: boolean },
  ): Promise<StartedStore>;
  /** Returns the keys on each server, without sequence keys. */
  keys(): Promise<readonly (readonly string[])[]>;
}

export interface StartedStore {
  readonly store: ProxiedStore;
  readonly inner: RedisCounterStore;
  readonly events: RedisEvent[];
}

export async function startProxyFixture(start: StartProxy): Promise<ProxyFixture> {
  await ensureTimeInWeek();
  const servers = await Promise.all(Array.from({ length: SERVERS }, () => startRedis()));
  return createFixture(servers, await start(servers.map(({ port }) => port)));
}

/**
 * Emulates a cluster behind a single endpoint: the keys of a call must share a hash slot, every slot is served, and
 * CLUSTER commands are denied.
 */
export async function startSlotsFixture(): Promise<ProxyFixture> {
  const cluster = await startOneNodeCluster();
  await cluster.admin.call('ACL', 'SETUSER', 'default', '-cluster');
  return createFixture([cluster.server], cluster);
}

function createFixture(servers: readonly RedisServer[], proxy: RedisProxy): ProxyFixture {
  const stores: ProxiedStore[] = [];
  return {
    proxy,
    servers,
    store: async ({ isProxy = true, ...overrides } = {}) => {
      const { options, events } = buildStoreOptions(proxy.port, { ...TIMEOUTS, ...overrides });
      const created = createProxiedStore(options, isProxy);
      stores.push(created.store);
      await created.store.start();
      return { ...created, events };
    },
    keys: () => Promise.all(servers.map(listKeys)),
    [Symbol.asyncDispose]: async () => {
      await Promise.all(stores.map((store) => store.close()));
      await proxy[Symbol.asyncDispose]();
      await Promise.all(servers.map((server) => server.kill()));
    },
  };
}

async function listKeys({ port }: RedisServer): Promise<string[]> {
  const redis = new Redis(port);
  const keys = await redis.keys('*');
  redis.disconnect();
  return keys.filter((key) => !key.includes('weir:sequence:'));
}
