/**
 * What clients get during a Redis outage, through real Envoy and with Weir's default settings. The long form adds steady
 * clients, and more fleets and faults. A cheaper test is test/counters/siblings/outage.property.test.ts.
 */
import { expect, onTestFinished, test } from 'vitest';
import { buildCluster, startDeployment } from '../integration/defaults/deployment.ts';
import { runAdminCli } from '../support/admin-replica.ts';
import { pause, until } from '../support/child.ts';
import { freePort } from '../support/free-ports.ts';
import { describeWithEnvoy } from '../support/programs.ts';
import { startClusterFixture } from '../support/redis/cluster-fixture.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import { SENTINEL_PRIMARY, startSentinelFixture } from '../support/redis/sentinel-fixture.ts';
import { Envoy } from '../support/servers/envoy.ts';
import type { Service } from '../support/service.ts';
import { expectTiming } from '../support/timing.ts';
import { ensureTimeInWindow } from '../support/window.ts';
import {
  addLogins,
  LIMITS,
  listLostRequests,
  logIn,
  measureAllowedPercent,
  readAbusers,
  runSteadyClients,
  type SteadyClient,
  WINDOW_MS,
  warmUp,
} from './fixtures/outage-clients.ts';
import { isLong } from './profile.ts';
import { RestartableRedis } from './restartable-redis.ts';

const OUTAGE_WINDOWS = 3;
/** An excused rejection may hide a fault, so a run with more of them, among about 4,000 requests, proves nothing. */
const EXCUSES_MAX = 10;
const CROWD = 100_000;
const CROWD_PER_REQUEST = 100;

interface FailingRedis {
  readonly env: { readonly REDIS_URL: string; readonly REDIS_TYPE?: string };
  fail(): unknown;
  recover(): unknown;
}

function keep<T extends AsyncDisposable>(resource: T): T {
  onTestFinished(async () => await resource[Symbol.asyncDispose]());
  return resource;
}

const FAULTS = {
  async 'a restart'() {
    // The log is written before each reply, so a killed process loses nothing.
    const redis = keep(await RestartableRedis.create(['--appendonly', 'yes']));
    await redis.start();
    const env = { REDIS_URL: `127.0.0.1:${redis.port}` };
    return { env, fail: () => redis.kill(), recover: () => redis.start() };
  },
  async 'a frozen Redis'() {
    const redis = keep(await startRedis());
    const env = { REDIS_URL: `127.0.0.1:${redis.port}` };
    return { env, fail: () => redis.freeze(), recover: () => redis.thaw() };
  },
  async 'a Sentinel failover'() {
    const fixture = keep(await startSentinelFixture());
    const REDIS_URL = `${SENTINEL_PRIMARY},${fixture.sentinelAddresses()}`;
    const env = { REDIS_TYPE: 'SENTINEL', REDIS_URL };
    return { env, fail: () => fixture.killPrimary(), recover: () => fixture.waitForPromotion() };
  },
  async 'a dead shard'() {
    const fixture = keep(await startClusterFixture());
    await fixture.tolerateDelays();
    const primary = fixture.nodes()[0]!;
    const REDIS_URL = fixture.nodes().map(({ address }) => address);
    const env = { REDIS_TYPE: 'CLUSTER', REDIS_URL: REDIS_URL.join() };
    return { env, fail: () => primary.freeze(), recover: () => fixture.thaw() };
  },
} satisfies Record<string, () => Promise<FailingRedis>>;

interface Scenario {
  readonly fault: keyof typeof FAULTS;
  readonly replicas: number;
  readonly also?: 'WORKERS=2' | 'a killed replica' | 'an earlier outage with many clients';
}

const SHORT: Scenario[] = [{ fault: 'a restart', replicas: 3 }];
const LONG: Scenario[] = [
  ...[2, 3, 5].map((replicas): Scenario => ({ fault: 'a restart', replicas })),
  { fault: 'a frozen Redis', replicas: 3 },
  { fault: 'a Sentinel failover', replicas: 3 },
  { fault: 'a dead shard', replicas: 3 },
  { fault: 'a restart', replicas: 3, also: 'a killed replica' },
  { fault: 'a restart', replicas: 2, also: 'WORKERS=2' },
  { fault: 'a restart', replicas: 3, also: 'an earlier outage with many clients' },
];

/** Starts one Envoy that balances its calls, and one that calls only the first replica, as through a cluster IP. */
async function deploy(envoyPath: string, { fault, replicas, also }: Scenario) {
  await ensureTimeInWindow(86_400, 300);
  const redis: FailingRedis = await FAULTS[fault]();
  const admin = { ADMIN_PORT: String(await freePort()) };
  const env = { ...redis.env, ...(also === 'WORKERS=2' && { WORKERS: '2' }) };
  const deployment = keep(
    await startDeployment({
      envoyPath,
      limits: LIMITS,
      redisUrl: env.REDIS_URL,
      replicas,
      env: (index) => ({ ...env, ...(index === 0 && admin) }),
      adapt: addLogins,
    }),
  );
  const bootstrap = structuredClone(deployment.bootstrap);
  const resources = bootstrap.static_resources;
  const single = buildCluster({ calledReplicas: 1 }, deployment.replicas);
  resources.clusters = resources.clusters.map((each) => (each.name === 'weir' ? single : each));
  const envoys = {
    balanced: deployment.envoy,
    pinned: keep(await Envoy.start(envoyPath, bootstrap)),
  };
  for (const replica of deployment.replicas)
    await expect.poll(() => replica.metricSum('weir_store_replicas')).toBe(replicas);
  return { redis, admin, envoys, replicas: [...deployment.replicas] };
}
type Deployed = Awaited<ReturnType<typeof deploy>>;

