/** The HTTP port responds to probes while the limits load. */
import { expect, test } from 'vitest';
import { startRedis } from '../support/redis/redis-server.ts';
import { isListening, spawnService } from '../support/service.ts';
import { until } from '../support/waiting.ts';

/** Loading these takes far longer than the few requests of the test. The test does not wait for the end. */
const RULES = Array.from(
  { length: 200_000 },
  (_, i) => `  - { key: user, value: u${i}, rate_limit: { unit: hour, requests_per_unit: 9 } }\n`,
);
const FILES = { 'shop.yaml': `domain: shop\ndescriptors:\n${RULES.join('')}` };

test.each(['1', '2'])(
  'with WORKERS=%s, a replica that is loading its limits is live, is not ready and can be stopped',
  async (workers) => {
    await using redis = await startRedis();
    const env = { WORKERS: workers };
    await using service = await spawnService({ files: FILES, redisPort: redis.port, env });
    const request = async (path: string, init?: RequestInit): Promise<string> => {
      const response = await fetch(`http://127.0.0.1:${service.ports.http}${path}`, init);
      return `${response.status} ${await response.text()}`;
    };
    await until(() => isListening(service.ports.http), Boolean);
    expect(await request('/livez')).toBe('200 OK');
    expect(await request('/ready')).toBe('500 starting\n');
    expect(await request('/healthcheck')).toBe('500 starting\n');
    const body = '{"domain":"shop","descriptors":[{"entries":[{"key":"user","value":"u1"}]}]}';
    expect(await request('/json', { method: 'POST', body })).toMatch(/^503 Weir is starting/);
    expect(await isListening(service.ports.grpc)).toBe(false);
    expect(await service.stop()).toEqual({ code: 0, signal: null });
  },
);
