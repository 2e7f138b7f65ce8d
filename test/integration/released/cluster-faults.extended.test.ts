/**
 * A replica of the previous release and a current one charge the same counters in a Redis Cluster, through slot migrations,
 * lost replies and failovers. No hit may count twice, and every missing hit must appear in a loss metric.
 *
 * `EXACT_HITS=1000000` runs the long form on the servers in `EXACT_SERVERS`, by default `redis,redis8,valkey`.
 */
import { create, toBinary } from '@bufbuild/protobuf';
import { expect, test } from 'vitest';
import { BINS_DEFAULT, Bins } from '../../../src/counters/redis/cluster/bins.ts';
import { RateLimitRequestSchema } from '../../../src/gen/envoy/service/ratelimit/v3/rls_pb.ts';
import { ClosedLoad } from '../../bench/closed-load.ts';
import { pause, until } from '../../support/child.ts';
import {
  describeWithRedis,
  describeWithReleased,
  PREVIOUS_RELEASE,
} from '../../support/programs.ts';
import { type ClusterFixture, startClusterFixture } from '../../support/redis/cluster-fixture.ts';
import { findSlotOwners } from '../../support/redis/cluster-slots.ts';
import type { RedisNode } from '../../support/redis/redis-node.ts';
import { type Service, startService } from '../../support/service.ts';

const HITS_MIN = Number(process.env['EXACT_HITS'] ?? 0);
const IS_LONG = HITS_MIN > 0;
const SERVERS = process.env['EXACT_SERVERS'] ?? (IS_LONG ? 'redis,redis8,valkey' : 'redis');
/** The short form sends slowly, because its duration depends on the faults and not on the hits. */
const SIZE = IS_LONG
  ? { values: 3000, inFlight: 100, slots: 8, pauseMs: 0 }
  : { values: 300, inFlight: 20, slots: 2, pauseMs: 25 };
const WAIT_MS_MAX = 60_000;
const TEST_MS_MAX = 900_000;

const LIMIT = 'unit: year, requests_per_unit: 1000000000';
const LIMITS = `domain: exact
descriptors:
  - { key: a, rate_limit: { ${LIMIT} } }
  - { key: b, rate_limit: { ${LIMIT} } }
  - { key: c, rate_limit: { ${LIMIT} } }
  - { key: sliding, rate_limit: { ${LIMIT}, algorithm: sliding_window } }
`;
/** The counters of each request. Sliding windows are rare, so that calls use both scripts. */
const REQUESTS = Array.from({ length: SIZE.values }, (_, id) =>
  ['a', 'b', id % 50 === 0 ? 'sliding' : 'c'].map((key) => ({ key, value: `value-${key}-${id}` })),
);
const MESSAGES = REQUESTS.map((entries) => {
  const descriptors = entries.map((entry) => ({ entries: [entry] }));
  return toBinary(
    RateLimitRequestSchema,
    create(RateLimitRequestSchema, { domain: 'exact', descriptors }),
  );
});
/** The offset of the total in a sliding window's value (meters.lua). */
const SLIDING_COUNT_OFFSET = 17;
const LOSS_METRICS = [
  'weir_redis_lost_hits_total',
  'weir_local_hits_unknown_total',
  'weir_local_hits_lost_total',
];

type Fault = (fixture: ClusterFixture) => Promise<void>;

/** Each node's lowest bins include the one that has its sequence key. */
async function pickMove(fixture: ClusterFixture) {
  const [from, to] = (await fixture.primaries()) as [RedisNode, RedisNode];
  const owners = await findSlotOwners(fixture.nodes());
  const slots = new Bins(BINS_DEFAULT, '').slots.filter((slot) => owners[slot] === from);
  return { from, to, slots: slots.slice(0, SIZE.slots) };
}

const migrateSlots: Fault = async (fixture) => {
  const { slots, from, to } = await pickMove(fixture);
  await fixture.reshard(slots, { from, to, onStep: () => pause(30) });
};

/** Redis 8.4 and Valkey 9 can move a slot without ASK redirections. Older servers move it by key. */
const migrateSlotsAtomically: Fault = async (fixture) => {
  const { slots, from, to } = await pickMove(fixture);
  const help = await from.text('CLUSTER', 'HELP');
  const ranges = slots.toSorted((a, b) => a - b).flatMap((slot) => [slot, slot]);
  if (help.includes('MIGRATESLOTS')) {
    await from.call(
      'CLUSTER',
      'MIGRATESLOTS',
      'SLOTSRANGE',
      ...ranges,
      'NODE',
      await to.text('CLUSTER', 'MYID'),
    );
  } else if (help.includes('MIGRATION')) await to.call('CLUSTER', 'MIGRATION', 'IMPORT', ...ranges);
  else await fixture.reshard(slots, { from, to });
  await until(
    () => findSlotOwners(fixture.nodes()),
    (owners) => slots.every((slot) => owners[slot] === to),
    WAIT_MS_MAX,
  );
};

