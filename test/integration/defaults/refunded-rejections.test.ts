/** A gateway that refunds its 429s gives no paid quota away, although each refund may reach another replica. */
import { expect, test } from 'vitest';
import { runAdminCli, startOwnRedis } from '../../support/admin-replica.ts';
import { freePort } from '../../support/free-ports.ts';
import { describeWithEnvoy } from '../../support/programs.ts';
import type { Bootstrap } from '../../support/servers/envoy-bootstrap.ts';
import { getConnectionConfig, type Listener } from '../../support/servers/envoy-listeners.ts';
import { ensureTimeInWindow } from '../../support/window.ts';
import { LONG_REDIS_TIMEOUT, startDeployment } from './deployment.ts';

const LIMITS = `domain: shop
descriptors:
  - { key: customer, rate_limit: { name: billed, unit: month, starts_on: 1, requests_per_unit: 5, keep_periods: 3 } }
  - { key: user, rate_limit: { unit: day, requests_per_unit: 2 } }
`;

function refundRejections({ static_resources }: Bootstrap): void {
  const [host] = getConnectionConfig(static_resources.listeners[0] as Listener).route_config
    .virtual_hosts;
  const [user, customer] = ['user', 'customer'].map((key) => ({
    actions: [{ request_headers: { header_name: `x-${key}`, descriptor_key: key } }],
  }));
  const hits_addend = { format: "%CEL(response.code == 429 ? '1' : '')%", is_negative_hits: true };
  const typed_per_filter_config = {
    'envoy.filters.http.ratelimit': {
      '@type': 'type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimitPerRoute',
      rate_limits: [user, customer, { ...customer, hits_addend, apply_on_stream_done: true }],
    },
  };
  Object.assign(host as object, { rate_limits: [], typed_per_filter_config });
}

describeWithEnvoy('a gateway that refunds its 429s', (envoyPath) => {
  test('serves and bills exactly the quota', async () => {
    await ensureTimeInWindow(86_400, 120);
    const redis = await startOwnRedis();
    const admin = { ADMIN_PORT: String(await freePort()) };
    await using deployment = await startDeployment({
      envoyPath,
      limits: LIMITS,
      redisUrl: `127.0.0.1:${redis.port}`,
      replicas: 2,
      env: (index) => ({ ...LONG_REDIS_TIMEOUT, ...(index === 0 && admin) }),
      adapt: refundRejections,
    });
    const { envoy, application } = deployment;
    const readUsage = async (): Promise<unknown> => {
      const [, ...lines] = await runAdminCli(admin, 'usage shop --limit billed --json'.split(' '));
      return JSON.parse(lines.filter((line) => !line.startsWith('weir:')).join('')).usages[0];
    };

    await envoy.statuses(12, '/', { 'x-customer': 'acme', 'x-user': 'ann' });
    await expect.poll(readUsage).toMatchObject({ rejected: 10, refunded: 10 });
    expect([application.served, await readUsage()]).toMatchObject([2, { used: 2, allowed: 2 }]);

    await envoy.statuses(20, '/', { 'x-customer': 'acme' });
    await Promise.all(Array.from({ length: 40 }, () => envoy.get('/', { 'x-customer': 'acme' })));
    expect(application.served).toBe(5);
    await expect.poll(readUsage).toMatchObject({ rejected: 67, refunded: 67 });
    expect(await readUsage()).toMatchObject({ used: 5, allowed: 5 });
  });
});
