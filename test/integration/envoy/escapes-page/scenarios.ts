/** A scenario for each bypass in docs/reference/bypasses.md, keyed by the row's first cell. */
import { type ClientHttp2Session, connect } from 'node:http2';
import { RateLimitUnit } from '../../../../src/gen/ratelimit/config/ratelimit/v3/rls_conf_pb.ts';
import { ControlPlane, type Resource } from '../../../config/xds/control-plane.ts';
import { until } from '../../../support/child.ts';
import type { EdgeName } from './edges.ts';
import { type BypassFixture, buildLimitsFile } from './fixture.ts';

export interface Scenario {
  /** The scenario kills a shared replica, so it runs last. */
  readonly runsLast?: boolean;
  /** The listener that receives the request under test. */
  readonly edge: EdgeName;
  /** Where the user first exhausts the limit. Defaults to `edge`. Null if the bypass applies from the start. */
  readonly usedUpAt?: EdgeName | null;
  /** Replaces the default of three allowed requests and one rejection. */
  readonly useUp?: (fixture: BypassFixture, user: string) => Promise<unknown>;
  /** Triggers the bypass. */
  readonly begin?: (fixture: BypassFixture, user: string) => Promise<unknown>;
  /** The identity that the user then claims, or null for none. */
  readonly alias?: (user: string) => string | null;
  /** Runs after Envoy responds and before the metrics are read. */
  readonly answered?: (fixture: BypassFixture) => Promise<unknown>;
  readonly end?: (fixture: BypassFixture) => Promise<unknown>;
}

const HUNG_REDIS = {
  async begin({ redis }: BypassFixture): Promise<void> {
    redis.freeze();
  },
  async end(fixture: BypassFixture): Promise<void> {
    fixture.redis.thaw();
    await waitForRedis(fixture);
  },
};

/** Simulates hits from other replicas that this replica has not seen. */
async function useUpElsewhere({ get, redisClient }: BypassFixture, user: string): Promise<void> {
  await get('shop', user);
  for (const key of await redisClient.keys(`*${user}`)) await redisClient.incrby(key, 100);
}

const sendUntilRejected = ({ get }: BypassFixture, edge: EdgeName, user: string) =>
  until(
    () => get(edge, user),
    (status) => status === 429,
  );

/** Resolves when charges reach Redis again. */
async function waitForRedis({ get, services: { weir } }: BypassFixture): Promise<void> {
  const degraded = () => weir.metricSum('weir_degraded_charges_total');
  const isCounted = async (): Promise<boolean> => {
    const before = await degraded();
    await get('shop', 'probe');
    return (await degraded()) === before;
  };
  await until(isCounted, Boolean);
  await until(() => weir.metricSum('weir_breaker_closed', 'class="check"'), Boolean);
}

/** Writes a limits file and waits for the reload. */
async function edit({ services: { weir } }: BypassFixture, text: string): Promise<void> {
  const count = async (): Promise<number> =>
    (await weir.metricSum('ratelimit_service_config_load_success')) +
    (await weir.metricSum('ratelimit_service_config_load_error'));
  const before = await count();
  weir.write('edited.yaml', text);
  await until(count, (now) => now > before);
}

/** A copy of the Redis data, like that of a lagging replica. */
const copies = new Map<string, readonly [Buffer, number]>();

async function copyRedis({ redisClient }: BypassFixture): Promise<void> {
  for (const key of await redisClient.keys('*')) {
    const value = await redisClient.dumpBuffer(key);
    if (value !== null) copies.set(key, [value, Math.max(0, await redisClient.pttl(key))]);
  }
}

/** Connections held open by a streaming call. */
const holders: ClientHttp2Session[] = [];
const WATCH = {
  ':method': 'POST',
  ':path': '/grpc.health.v1.Health/Watch',
  'content-type': 'application/grpc',
  te: 'trailers',
};