async function awaitReplay(replicas: readonly Service[]): Promise<void> {
  for (const replica of replicas)
    await expect.poll(() => replica.metricSum('weir_local_ledger_counters')).toBe(0);
}

/** Gives each of many clients one hit, which is below the 5% from which a reading is kept. */
async function playEarlierOutage({ redis, replicas }: Deployed): Promise<void> {
  await redis.fail();
  for (let first = 0; first < CROWD; first += CROWD_PER_REQUEST) {
    const descriptors = Array.from({ length: CROWD_PER_REQUEST }, (_, index) => ({
      entries: [{ key: 'user', value: `crowd-${first + index}` }],
    }));
    const { ports } = replicas[(first / CROWD_PER_REQUEST) % replicas.length]!;
    const body = JSON.stringify({ domain: 'shop', descriptors });
    const response = await fetch(`http://127.0.0.1:${ports.http}/json`, { method: 'POST', body });
    expect(await response.text()).toContain('"OK"');
  }
  const readCounters = () => replicas[0]!.metricSum('weir_local_share_counters');
  await expect.poll(readCounters).toBeGreaterThan(0.9 * CROWD);
  await redis.recover();
  await awaitReplay(replicas);
  await expect.poll(readCounters).toBe(0);
}

/** Sends the requests whose results depend on no window. */
async function playCountedClients({ envoys }: Deployed) {
  const runs = Object.entries(envoys).map(async ([route, envoy]) => {
    const headers = { 'x-user': route, 'x-customer': 'acme' };
    const [statuses, typos, guesses] = await Promise.all([
      envoy.statuses(57, '/', headers),
      logIn(envoy, `ann-${route}`, [true, true, false]),
      logIn(envoy, `eve-${route}`, new Array<boolean>(25).fill(true)),
    ]);
    return { allowed: statuses.filter((status) => status === 200).length, typos, guesses };
  });
  return await Promise.all(runs);
}

async function playOutage(deployed: Deployed, { also }: Scenario) {
  const { redis, replicas, envoys } = deployed;
  const wait = (windows: number) => pause(isLong ? windows * WINDOW_MS : 0);
  await wait(1.3);
  await readAbusers(replicas, Object.keys(envoys));
  const victim = also === 'a killed replica' ? replicas.pop() : undefined;
  await Promise.all([redis.fail(), victim?.stop('SIGKILL')]);
  const failedAt = Date.now();
  const [counted] = await Promise.all([playCountedClients(deployed), wait(OUTAGE_WINDOWS)]);
  await redis.recover();
  await wait(2);
  return { failedAt, counted };
}

async function runJson({ admin }: Deployed, command: string) {
  const [, ...lines] = await runAdminCli(admin, [...command.split(' '), '--json']);
  return JSON.parse(lines.filter((line) => !line.startsWith('weir:')).join(''));
}

async function readBilledHits(deployed: Deployed): Promise<number> {
  return Number((await runJson(deployed, 'usage shop --limit billed')).usages[0]?.allowed);
}

function expectSteadyResults(steady: readonly SteadyClient[], failedAt: number): void {
  const innocents = steady.filter(({ percent }) => percent < 100);
  const losses = innocents.flatMap((client) =>
    listLostRequests(client).map(({ sentAt }) => `${client.name} at ${sentAt - failedAt} ms`),
  );
  const rejections = innocents.flatMap(({ requests }) => requests.filter((one) => !one.isAllowed));
  const excuses = rejections.length - losses.length;
  const abusers = steady
    .filter(({ percent }) => percent > 100)
    .map((one) => [one.name, measureAllowedPercent(one, failedAt, OUTAGE_WINDOWS)] as const);
  console.info(JSON.stringify({ losses, excuses, abusers }));
  expect(losses).toEqual([]);
  expect(abusers.filter(([, percent]) => percent > 115)).toEqual([]);
  expectTiming(() =>
    expect(excuses, 'the run is invalid: rejections that delays excuse').toBeLessThanOrEqual(
      EXCUSES_MAX,
    ),
  );
}

describeWithEnvoy('a Redis outage', (envoyPath) => {
  test.for(isLong ? LONG : SHORT)(
    'rejects no client below its limit: %j',
    { timeout: 400_000 },
    async (scenario) => {
      const deployed = await deploy(envoyPath, scenario);
      const { envoys, replicas } = deployed;
      if (scenario.also === 'an earlier outage with many clients')
        await playEarlierOutage(deployed);
      await warmUp(Object.values(envoys));
      const outage = playOutage(deployed, scenario);
      const steady = await runSteadyClients(isLong ? envoys : {}, outage);
      const { failedAt, counted } = await outage;

      console.info(JSON.stringify({ scenario, counted }));
      if (isLong) expectSteadyResults(steady, failedAt);
      for (const { allowed, typos, guesses } of counted) {
        expect({ allowed, typos }).toEqual({ allowed: 57, typos: 3 });
        expect(guesses).toBeLessThanOrEqual(7);
      }

      await awaitReplay(replicas);
      const steadyHits = steady.flatMap(({ requests }) => requests).filter((one) => one.isAllowed);
      const served = 2 * 57 + steadyHits.length;
      // Calls in flight can be lost with an unreplicated write, or repeated by Envoy after their replica has died.
      const isInexact =
        scenario.fault === 'a Sentinel failover' || scenario.also === 'a killed replica';
      await expect
        .poll(async () => Math.abs((await readBilledHits(deployed)) - served))
        .toBeLessThanOrEqual(isInexact ? steady.length : 0);
      for (const user of Object.keys(envoys)) {
        const read = async () =>
          (await runJson(deployed, `counter get shop user=${user}`)).counters[0];
        // The count is unknown until the circuit breaker has closed.
        expect((await until(read, ({ unknown }) => !unknown)).used).toBe(57);
      }
    },
  );
});
