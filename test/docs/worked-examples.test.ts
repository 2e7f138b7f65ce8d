/** Runs the worked examples of the manual. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { parse } from 'yaml';
import { buildLimits, PAIR, startFleet } from '../monitoring/real-fleet.ts';
import { startAdminReplica } from '../support/admin-replica.ts';
import { readCodeBlock } from '../support/docs/code-blocks.ts';
import { startReplicaPair } from '../support/replica-pair.ts';

const ALONE = { LOCAL_LIMITER_REPLICAS: '1' };

/** Returns the cells of the first table after `section` that names this test, without its heading. */
function readRows(page: string, section = ''): string[][] {
  const text = readFileSync(new URL(`../../docs/${page}`, import.meta.url), 'utf8');
  const [, table = ''] =
    /worked-examples\.test\.ts -->\n(.*?)\n\n/s.exec(text.slice(text.indexOf(section))) ?? [];
  const rows = table.replaceAll('`', '').split('\n').slice(2);
  expect(rows).not.toEqual([]);
  return rows.map((row) => row.slice(2, -2).split(' | '));
}

test('upfront and reported costs leave the documented quota', async () => {
  const page = 'reference/costs.md';
  const files = { 'shop.yaml': readCodeBlock(page, 'costs: upfront') };
  const replica = await startAdminReplica({ files });
  const send = (descriptor: string, hitsAddend: string) => {
    const pairs = descriptor.split(', ').map((entry) => entry.split('='));
    const entries = pairs.map(([key, value]) => ({ key, value }));
    return replica.json(JSON.stringify({ domain: 'shop', descriptors: [{ entries, hitsAddend }] }));
  };
  for (const [call, descriptor = '', hits = '', decision, left] of readRows(page)) {
    const { status } = await send(descriptor, hits);
    if (decision !== 'Envoy ignores it')
      expect(status, call).toBe(decision === 'Allowed' ? 200 : 429);
    const { body } = await send('user=ann', '0');
    // Protobuf's JSON omits a field that is 0.
    expect(/"limitRemaining": ?(\d+)/.exec(body)?.[1] ?? '0', call).toBe(left);
  }
});

const DAILY =
  'domain: shop\ndescriptors: [{ key: user, rate_limit: { unit: day, requests_per_unit: 100 } }]';

test('three replicas allow the documented requests during a Redis outage', {
  tags: 'slow',
}, async () => {
  const rows = readRows('reference/redis-outages.md', '## Local fallback');
  const [before = 0, first = 0, rest = 0, total] = rows.map(([, allowed]) => Number(allowed));
  const { a, b, redis, start } = await startReplicaPair(DAILY);
  const c = await start();
  await expect.poll(a.metrics).toContain('weir_store_replicas 3\n');
  await a.send(`user=ann@${before}`);
  for (const replica of [b, c]) await replica.send('user=ann@0');
  await redis.stop();
  expect(await a.allowed(`user=ann@${first}`, 1)).toBe(1);
  await expect.poll(a.metrics).toContain('weir_sibling_batches_total{outcome="delivered"} 2\n');
  expect(await b.allowed('user=ann', 100)).toBe(rest);
  expect(before + first + rest).toBe(total);
});

test('LOCAL_LIMITER_REPLICAS=3 allows the documented share', { tags: 'slow' }, async () => {
  const rows = readRows('reference/redis-outages.md', '## Dividing limits');
  const [before = 0, share = 0, total] = rows.map(([, allowed]) => Number(allowed));
  const { a, b, redis } = await startReplicaPair(DAILY, { LOCAL_LIMITER_REPLICAS: '3' });
  await expect.poll(a.metrics).toContain('weir_store_replicas 2\n');
  await a.send(`user=ann@${before}`);
  await b.send('user=ann@0');
  await redis.stop();
  expect(await a.allowed('user=ann', 100)).toBe(share);
  expect(await a.metrics()).not.toContain('\nweir_sibling_batches_total');
  expect(await b.allowed('user=ann', 100)).toBe(share);
  expect(before + 3 * share).toBe(total);
});

test('with LOCAL_LIMITER_REPLICAS=1, a request that ends on another replica keeps its slot', {
  tags: 'slow',
}, async () => {
  const limits =
    'domain: shop\ndescriptors: [{ key: user, concurrent: { requests: 1, expires: 1h } }]';
  await using fleet = await startFleet({ limits, replicas: PAIR, env: ALONE });
  const { a, b } = fleet;
  await fleet.server.kill();
  expect(await a.send('user=ann')).toBe(1);
  await a.send('user=ann@-1');
  expect(await a.send('user=ann')).toBe(1);
  await b.send('user=ann@-1');
  expect(await a.send('user=ann')).toBe(0);
});

test.for([
  ['envoy-gateway-settings.yaml', 'data'],
  ['envoy-ai-gateway-values.yaml', 'settings'],
] as const)(
  'with %s, a client that reaches one of two replicas keeps its remaining quota',
  { tags: 'slow' },
  async ([file, field]) => {
    const text = readFileSync(new URL(`../../k8s/gateways/${file}`, import.meta.url), 'utf8');
    const { LOCAL_LIMITER_REPLICAS = 'auto' } = parse(text)[field];
    const env = { LOCAL_LIMITER_REPLICAS };
    await using fleet = await startFleet({ limits: buildLimits(100), replicas: PAIR, env });
    await fleet.a.awaitMetric(/weir_store_replicas 2$/);
    expect(await fleet.a.send('user=ann', 45)).toBe(45);
    await fleet.server.kill();
    expect(await fleet.a.send('user=ann', 60)).toBe(55);
  },
);
