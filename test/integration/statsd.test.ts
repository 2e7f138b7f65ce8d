/** Checks that each count reaches statsd exactly once, including at shutdown. */
import { expect, test } from 'vitest';
import { startRedis } from '../support/redis/redis-server.ts';
import { startStatsd } from '../support/servers/statsd-server.ts';
import { startService } from '../support/service.ts';

const FILES = {
  'shop.yaml': `
domain: shop
descriptors:
  - { key: user, rate_limit: { unit: year, requests_per_unit: 5 } }
`,
};

/** Sums the received counters by name. */
function sumCounters(lines: readonly string[]): Record<string, number> {
  const found: Record<string, number> = {};
  for (const line of lines) {
    const [, name = '', value] = /^(.*):(\d+)\|c$/.exec(line) ?? [];
    if (name !== '') found[name] = (found[name] ?? 0) + Number(value);
  }
  return found;
}

test.each([1, 2])('sends each count once with WORKERS=%i', async (workers) => {
  await using statsd = await startStatsd();
  await using redis = await startRedis();
  await using service = await startService({
    files: FILES,
    redisPort: redis.port,
    env: {
      WORKERS: String(workers),
      USE_STATSD: 'true',
      USE_PROMETHEUS: 'false',
      STATSD_HOST: '127.0.0.1',
      STATSD_PORT: String(statsd.port),
      STATS_FLUSH_INTERVAL: '100ms',
      EXTRA_TAGS: 'env:prod',
    },
  });
  for (let call = 0; call < 7; call += 1) await service.check('shop', { user: 'ann' });
  service.child.signal('SIGTERM');
  expect(await service.child.exited).toEqual({ code: 0, signal: null });
  const rule = 'ratelimit.service.rate_limit.shop.user';
  expect(sumCounters(statsd.lines)).toMatchObject({
    [`${rule}.total_hits.__env=prod`]: 7,
    [`${rule}.over_limit.__env=prod`]: 2,
    'ratelimit.service.config_load_success.__env=prod': 1,
    'runtime.load_attempts.__env=prod': 1,
    // One connection for each process; a call may serve several requests.
    'ratelimit.redis_pool.cx_total.__env=prod': workers,
    'ratelimit.redis_pool.cmd_success.__env=prod': expect.any(Number),
  });
  expect(statsd.lines).toContain('runtime.num_values.__env=prod:1|g');
  expect(statsd.lines).toContain(
    'ratelimit.service.call.should_rate_limit.inflight.__env=prod:0|g',
  );
});
