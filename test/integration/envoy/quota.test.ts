/** Tests token quotas charged after the response, and rules that share a verdict, through a real Envoy. */
import { expect, test } from 'vitest';
import { describeWithEnvoy } from '../../support/programs.ts';
import { cloneListener, type Listener } from '../../support/servers/envoy-listeners.ts';
import { buildUsageBody, GENERATION_PATH, Upstream } from '../../support/servers/upstream.ts';
import { ensureTimeInWindow } from '../../support/window.ts';
import { CALLS, startEnvoyFixture, waitForReport, YEARLY_LIMITS } from './fixture.ts';

/** Includes the startup of Weir and Envoy. */
const ROOM_SECONDS = 60;
const DAY_SECONDS = 86_400;
/** The cost that the applications report for each response. */
const COST = { 'x-tokens-used': '1000' };
/** Each domain allows a user 2,500 tokens per day. */
const DAILY = 'unit: day, requests_per_unit: 2500';
const MONTHLY = 'unit: month, requests_per_unit: 100000';
const BUDGETS = {
  plain: `    rate_limit: { ${DAILY} }`,
  sliding: `    rate_limit: { ${DAILY}, algorithm: sliding_window }`,
  bucket: `    rate_limit: { ${DAILY}, algorithm: token_bucket }`,
  several: `    rate_limits: [{ ${DAILY} }, { ${MONTHLY} }]`,
  trial: `    rate_limits: [{ name: now, ${DAILY} }, { name: next, ${MONTHLY}, shadow_mode: true }]`,
  whole: `    rate_limit: { ${DAILY} }\ncharge: all_or_nothing`,
};

describeWithEnvoy('quotas through Envoy', (envoyPath) => {
  test('rejects the request after the one that exceeds the budget, for every kind of limit', async () => {
    await using application = await Upstream.start({ body: buildUsageBody(1000) });
    await ensureTimeInWindow(DAY_SECONDS, ROOM_SECONDS);
    await using fixture = await startEnvoyFixture({
      envoyPath,
      bootstrap: 'token-quota.yaml',
      upstreams: { application },
      files: Object.fromEntries(
        Object.entries(BUDGETS).map(([domain, limits]) => [
          `${domain}.yaml`,
          `domain: ${domain}\ndescriptors:\n  - key: user\n${limits}`,
        ]),
      ),
      adapt({ static_resources }) {
        const template = static_resources.listeners[0] as Listener;
        const others = Object.keys(BUDGETS).map((domain) => cloneListener(domain, template));
        static_resources.listeners = [...others, cloneListener('token-quota', template)];
      },
    });
    const passed: Record<string, number> = {};
    for (const [domain, url] of fixture.envoy.urls) {
      for (passed[domain] = 0; ; passed[domain] += 1) {
        const before = await fixture.envoy.stat(CALLS);
        const answer = await fetch(url + GENERATION_PATH, {
          method: 'POST',
          headers: { 'x-user-id': 'ann' },
        });
        await answer.arrayBuffer();
        if (answer.status === 429) break;
        await waitForReport(fixture.envoy, before);
      }
    }
    const expected = [...Object.keys(BUDGETS), 'token-quota'].map((domain) => [domain, 3]);
    expect(passed).toEqual(Object.fromEntries(expected));
    expect(application.served).toBe(3 * expected.length);

    const shipped = fixture.envoy.urls.get('token-quota') as string;
    const headers = { 'x-user-id': 'ann' };
    const rejection = await fetch(shipped + GENERATION_PATH, { method: 'POST', headers });
    expect(rejection.headers.get('x-should-retry')).toBe('false');
    expect(await rejection.text()).toContain('Budget tokens-per-user is exhausted until');
    expect((await fetch(`${shipped}/v1/models`, { headers })).status).toBe(200);
  });

  test('routes by metadata to the first service with tokens left, then rejects', async () => {
    await using first = await Upstream.start({ name: 'service_1', headers: COST });
    await using second = await Upstream.start({ name: 'service_2', headers: COST });
    await ensureTimeInWindow(DAY_SECONDS, ROOM_SECONDS);
    await using fixture = await startEnvoyFixture({
      envoyPath,
      bootstrap: 'metadata-routing.yaml',
      upstreams: { service_1: first, service_2: second },
      env: { RESPONSE_DYNAMIC_METADATA: 'true' },
    });
    const expected = [
      ['service_1', 'budget_service_1', 1000],
      ['service_1', 'budget_service_1', 2000],
      ['service_2', 'budget_service_2', 1000],
      ['service_2', 'budget_service_2', 2000],
      ['service_2', 'budget_service_2', 3000],
    ] as const;
    for (const [service, path, tokens] of expected) {
      // A client cannot pick its service.
      const answer = await fixture.envoy.get('/', { 'x-service': 'service_2' });
      expect([answer.status, answer.body]).toEqual([200, service]);
      await fixture.waitForRuleCount('total_hits', 'metadata-routing', path, tokens);
    }
    expect((await fixture.envoy.get('/')).status).toBe(429);
    expect([first.served, second.served]).toEqual([2, 3]);
  });

  test('two quotas charged together reject when both are used up', async () => {
    await using service = await Upstream.start();
    await using fixture = await startEnvoyFixture({
      envoyPath,
      bootstrap: 'metadata-routing.yaml',
      upstreams: { service_1: service, service_2: service },
      env: { RESPONSE_DYNAMIC_METADATA: 'true' },
      files: YEARLY_LIMITS,
    });
    expect(await fixture.envoy.statuses(3, '/calls')).toEqual([200, 200, 429]);
    await fixture.waitForRuleCount('over_limit', 'metadata-routing', 'calls_small', 2);
    await fixture.waitForRuleCount('over_limit', 'metadata-routing', 'calls_large', 1);
  });
});
