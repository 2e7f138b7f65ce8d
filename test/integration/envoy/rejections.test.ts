/** Tests the rejection responses that clients get from a real Envoy, with two workers. */
import { getRateLimits } from 'ratelimit-header-parser';
import { expect, test } from 'vitest';
import { describeWithEnvoy } from '../../support/programs.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { ensureTimeInWindow } from '../../support/window.ts';
import { startEnvoyFixture } from './fixture.ts';

const LIMITS = `domain: basic
descriptors:
  - key: user
    values: [ann, bob]
    rate_limit: { unit: hour, requests_per_unit: 0 }
    on_limit:
      headers: { x-plan: free, content-type: application/json }
      body: '{"error":"Too many requests"}'
  - key: user
    cidr: [192.0.2.0/24]
    rate_limit: { unit: hour, requests_per_unit: 0 }
    on_limit: { body: Blocked }
  - key: user
    value: zoe
    rate_limit: { name: contract, unit: hour, requests_per_unit: 1 }
    on_limit: { problem: true }
  - key: user
    value: max
    rate_limits:
      - { name: soon, unit: hour, requests_per_unit: 2, warn_near: true }
      - { name: secret, unit: day, requests_per_unit: 1, hidden: true }
  - key: user
    rate_limit: { unit: hour, requests_per_unit: 100 }
    on_limit: { body: never }
`;

describeWithEnvoy('rejections through Envoy', (envoyPath) => {
  test('have the configured headers, body and retry delay', async () => {
    await using redis = await startRedis();
    await using fixture = await startEnvoyFixture({
      redisPort: redis.port,
      envoyPath,
      env: { LIMIT_RETRY_AFTER: 'true', LIMIT_POLICY_HEADERS: 'draft-10', WORKERS: '2' },
      files: { 'basic.yaml': LIMITS },
    });
    await ensureTimeInWindow(3600, 15);
    const seen: unknown[] = [];
    for (const user of ['ann', '192.0.2.7', 'eve']) {
      const { status, headers, body } = await fixture.envoy.get('/', { 'x-user-id': user });
      const seconds = Number(headers.get('retry-after') ?? Number.NaN);
      const waits = seconds >= 1 && seconds <= 3600;
      const text = status === 429 ? body : '';
      seen.push([status, headers.get('x-plan'), headers.get('content-type'), text, waits]);
    }
    expect(seen).toEqual([
      [429, 'free', 'application/json', '{"error":"Too many requests"}', true],
      [429, null, 'text/plain', 'Blocked', true],
      [200, null, expect.anything(), '', false],
    ]);
    const near = await fixture.envoy.get('/', { 'x-user-id': 'max' });
    expect([near.status, near.headers.get('x-ratelimit-near')]).toEqual([200, 'soon']);
    expect(getRateLimits(near.headers).map(({ identifier }) => identifier)).toEqual(['soon']);
    expect((await fixture.envoy.get('/', { 'x-user-id': 'max' })).status).toBe(429);
    // Parses the headers with a standards-compliant client library.
    const passed = await fixture.envoy.get('/', { 'x-user-id': 'zoe' });
    expect(getRateLimits(passed.headers)).toMatchObject([
      { identifier: 'contract', limit: 1, window: 3600, remaining: 0 },
    ]);
    const rejected = await fixture.envoy.get('/', { 'x-user-id': 'zoe' });
    const wait = Number(rejected.headers.get('retry-after'));
    expect(rejected.headers.get('content-type')).toBe('application/problem+json');
    expect(JSON.parse(rejected.body)).toEqual({
      type: 'https://iana.org/assignments/http-problem-types#quota-exceeded',
      title: 'Too many requests',
      detail: `contract allows 1/hour. Retry in ${wait} seconds.`,
      'violated-policies': ['contract'],
      retry_after: wait,
    });
  });
});