const ENVOY_SCENARIOS: Readonly<Record<string, Scenario>> = {
  'The route produces no descriptor, as when a header is missing': {
    edge: 'shop',
    alias: () => null,
  },
  "Weir exceeds Envoy's `timeout`": {
    edge: 'late',
    usedUpAt: 'shop',
    begin: async ({ services }) => services.weir.child.signal('SIGSTOP'),
    answered: async ({ services }) => services.weir.child.signal('SIGCONT'),
    end: waitForRedis,
  },
  'No replica is reachable': { edge: 'unreachable', usedUpAt: 'shop' },
  "Envoy's circuit breaker overflows": {
    edge: 'crowded',
    usedUpAt: 'shop',
  },
  'A caller occupies every gRPC connection': {
    edge: 'latecomer',
    usedUpAt: 'inMemory',
    // Connections open in sequence, because Weir evicts one whose call has not arrived yet.
    begin: async ({ services: { lonely } }) => {
      const refusedNext = () => {
        const holder = connect(`http://127.0.0.1:${lonely.ports.grpc}`).on('error', () => {});
        holder
          .request(WATCH)
          .on('error', () => {})
          .end(Buffer.alloc(5));
        holders.push(holder);
        return lonely.metricSum('weir_grpc_connections_total', 'event="refused"');
      };
      await until(refusedNext, Boolean);
    },
    end: async () => {
      for (const holder of holders) holder.destroy();
    },
  },
  "Envoy's configuration produces oversized requests": {
    edge: 'refused',
    usedUpAt: null,
  },
};

const RULE_SCENARIOS: Readonly<Record<string, Scenario>> = {
  'No file defines the domain': { edge: 'misspelt', usedUpAt: 'shop' },
  'No rule matches': { edge: 'otherKey', usedUpAt: 'shop' },
  'A file is invalid at startup': { edge: 'broken', usedUpAt: null },
  'An edit makes a file invalid': {
    edge: 'edited',
    begin: (fixture) => edit(fixture, 'domain: edited\ndescriptors: ['),
    end: (fixture) => edit(fixture, buildLimitsFile('edited')),
  },
  'Shadow mode is enabled': { edge: 'shadow', usedUpAt: null },
  'An unverified header selects the counter': {
    edge: 'shop',
    alias: (user) => `${user}-again`,
  },
  'The client varies `:path`, as in `/login?x=1`': {
    edge: 'byPath',
    alias: (user) => `${user}?x=1`,
  },
  'A request header sets the cost': {
    edge: 'cheap',
    usedUpAt: null,
  },
  'A burst spans two fixed windows': {
    edge: 'seconds',
    useUp: (fixture, user) => sendUntilRejected(fixture, 'seconds', user),
    begin: () => new Promise((resolve) => setTimeout(resolve, 1000)),
  },
  "A limit's `unit` or key changes": {
    edge: 'edited',
    begin: (fixture) => edit(fixture, buildLimitsFile('edited', { unit: 'month' })),
  },
};

let controlPlane: ControlPlane | null = null;

async function stopControlPlane(): Promise<void> {
  controlPlane?.[Symbol.dispose]();
  controlPlane = null;
}

/** With null `resources` the control plane never responds. Resolves when the replica connects. */
async function startControlPlane(
  { xdsPort, services: { steered } }: BypassFixture,
  resources: readonly Resource[] | null,
): Promise<void> {
  controlPlane = new ControlPlane();
  controlPlane.set(resources);
  await controlPlane.listen(xdsPort);
  await until(() => steered.metricSum('weir_xds_connected'), Boolean);
}

const XDS_LIMITS: Resource = {
  name: 'shop',
  domain: 'shop',
  descriptors: [{ key: 'user', rateLimit: { unit: RateLimitUnit.YEAR, requestsPerUnit: 3 } }],
};

