/** Limits with reported costs while Redis answers reads, but refuses writes. */
// @module-tag slow
import { describe, expect, onTestFinished, test } from 'vitest';
import { startClusterFixture } from '../../support/redis/cluster-fixture.ts';
import { awaitDiscovery } from '../../support/redis/discovery.ts';
import { connectRedis } from '../../support/redis/redis-access.ts';
import { formatRequest, startReplica, startReplicaPair } from '../../support/replica-pair.ts';

const MODES = ['local', 'open', 'closed', 'error'];
const ALGORITHMS = ['fixed_window', 'sliding_window', 'token_bucket'];
const RATE = 'unit: day, requests_per_unit: 5';
const LIMITS = `domain: shop
charge: all
descriptors:
${MODES.map((key) => `  - { key: ${key}, on_store_failure: ${key}, rate_limit: { ${RATE} } }`).join('\n')}
${ALGORITHMS.map((key) => `  - { key: ${key}, rate_limit: { ${RATE}, algorithm: ${key} } }`).join('\n')}
`;

async function startFleet() {
  const { a, b, redis } = await startReplicaPair(LIMITS, { DRAIN_TIMEOUT: '1s' });
  await awaitDiscovery(redis.port, 2);
  const client = connectRedis(redis.port);
  onTestFinished(() => client.disconnect());
  let batches = 0;
  return {
    a,
    b,
    client,
    /** Sends a request that Redis cannot count to replica a, and waits until b has its hits. */
    async share(request: string): Promise<void> {
      await a.send(request);
      batches += 1;
      await expect.poll(a.metrics).toContain(`batches_total{outcome="delivered"} ${batches}\n`);
    },
    /** Asks replica b in the mode CHECK, and returns whether the request is allowed. */
    async check(request: string): Promise<boolean> {
      const body = { ...JSON.parse(formatRequest('shop', request)), quotaMode: 'CHECK' };
      return (await b.json(JSON.stringify(body))).status === 200;
    },
  };
}

describe.each([
  ['maxmemory', '1'],
  ['min-replicas-to-write', '1'],
])('with %s %s', (setting, value) => {
  test('a replica that gets only the checks enforces the costs that its sibling gets', async () => {
    const { b, client, share, check } = await startFleet();
    expect(await b.allowed('local=eve@0', 1)).toBe(1);
    await client.config('SET', setting, value);
    const tries = [];
    for (const key of ALGORITHMS) {
      let count = 0;
      for (; count < 9 && (await b.allowed(`${key}=eve@0`, 1)) === 1; count += 1)
        await share(`${key}=eve,weir_cost=reported@1`);
      tries.push(count);
      expect(await check(`${key}=eve@1`)).toBe(false);
    }
    // On a fixed window, a check without hits passes until the count is over the limit.
    expect(tries).toEqual([6, 5, 5]);
  });
});

test('the count in a full Redis still decides, whatever the failure mode', async () => {
  const { a, b, client, share } = await startFleet();
  for (const mode of MODES)
    await a.send(`${mode}=eve,weir_cost=reported@9 + ${mode}=ann,weir_cost=reported@4`);
  await client.config('SET', 'maxmemory', '1');
  await share('local=bob,weir_cost=reported@9');
  for (const mode of MODES) {
    expect((await b.send(`${mode}=eve@0`)).status, mode).toBe(429);
    const { status, statuses } = await b.send(`${mode}=ann@0`);
    expect([status, statuses[0].limitRemaining], mode).toEqual([200, 1]);
  }
  expect(await b.counts('local=ann')).toEqual([4]);
  expect(await b.explain('local=ann')).toContain('count: 4');
  expect((await b.send('closed=ann@0 + local=bob@0')).statuses).toMatchObject([
    { code: 'OK' },
    { code: 'OVER_LIMIT' },
  ]);
});

test('a refund frees what was reserved in a full Redis, and applies once', async () => {
  const { a, b, client, share } = await startFleet();
  await client.config('SET', 'maxmemory', '1');
  await share('sliding_window=ann@5');
  expect(await b.allowed('sliding_window=ann@0', 1)).toBe(0);
  await share('sliding_window=ann@-3');
  expect((await b.send('sliding_window=ann@0')).statuses[0].limitRemaining).toBe(3);
  await client.config('SET', 'maxmemory', '0');
  await a.send('local=bob');
  await expect.poll(() => b.counts('sliding_window=ann')).toEqual([2]);
});

test('checks write nothing, and Redis decides them again as soon as it accepts writes', async () => {
  const { b, client, share, check } = await startFleet();
  await client.config('SET', 'maxmemory', '1');
  await share('open=ann + local=ann@5');
  expect(await check('local=ann@1')).toBe(false);
  const readDegraded = async () => (await b.metrics()).match(/^weir_degraded_charges_total.*/gm);
  const degraded = await readDegraded();
  await client.config('SET', 'maxmemory', '0');
  const monitor = await client.monitor();
  onTestFinished(() => monitor.disconnect());
  // Holds the commands of each script call, from its EVALSHA on.
  const calls: string[][] = [];
  monitor.on('monitor', (_: string, args: string[], source: string) => {
    if (source === 'lua') calls.at(-1)?.push(args.join(' '));
    else calls.push([args.join(' ')]);
  });
  for (const _ of [1, 2, 3]) expect(await check('local=bob@1')).toBe(true);
  await client.echo('end');
  await expect.poll(() => calls.flat()).toContain('echo end');
  const commands = calls
    .filter(([call]) => call?.includes('local=bob'))
    .map((lines) => lines.slice(1).filter((line) => !/^(TIME|GET|PTTL)\b/.test(line)));
  // The SET is the test, whose condition fails.
  expect(commands).toEqual([[expect.stringMatching(/^SET \S+ {2}[NX]X$/)], [], []]);
  expect(await readDegraded()).toEqual(degraded);
});

test("in a cluster, only the full shard's checks fall back", async () => {
  await using cluster = await startClusterFixture({ hasReplicas: false });
  const { port } = cluster.nodes()[0]!;
  const replica = await startReplica(LIMITS, { redisPort: port, env: { REDIS_TYPE: 'cluster' } });
  const client = connectRedis(port);
  onTestFinished(() => client.disconnect());
  await client.config('SET', 'maxmemory', '1');
  const countDegraded = async (hits: number): Promise<number> => {
    for (let user = 0; user < 30; user += 1) await replica.send(`local=${user}@${hits}`);
    const pattern = /^weir_degraded_charges_total\{mode="local",reason="refused"\} (\d+)/m;
    return Number(pattern.exec(await replica.metrics())?.[1]);
  };
  const refused = await countDegraded(1);
  expect(refused).toBeLessThan(30);
  expect(refused).toBeGreaterThan(0);
  expect(await countDegraded(0)).toBe(2 * refused);
});
