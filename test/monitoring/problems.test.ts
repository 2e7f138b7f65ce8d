/** Follows the runbooks against live replicas, and checks what `weir status` says before and after. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { connect } from '../customers/store/connect.ts';
import { parseCommand } from '../support/docs/commands.ts';
import { startClusterFixture } from '../support/redis/cluster-fixture.ts';
import { startReplica, startReplicaPair } from '../support/replica-pair.ts';
import { readRunbooks } from './shipped.ts';

type Replica = Awaited<ReturnType<typeof startReplica>>;

const buildLimits = (fields: string): string =>
  `domain: shop\ndescriptors: [{ key: user, rate_limit: { unit: day, ${fields} } }]`;
const ONE_PER_DAY = buildLimits('requests_per_unit: 1');

/** Returns a function that runs the section's command with the given words, and returns its exit code and output. */
function followRunbook(anchor: string, { weir }: Replica): (words: string) => Promise<string> {
  const lines =
    readRunbooks()
      .get(anchor)
      ?.match(/(?<=`)weir [^`]+/g) ?? [];
  return async (words) => {
    const line = lines.find((command) => command.includes(words));
    if (line === undefined) throw new Error(`the runbook has no command with '${words}'`);
    return (await weir(...parseCommand(line).args)).join('\n');
  };
}

const readStatus = async ({ weir }: Replica): Promise<string> => (await weir('status')).join('\n');

test('the runbook for a wrong limit ends its lockouts and leaves no override', async () => {
  const login = (amount: number) =>
    buildLimits(`name: login, requests_per_unit: ${amount}, block_for: 1h`);
  const { a, b } = await startReplicaPair(login(100));
  const countAllowed = async (times: number): Promise<number> => {
    let allowed = 0;
    for (let user = 0; user < 40; user++) allowed += await b.allowed(`user=u${user}`, times);
    return allowed;
  };
  const expectLimit = async (amount: number) => {
    for (const { metrics } of [a, b])
      await expect.poll(metrics).toMatch(new RegExp(`^weir_rule_limit.* ${amount}$`, 'm'));
  };
  for (const { directory } of [a, b]) writeFileSync(join(directory, 'limits.yaml'), login(1));
  await expectLimit(1);
  expect(await countAllowed(6)).toBe(40);
  const run = followRunbook('wrong-limit', a);
  await expect
    .poll(() => run('status'))
    .toMatch(/^1\n2 replicas.*'login' in shop rejects traffic.*#wrong-limit.*#lockouts/s);
  await expect.poll(() => run('top')).toMatch(/^0\n.*1\/day/s);
  await expect.poll(() => run('history')).toMatch(/^0\n.*login: 1\/day \(was 100\/day\)/s);
  expect(await run('override set')).toMatch(/^0\n/);
  await expectLimit(100);
  await expect.poll(async () => (await a.weir('top')).join()).toContain('100/day (override)');
  expect(await countAllowed(1)).toBe(0);
  expect(await run('lockout lift')).toMatch(/^0\n/);
  expect(await countAllowed(1)).toBe(40);
  for (const { directory } of [a, b]) writeFileSync(join(directory, 'limits.yaml'), login(100));
  await expectLimit(10_000);
  expect(await run('override clear')).toMatch(/^0\n/);
  await expectLimit(100);
  expect(await countAllowed(1)).toBe(40);
  await expect.poll(() => readStatus(a)).toMatch(/^0\n2 replicas/);
});

test('the runbook for lost usage finds the loss and exports the rest', async () => {
  const { a, redis } = await startReplicaPair(
    buildLimits('name: monthly, requests_per_unit: 100, keep_periods: 2').replace('day', 'month'),
  );
  const readUsage = async () =>
    (await a.weir('usage', 'shop', '--limit', 'monthly', '--format', 'csv')).join('\n');
  await a.allowed('user=ann', 7);
  await expect.poll(readUsage).toContain(',7,7,');
  await connect(redis.port).redis.flushall();
  await a.allowed('user=ann', 2);
  await expect.poll(readUsage).toContain('data_loss');
  const run = followRunbook('lost-usage', a);
  await expect.poll(() => run('status')).toMatch(/^1\n.*Redis has lost hits.*#lost-usage/s);
  expect(await run('--strict')).toMatch(/^1\n.*data_loss/s);
  expect(await run('--format csv')).toMatch(/^0\n.*user=ann.*,2,2,/s);
});

test('settings that may be deliberate are named, and leave the exit code at 0', async () => {
  const replica = await startReplica(buildLimits('requests_per_unit: 10'), {
    env: { SHADOW_MODE: 'true' },
  });
  expect(await readStatus(replica)).toMatch(/^0\n.*Note: \S+ SHADOW_MODE is on.*#shadow-mode/s);
  const strict = await startReplica(
    `charge: all_or_nothing\n${buildLimits('requests_per_unit: 10')}`,
  );
  await strict.allowed('user=ann@7', 6);
  expect(await readStatus(strict)).toMatch(/^0\n.*Note: .*'user' in shop.*#dropped-costs/s);
});

test('evictions on the last node of a cluster are a problem', async () => {
  await using fixture = await startClusterFixture();
  await fixture.tolerateDelays();
  const nodes = await fixture.primaries();
  const env = {
    REDIS_TYPE: 'cluster',
    REDIS_URL: nodes.map(({ address }) => address).join(),
    REDIS_TIMEOUT: '5s',
  };
  const replica = await startReplica(ONE_PER_DAY, { env });
  const evict = async (): Promise<string> => {
    for (let user = 0; user < 30; user++) await replica.send(`user=u${user}`);
    await nodes.at(-1)?.call('CONFIG', 'SET', 'maxmemory-policy', 'volatile-ttl');
    for (const bytes of [1, 0]) await nodes.at(-1)?.call('CONFIG', 'SET', 'maxmemory', bytes);
    return readStatus(replica);
  };
  await expect.poll(evict, { interval: 1000 }).toMatch(/^1\n.*evicted keys.*#evictions/s);
});

test('request-supplied limits add no metric name per client, and a rule keeps its names', async () => {
  const limits = ONE_PER_DAY.replace('key: user', 'key: user, detailed_metric: true');
  const replica = await startReplica(limits, { env: { LOCAL_CACHE_SIZE_IN_BYTES: '1000000' } });
  for (let n = 0; n < 500; n++) await replica.allowed(`client=c${n}~1/DAY`, 3);
  await replica.allowed('user=ann', 3);
  const names = (await replica.metrics()).match(/(?<=^# TYPE ratelimit_service_rate_limit_)\w+/gm);
  expect(names).toEqual([
    'total_hits',
    'over_limit',
    'near_limit',
    'within_limit',
    'over_limit_with_local_cache',
    'shop_user_ann_over_limit_with_local_cache',
  ]);
});