/** These must run in page order, because the replica keeps the limits it receives. */
const XDS_SCENARIOS: Readonly<Record<string, Scenario>> = {
  'The xDS control plane is unavailable at startup': {
    edge: 'steered',
    usedUpAt: null,
  },
  "The xDS control plane doesn't know the node ID": {
    edge: 'steered',
    usedUpAt: null,
    begin: (fixture) => startControlPlane(fixture, null),
    end: stopControlPlane,
  },
  'The xDS control plane fails later': {
    edge: 'steered',
    async useUp(fixture, user) {
      await startControlPlane(fixture, [XDS_LIMITS]);
      await sendUntilRejected(fixture, 'steered', user);
    },
    async begin({ services: { steered } }) {
      await stopControlPlane();
      const isConnected = () => steered.metricSum('weir_xds_connected');
      await until(isConnected, (connected) => connected === 0);
    },
  },
};

const REDIS_SCENARIOS: Readonly<Record<string, Scenario>> = {
  'Redis fails in `local` mode': {
    edge: 'shop',
    useUp: useUpElsewhere,
    ...HUNG_REDIS,
  },
  'Redis fails in `open` mode': { edge: 'open', ...HUNG_REDIS },
  'Redis fails in `error` mode': { edge: 'error', ...HUNG_REDIS },
  'Redis loses its data': {
    edge: 'shop',
    begin: ({ redisClient }) => redisClient.flushall(),
  },
  // Restoring older data simulates the promotion of a lagging replica.
  'Redis loses recent hits in a failover': {
    edge: 'shop',
    async useUp(fixture, user) {
      await fixture.get('shop', user);
      await copyRedis(fixture);
      await sendUntilRejected(fixture, 'shop', user);
    },
    async begin({ redisClient }) {
      for (const [key, [value, ttl]] of copies)
        await redisClient.restore(key, ttl, value, 'REPLACE');
    },
  },
  'Redis is not configured': {
    edge: 'inMemory',
    usedUpAt: 'inMemoryToo',
  },
};

const LEASE_SCENARIOS: Readonly<Record<string, Scenario>> = {
  'The quota leader times out': { edge: 'leaderless', usedUpAt: 'leased' },
  'Replicas without `QUOTA_PEERS` lease, because they have `QUOTA_DATA_DIR` or no Redis': {
    edge: 'leasedToo',
    usedUpAt: 'leased',
  },
  // A counter name longer than 512 bytes is never leased.
  'A leased counter overflows to Redis': {
    edge: 'leased',
    alias: (user) => user.repeat(100),
  },
};

const ACCESS_SCENARIOS: Readonly<Record<string, Scenario>> = {
  "Weir's certificate is expired or untrusted": {
    edge: 'ended',
    usedUpAt: 'inMemoryToo',
  },
  "Envoy's certificate is missing, expired or untrusted": {
    edge: 'untrusted',
    usedUpAt: 'inMemoryToo',
  },
  "Envoy's certificate lacks the name in `GRPC_CLIENT_TLS_SAN`": {
    edge: 'stranger',
    usedUpAt: 'inMemoryToo',
  },
  'The client calls Weir to refund hits': {
    edge: 'shop',
    begin: ({ services: { weir } }, user) => {
      const entries = [{ key: 'user', value: user }];
      const descriptors = [{ entries, hitsAddend: 4, isNegativeHits: true }];
      const body = JSON.stringify({ domain: 'shop', descriptors });
      return fetch(`http://127.0.0.1:${weir.ports.http}/json`, { method: 'POST', body });
    },
  },
  'A replica exits before Envoy notices': {
    edge: 'shop',
    runsLast: true,
    async begin({ envoy, services }) {
      await services.weir.stop('SIGKILL');
      // A call on a connection that Envoy still considers open would fail without a connection attempt.
      await envoy.waitForStat('cluster.weir.upstream_cx_active', (open) => open === 0);
    },
  },
};

export const SCENARIOS: Readonly<Record<string, Scenario>> = {
  ...ENVOY_SCENARIOS,
  ...RULE_SCENARIOS,
  ...XDS_SCENARIOS,
  ...REDIS_SCENARIOS,
  ...LEASE_SCENARIOS,
  ...ACCESS_SCENARIOS,
};