/** The node runs the calls that arrived while it was suspended, and closes their connections before it replies. */
async function loseReplies(node: RedisNode): Promise<void> {
  node.freeze();
  await pause(50);
  const killed = node.call('CLIENT', 'KILL', 'TYPE', 'normal');
  await pause(5);
  node.thaw();
  await killed;
  await pause(100);
}

const migrateAndLoseReplies: Fault = async (fixture) => {
  const { slots, from, to } = await pickMove(fixture);
  const onStep = ({ phase }: { phase: string }) =>
    phase === 'moving' ? pause(10) : loseReplies(from);
  await fixture.reshard(slots, { from, to, onStep });
  await loseReplies(to);
};

const failOverAsPlanned: Fault = async (fixture) => {
  const [primary] = (await fixture.primaries()) as [RedisNode];
  const replica = fixture.getPartner(primary);
  // Redis abandons a planned failover after 5 s.
  const tryFailover = async () => {
    if ((await replica.role()) === 'master') return true;
    await fixture.failover(replica).catch(() => {});
    await pause(500);
    return false;
  };
  await until(tryFailover, Boolean, WAIT_MS_MAX);
};

const killPrimaryAheadOfReplica: Fault = async (fixture) => {
  const primary = (await fixture.primaries()).at(-1) as RedisNode;
  const replica = fixture.getPartner(primary);
  const readOffset = async (node: RedisNode) =>
    Number(/master_repl_offset:(\d+)/.exec(await node.text('INFO', 'replication'))?.[1]);
  const offset = await readOffset(primary);
  await until(
    () => readOffset(replica),
    (current) => current >= offset,
    WAIT_MS_MAX,
  );
  // The wrong password keeps the replica from reconnecting.
  await replica.call('CONFIG', 'SET', 'masterauth', 'wrong');
  await primary.call('CLIENT', 'KILL', 'TYPE', 'replica');
  const cutOffset = await readOffset(primary);
  await until(
    () => readOffset(primary),
    (current) => current > cutOffset + 20_000,
    WAIT_MS_MAX,
  );
  await fixture.killPrimary(primary);
  await replica.call('CLUSTER', 'FAILOVER', 'TAKEOVER');
};

/** `loses` says whether the fault must, may or must not lose hits. */
const PHASES: readonly { name: string; fault: Fault; loses: 'never' | 'maybe' | 'always' }[] = [
  { name: 'slots migrate by key', fault: migrateSlots, loses: 'never' },
  { name: 'slots migrate atomically', fault: migrateSlotsAtomically, loses: 'never' },
  { name: 'slots migrate while replies are lost', fault: migrateAndLoseReplies, loses: 'maybe' },
  { name: 'planned failover', fault: failOverAsPlanned, loses: 'maybe' },
  {
    name: 'a primary dies ahead of its replica',
    fault: killPrimaryAheadOfReplica,
    loses: 'always',
  },
];

/** Sends the requests in turn to each replica, and tracks what every counter should hold. */
class Traffic {
  readonly #loads: readonly ClosedLoad[];

  constructor(loads: readonly ClosedLoad[]) {
    this.#loads = loads;
  }

