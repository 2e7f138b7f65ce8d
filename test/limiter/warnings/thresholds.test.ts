/** `suggest` and `warn_near` report a counter once per window when it crosses a threshold. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fromJsonString } from '@bufbuild/protobuf';
import { expect, test } from 'vitest';
import { AbuseMonitor } from '../../../src/core/events/abuse-monitor.ts';
import type { NewEvent } from '../../../src/core/events/event.ts';
import { GetTopResponseSchema } from '../../../src/gen/weir/admin/v1/admin_pb.ts';
import { startAdminReplica, startOwnRedis } from '../../support/admin-replica.ts';
import { until } from '../../support/waiting.ts';
import { runScenario } from '../scenario.ts';

const FILES = {
  'shop.yaml': `domain: shop
descriptors:
  - key: user
    shadow_mode: true
    rate_limit: { unit: day, requests_per_unit: 10, suggest: true }
  - key: customer
    rate_limit: { name: daily, unit: day, requests_per_unit: 5, warn_near: true }
`,
};

test('counts the keys that each candidate limit would have rejected', async () => {
  const { check, metrics } = await startAdminReplica({ files: FILES });
  const requestCounts = { ann: 1, bob: 3, eve: 12 };
  for (const [user, times] of Object.entries(requestCounts)) {
    for (let i = 0; i < times; i += 1) await check('user', user);
  }
  const page = await metrics();
  const countBeyond = (number: number): number => {
    const labels = `domain="shop",rule="user",limit="10/day",number="${number}"`;
    return Number(page.split(`weir_limit_beyond_total{${labels}} `)[1]?.split('\n')[0]);
  };
  expect([0, 1, 2, 3, 5, 10, 15, 100].map(countBeyond)).toEqual([3, 2, 2, 1, 1, 1, 0, 0]);
});

test('suggest sees only the hits that the shared counter has counted', () => {
  const file = `charge: all_or_nothing\ndescriptors:
  - { key: user, rate_limit: { unit: day, requests_per_unit: 3, suggest: true } }
  - { key: site, rate_limit: { unit: day, requests_per_unit: 9, warn_near: true } }`;
  const steps =
    'user=a@2;site=a;other=a, user=a@2 rejected dropped, user=a@0, user=a@-1, force local, user=a';
  const counts: number[] = [];
  const counted = (_: string, { after }: { after: number }) => counts.push(after);
  runScenario(file, steps, {
    thresholds: { counted, recordNearLimit: () => {}, listCandidateCounts: () => [] },
  });
  expect(counts).toEqual([2]);
});

test('GetTop adds up the candidate counts of all replicas', { tags: 'slow' }, async () => {
  const options = { files: FILES, redisPort: (await startOwnRedis()).port };
  const [first, second] = [await startAdminReplica(options), await startAdminReplica(options)];
  await first.check('user', 'ann', 2);
  await second.check('user', 'ann');
  await second.check('user', 'bob', 2);
  const read = async () => {
    const response = await fetch(`${first.url}GetTop`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ domain: 'shop' }),
    });
    const top = fromJsonString(GetTopResponseSchema, await response.text());
    return top.suggestions;
  };
  const suggestions = await until(read, (found) => found?.replicas === 2);
  expect(suggestions?.limits).toMatchObject([{ rule: 'user', allows: '10/day' }]);
  expect(suggestions?.limits[0]?.exceeded.slice(0, 4)).toEqual([2, 2, 1, 0]);
});

test.each(['', 'charge: all_or_nothing'])(
  'beside an enforced limit, the rule label names the shadow limit (%s)',
  async (charge) => {
    const text = `domain: shop
${charge}
descriptors:
  - key: user
    rate_limits:
      - { name: enforced, unit: day, requests_per_unit: 100 }
      - { name: trial, unit: day, requests_per_unit: 2, shadow_mode: true, suggest: true }
`;
    const { check, metrics } = await startAdminReplica({ files: { 'shop.yaml': text } });
    for (let i = 0; i < 11; i += 1) await check('user', 'ann');
    expect(await metrics()).toContain(
      'weir_limit_beyond_total{domain="shop",rule="user.trial",limit="2/day",number="10"} 1',
    );
  },
);

test('a reload can add suggest to a limit that has warned', { tags: 'slow' }, async () => {
  const { check, metrics, explain, directory } = await startAdminReplica({ files: FILES });
  await check('customer', 'acme', 4);
  await until(metrics, (page) => page.includes('limit="5/day"} 1'));
  const text = FILES['shop.yaml'].replace('warn_near: true', '$&, suggest: true');
  writeFileSync(join(directory, 'shop.yaml'), text);
  await until(
    () => explain('customer=acme'),
    (lines) => lines.includes('suggest'),
  );
  await check('customer', 'globex');
  expect(await metrics()).toContain('rule="customer",limit="5/day",number="0"} 1');
});

test('warns a client once when it has used most of a limit', async () => {
  const { check, getClientResponse, metrics } = await startAdminReplica({ files: FILES });
  await check('customer', 'acme', 3);
  const next = () => getClientResponse([[{ key: 'customer', value: 'acme' }]]);
  expect([await next(), await next()]).toEqual([['x-ratelimit-near: daily'], []]);
  expect(await metrics()).toContain(
    'weir_limit_near_total{domain="shop",rule="customer",limit="5/day"} 1',
  );
});

test('near-limit events are exempt from the rate limit on abuse events', () => {
  const events: NewEvent[] = [];
  const watch = new AbuseMonitor((event) => events.push(event));
  const counter = { key: 'd4:shop', limit: { capacity: 5 }, rule: { path: 'customer' } };
  for (let i = 0; i < 9; i += 1) watch.recordNearLimit('shop', counter, {});
  const details = { domain: 'shop', rule: 'customer', key: 'd4:shop', limit: 5, leftOut: 0 };
  expect(events).toEqual(
    Array.from({ length: 9 }, () => ({ kind: 'abuse', name: 'near-limit', details })),
  );
});
