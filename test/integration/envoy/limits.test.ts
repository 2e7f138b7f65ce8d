/** Tests the example bootstraps and limits files through a real Envoy. */
import { expect, test } from 'vitest';
import { isSupported } from '../../support/docs/minimum-versions.ts';
import { describeWithEnvoy } from '../../support/programs.ts';
import { Upstream } from '../../support/servers/upstream.ts';
import { ensureTimeInWindow } from '../../support/window.ts';
import { startEnvoyFixture, YEARLY_LIMITS } from './fixture.ts';

/** Longer than the three requests of the test that needs the shipped one-minute window. */
const ROOM_SECONDS = 8;

describeWithEnvoy('limits through Envoy', (envoyPath) => {
  const start = (bootstrap: string) =>
    startEnvoyFixture({ envoyPath, bootstrap, files: YEARLY_LIMITS });

  test('allows requests within the limit and rejects the next before it reaches the application', async () => {
    await using application = await Upstream.start();
    await using fixture = await startEnvoyFixture({
      envoyPath,
      upstreams: { application },
      files: YEARLY_LIMITS,
    });
    const { envoy } = fixture;
    const ann = { 'x-user-id': 'ann' };
    expect(await envoy.statuses(3, '/', ann)).toEqual([200, 200, 200]);
    const rejected = await envoy.get('/', ann);
    expect(rejected.status).toBe(429);
    expect(rejected.headers.get('x-envoy-ratelimited')).toBe('true');
    expect(rejected.headers.get('ratelimit-limit')).toBeNull();
    expect(application.served).toBe(3);
    // Each user has a separate counter, and requests without a user are allowed.
    expect(await envoy.statuses(1, '/', { 'x-user-id': 'bob' })).toEqual([200]);
    expect(await envoy.statuses(5, '/')).toEqual([200, 200, 200, 200, 200]);
    expect(await envoy.stat('cluster.application.ratelimit.over_limit')).toBe(1);
    expect(await envoy.stat('cluster.application.ratelimit.ok')).toBe(9);
    expect(await envoy.stat('cluster.application.ratelimit.error')).toBe(0);
    await fixture.waitForRuleCount('total_hits', 'basic', 'route_api', 10);
  });

  test('reports a value that is not in the limits file in a detailed metric', async () => {
    await using fixture = await start('basic.yaml');
    const tenant = { 'x-tenant-id': 'unspecified_value' };
    expect(await fixture.envoy.statuses(3, '/', tenant)).toEqual([200, 200, 429]);
    await fixture.waitForRuleCount('over_limit', 'basic', 'tenant_unspecified_value', 1);
    await fixture.waitForRuleCount('total_hits', 'basic', 'tenant_unspecified_value', 3);
  });

  if (isSupported({ title: 'response-headers.yaml' })) {
    test('returns limit, remaining and reset headers from Envoy and from Weir', async () => {
      await using fixture = await startEnvoyFixture({
        envoyPath,
        bootstrap: 'response-headers.yaml',
        env: { LIMIT_RESPONSE_HEADERS_ENABLED: 'true' },
      });
      await ensureTimeInWindow(60, ROOM_SECONDS);
      const headers = { 'x-user-id': 'ann', 'x-plan': 'free' };
      const first = await fixture.envoy.get('/', headers);
      expect(first.status).toBe(200);
      expect(first.headers.get('x-ratelimit-limit')).toBe(
        '2, 2;w=60;name="per-user", 1000;w=3600;name="free-plan"',
      );
      expect(first.headers.get('x-ratelimit-remaining')).toBe('1');
      expect(first.headers.get('ratelimit-limit')).toBe('2');
      expect(first.headers.get('ratelimit-remaining')).toBe('1');
      expect(first.headers.get('retry-after')).toBeNull();
      await fixture.envoy.get('/', headers);
      const over = await fixture.envoy.get('/', headers);
      expect(over.status).toBe(429);
      expect(over.headers.get('x-ratelimit-remaining')).toBe('0');
      expect(over.headers.get('ratelimit-remaining')).toBe('0');
      for (const name of ['x-ratelimit-reset', 'ratelimit-reset', 'retry-after']) {
        const seconds = Number(over.headers.get(name));
        expect(seconds, name).toBeGreaterThanOrEqual(1);
        expect(seconds, name).toBeLessThanOrEqual(60);
      }
    });
  }

  test('counts but does not reject in shadow mode', async () => {
    await using fixture = await start('replaces-and-shadow.yaml');
    const search = { 'x-search': 'weir' };
    expect(await fixture.envoy.statuses(4, '/', search)).toEqual([200, 200, 200, 200]);
    for (const [count, hits] of [
      ['total_hits', 4],
      ['over_limit', 3],
      ['shadow_mode', 3],
    ] as const) {
      await fixture.waitForRuleCount(count, 'replaces-and-shadow', 'search', hits);
    }
    expect(await fixture.envoy.stat('cluster.application.ratelimit.over_limit')).toBe(0);
  });

  test('applies a replacing rule only to the requests that match it', async () => {
    await using fixture = await start('replaces-and-shadow.yaml');
    const { envoy } = fixture;
    const crawler = { 'x-client': 'crawler' };
    const partner = { ...crawler, 'x-partner-key': 'acme' };
    expect(await envoy.statuses(1, '/', crawler)).toEqual([429]);
    expect(await envoy.statuses(3, '/', partner)).toEqual([200, 200, 429]);
    expect(await envoy.statuses(1, '/', crawler)).toEqual([429]);
    await fixture.waitForRuleCount('over_limit', 'replaces-and-shadow', 'client_crawler', 2);
    await fixture.waitForRuleCount('total_hits', 'replaces-and-shadow', 'client_crawler', 2);
  });
});
