/** Rejected zero-hit checks reach the metrics and `weir top` of a replica with several workers. */
import { expect, test } from 'vitest';
import { runAdminCli } from '../support/admin-replica.ts';
import { until } from '../support/child.ts';
import { H2Client } from '../support/clients/h2-client.ts';
import { freePort } from '../support/free-ports.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import { startService } from '../support/service.ts';

const FILES = {
  'llm.yaml': `domain: llm
descriptors:
  - { key: user, rate_limit: { unit: year, requests_per_unit: 100 } }
`,
};

const request = (hitsAddend: number) => ({
  domain: 'llm',
  descriptors: [{ entries: [{ key: 'user', value: 'ann' }], hitsAddend }],
});

test('rejections and payments are summed over all workers', async () => {
  await using redis = await startRedis();
  const adminPort = await freePort();
  const env = { WORKERS: '2', ADMIN_PORT: String(adminPort), METRICS_LIMITED_KEYS_MAX: '5' };
  await using service = await startService({ files: FILES, redisPort: redis.port, env });
  using first = await H2Client.open(service.ports.grpc);
  using second = await H2Client.open(service.ports.grpc);
  const sendToBoth = async (cost: number): Promise<void> => {
    for (const caller of [first, second]) await caller.call(request(cost));
  };
  for (const cost of [0, 150, 0, 0, 0]) await sendToBoth(cost);

  const limit = 'domain="llm",rule="user",limit="100/year"';
  const expected = {
    [`weir_rule_rejections_total{${limit},outcome="rejected"}`]: 6,
    'weir_limited_key_rejections_total{rule="user",key="user=ann"}': 6,
    weir_payments_over_limit_total: 2,
    'weir_answers_total{answer="over_limit",degraded="false"}': 8,
    [`weir_rule_hits_total{${limit},outcome="over"}`]: 200,
    'weir_limited_key_hits_total{rule="user",key="user=ann"}': 300,
  };
  for (const [name, count] of Object.entries(expected)) {
    // A scrape waits at most 2 s for a worker's counts.
    await expect.poll(() => service.metric(name), { message: name }).toBe(count);
  }

  // Rates exist only while an operator is watching, so requests must keep arriving. The workers report limits and
  // keys separately, so one table can show a rate before the other.
  const limitRow = /^llm user +100\/year +300% +0 +(?!0$)[\d.]+$/m;
  const top = await until(
    async () => {
      await sendToBoth(0);
      return (await runAdminCli({ ADMIN_PORT: env.ADMIN_PORT }, ['top'])).join('\n');
    },
    (text) => text.includes('llm user=ann') && limitRow.test(text),
  );
  expect(top).toMatch(/^llm user=ann +(?!0$)[\d.]+$/m);
});
