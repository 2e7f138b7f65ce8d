/** What is counted and billed for requests with costs, on a replica with Redis. */
import { expect, test } from 'vitest';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { formatRequest, startReplica } from '../../support/replica-pair.ts';

const monthly = (requests: number): string =>
  `rate_limit: { unit: month, starts_on: 1, requests_per_unit: ${requests}, keep_periods: 3 }`;
const DAILY = 'rate_limit: { unit: day, requests_per_unit: 10000, algorithm: sliding_window }';
const formatFile = (keys: string, ...rules: string[]): string =>
  `domain: shop\n${keys}\ndescriptors:\n${rules.map((rule) => `  - { ${rule} }\n`).join('')}`;

async function start(limits: string, env: Record<string, string> = {}) {
  const redis = await startOwnRedis();
  const replica = await startReplica(limits, { redisPort: redis.port, env });
  /** Usage is written after the response, so callers poll. */
  const usage = (rule: string, descriptor: string) => async () => {
    const [, ...lines] = await replica.weir('usage', 'shop', '--limit', rule, '--format', 'csv');
    const [header = '', ...rows] = lines.map((line) => line.trim());
    const cells = rows.find((row) => row.includes(descriptor))?.split(',') ?? [];
    const read = (column: string): number => Number(cells[header.split(',').indexOf(column)]);
    return { used: read('used'), allowed: read('allowed'), rejected: read('rejected') };
  };
  return { ...replica, redis, usage };
}

test('bills finished work in full, and a rejected request never', async () => {
  const { send, allowed, usage, weir } = await start(
    formatFile(
      'charge: all_or_nothing',
      `key: peek, costs: upfront, ${monthly(100)}`,
      `key: completion, costs: upfront, ${monthly(5500)}`,
      `key: stream, costs: upfront, ${monthly(5500)}`,
      `key: oversized, ${monthly(20_000)}`,
    ),
  );
  // A status page reads the remaining quota.
  await send('peek=bob@0');
  expect(await allowed('peek=cat@5', 30)).toBe(20);
  await expect.poll(usage('peek', 'cat')).toEqual({ used: 100, allowed: 100, rejected: 50 });

  // Ten requests run side by side, and their completions exceed the budget.
  expect(await allowed('completion=ann@100', 10)).toBe(10);
  await allowed('completion=ann,weir_cost=reported@4000', 10);
  await expect
    .poll(usage('completion', 'ann'))
    .toEqual({ used: 41_000, allowed: 41_000, rejected: 0 });

  // A customer is blocked while three streams run.
  expect(await allowed('stream=ann@0', 3)).toBe(3);
  await weir('customer', 'block', 'shop', 'stream=ann', '--reason', 'unpaid');
  await expect.poll(async () => (await send('stream=ann@0')).status).toBe(429);
  await allowed('stream=ann,weir_cost=reported@1000', 3);
  await expect.poll(usage('stream', 'ann')).toMatchObject({ used: 3000, allowed: 3000 });

  // One prompt exceeds the whole budget. This needs no declaration.
  expect(await allowed('oversized=ann@25000', 1)).toBe(0);
  expect(await allowed('oversized=ann@10', 10)).toBe(10);
  await expect
    .poll(usage('oversized', 'ann'))
    .toEqual({ used: 100, allowed: 100, rejected: 25_000 });
});

test.for([{}, { LOCAL_CACHE_SIZE_IN_BYTES: '100000' }])(
  "another customer's free call puts no retry on a bill, with %j",
  async (env) => {
    const file = formatFile('charge: all_or_nothing', `key: customer, ${monthly(20)}`);
    const { send, allowed, usage } = await start(file, env);
    await send('customer=other@0');
    expect(await allowed('customer=acme@5', 20)).toBe(4);
    await expect.poll(usage('customer', 'acme')).toMatchObject({ allowed: 20, rejected: 80 });

    // The gateway refunds two of the rejected requests, and a later request shows that the refunds are recorded.
    await allowed('customer=acme@-5', 2);
    await send('customer=acme@5');
    await expect.poll(usage('customer', 'acme')).toMatchObject({ allowed: 20, rejected: 85 });
  },
);

test('ignores the marker of an earlier recipe once the rule declares its costs', {
  tags: 'slow',
}, async () => {
  const replica = await start(formatFile('', `key: user, charge: all, ${DAILY}`));
  const { send, allowed, counts } = replica;
  const explainCosts = async (descriptor = 'user=ann') =>
    (await replica.weir('explain', 'shop', descriptor))
      .map(String)
      .find((line) => line.startsWith('costs:'));
  expect(await explainCosts()).toBe(
    'costs: upfront, inferred because the rule has no recent zero-hit check (only in calls without CHECK or CONSUME)',
  );
  await send('user=bob@0');
  const [, until = ''] =
    /^costs: reported, inferred from a zero-hit check, until (\S+) \(only in calls without/.exec(
      (await explainCosts()) ?? '',
    ) ?? [];
  const hours = (Date.parse(until) - Date.now()) / 3_600_000;
  expect([hours > 11.9, hours < 24.1]).toEqual([true, true]);

  const next = await startReplica(formatFile('costs: upfront', `key: user, ${DAILY}`), {
    redisPort: replica.redis.port,
  });
  expect(await next.allowed('user=ann@4000', 5)).toBe(2);
  await next.allowed('user=ann@-3000', 2);
  expect(await counts('user=ann')).toEqual([2000]);
  expect(await allowed('user=ann@4000', 1)).toBe(1);
  expect(await next.weir('explain', 'shop', 'user=ann')).toContain(
    'costs: upfront, declared in the limits file',
  );
  expect(await explainCosts('user=ann,weir_cost=reported')).toBe(
    'costs: reported, declared by the weir_cost entry',
  );
});

test('counts and bills the costs that are reported during an outage, in every failure mode', {
  tags: 'slow',
}, async () => {
  const modes = ['local', 'open', 'closed', 'error'];
  const rules = modes.map((mode) => `key: ${mode}, on_store_failure: ${mode}, ${monthly(100)}`);
  const { json, usage, redis } = await start(formatFile('costs: upfront', ...rules));
  await redis.stop();
  for (const mode of modes) {
    await json(formatRequest('shop', `${mode}=ann,weir_cost=reported@500`));
  }
  await startOwnRedis(redis.port);
  for (const mode of modes)
    await expect.poll(usage(mode, 'ann')).toEqual({ used: 500, allowed: 500, rejected: 0 });
});