  /** Runs during `fault`, and then until each replica has sent `requestsMin` more requests. */
  async runDuring(fault: Promise<void>, requestsMin: number): Promise<void> {
    const state = { isOver: false };
    const run = async (load: ClosedLoad) => {
      while (!state.isOver) {
        await load.run(IS_LONG ? 50 : 0);
        await pause(SIZE.pauseMs);
      }
      await load.run(0, requestsMin);
    };
    const ended = fault.finally(() => (state.isOver = true));
    await Promise.all([ended, ...this.#loads.map(run)]);
  }

  countSent(): Map<string, number> {
    const countRequests = (id: number) =>
      this.#loads.reduce(
        (sum, { completed }) => sum + Math.ceil((completed - id) / REQUESTS.length),
        0,
      );
    return new Map(
      REQUESTS.flatMap((entries, id) => entries.map(({ value }) => [value, countRequests(id)])),
    );
  }
}

async function readStored(fixture: ClusterFixture): Promise<Map<string, number>> {
  const owners = await findSlotOwners(fixture.nodes());
  const { slots } = new Bins(BINS_DEFAULT, '');
  const stored = new Map<string, number>();
  for (const node of await fixture.primaries()) {
    const keys = (await node.call('KEYS', '*value-*')) as string[];
    // After an atomic migration, the old owner deletes its copies in the background.
    const owned = keys.filter((key) => owners[slots[Number(/\d+/.exec(key))] as number] === node);
    const values = (await Promise.all(owned.map((key) => node.callBytes('GET', key)))) as Buffer[];
    for (const [index, key] of owned.entries()) {
      const name = /value-\w+-\d+/.exec(key)?.[0] as string;
      const bytes = values[index] as Buffer;
      expect(stored.has(name), `${name} has two keys`).toBe(false);
      stored.set(
        name,
        name.includes('sliding') ? bytes.readUInt32LE(SLIDING_COUNT_OFFSET) : Number(String(bytes)),
      );
    }
  }
  return stored;
}

async function sumMetrics(services: readonly Service[], names: readonly string[]): Promise<number> {
  const values = await Promise.all(
    services.flatMap((service) => names.map((name) => service.metricSum(name))),
  );
  return values.reduce((sum, value) => sum + value, 0);
}

/** Sends traffic until Redis has served all counters again, and then waits for the replay. */
async function recover(traffic: Traffic, services: readonly Service[]): Promise<void> {
  const countDegraded = () => sumMetrics(services, ['weir_degraded_charges_total']);
  const isServed = async () => {
    const before = await countDegraded();
    await traffic.runDuring(Promise.resolve(), REQUESTS.length);
    if ((await countDegraded()) === before) return true;
    await pause(500);
    return false;
  };
  await until(isServed, Boolean, WAIT_MS_MAX);
  await until(
    () => sumMetrics(services, ['weir_local_ledger_counters']),
    (count) => count === 0,
    WAIT_MS_MAX,
  );
}

async function runPhases(main: string, program: string): Promise<void> {
  await using resources = new AsyncDisposableStack();
  const fixture = resources.use(await startClusterFixture({ program }));
  await fixture.tolerateDelays();
  const env = {
    REDIS_TYPE: 'CLUSTER',
    REDIS_URL: fixture
      .nodes()
      .map(({ address }) => address)
      .join(),
    REDIS_TIMEOUT: '20s',
  };
  const start = async (entryPoint: string | undefined) =>
    resources.use(
      await startService({ files: { 'exact.yaml': LIMITS }, redisPort: 0, env, main: entryPoint }),
    );
  const services = await Promise.all([main, undefined].map(start));
  const options = {
    host: '127.0.0.1',
    messages: MESSAGES,
    responseBytesMin: 12,
    connections: 1,
    inFlight: SIZE.inFlight,
    // The faster replica is idle while the other one catches up.
    idleTimeoutMs: TEST_MS_MAX,
  };
  const loads = await Promise.all(
    services.map(({ ports }) => ClosedLoad.open({ ...options, port: ports.grpc })),
  );
  for (const load of loads) resources.defer(() => load.close());
  const traffic = new Traffic(loads);
  await recover(traffic, services);

  let missingBefore = new Map<string, number>();
  for (const { name, fault, loses } of PHASES) {
    const reportedBefore = await sumMetrics(services, LOSS_METRICS);
    await traffic.runDuring(
      fault(fixture),
      Math.ceil(HITS_MIN / (PHASES.length * loads.length * 3)),
    );
    await recover(traffic, services);
    const [sent, stored] = [traffic.countSent(), await readStored(fixture)];
    const missing = new Map([...sent].map(([key, hits]) => [key, hits - (stored.get(key) ?? 0)]));
    const changes = [...missing].map(([key, hits]) => ({
      key,
      hits: hits - (missingBefore.get(key) ?? 0),
    }));
    missingBefore = missing;
    expect(
      changes.filter(({ hits }) => hits < 0),
      `${name}: counted twice`,
    ).toEqual([]);
    const lost = changes.reduce((sum, { hits }) => sum + hits, 0);
    if (loses !== 'maybe')
      expect(lost > 0, `${name}: ${lost} hits are missing`).toBe(loses === 'always');
    const countReported = async () => (await sumMetrics(services, LOSS_METRICS)) - reportedBefore;
    const reported = await until(countReported, (hits) => hits >= lost);
    const total = [...sent.values()].reduce((sum, hits) => sum + hits, 0);
    if (IS_LONG)
      console.log(`${name}: ${total} hits so far, ${lost} missing, ${reported} reported`);
  }
}

describeWithReleased(PREVIOUS_RELEASE, 'a cluster with replicas of two versions', (main) => {
  for (const server of ['redis', 'redis8', 'valkey'] as const) {
    if (!SERVERS.split(',').includes(server)) continue;
    describeWithRedis(server, 'under faults', (program) => {
      test('counts no hit twice, and reports every missing hit', { timeout: TEST_MS_MAX }, () =>
        runPhases(main, program),
      );
    });
  }
});
