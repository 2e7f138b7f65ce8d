/** The limits, customers and traffic of the demo. The IP addresses are from ranges reserved for documentation. */
import { createClient } from '@connectrpc/connect';
import { createConnectTransport } from '@connectrpc/connect-web';
import { Redis } from 'ioredis';
import { AdminService } from '../../src/gen/weir/admin/v1/admin_pb.ts';
import { CustomerService } from '../../src/gen/weir/admin/v1/customer_pb.ts';
import { until } from '../../test/support/waiting.ts';

export const FILES = {
  'api.yaml': `domain: api
descriptors:
  - key: customer
    rate_limits:
      - { name: burst, unit: second, requests_per_unit: 5, plans: { pro: 20, enterprise: 100 } }
      - name: monthly
        unit: month
        starts_on: 1
        requests_per_unit: 100000
        plans: { pro: 1000000, enterprise: 20000000 }
  - { key: path, value: /search, rate_limit: { name: search, unit: second, requests_per_unit: 15 } }
  - key: path
    value: /reports/*
    shadow_mode: true
    rate_limit: { name: reports, unit: minute, requests_per_unit: 100 }
  - { key: path, value: /healthz, rate_limit: { unlimited: true } }
`,
  'web.yaml': `domain: web
descriptors:
  - { key: remote_address, rate_limit: { name: per-address, unit: second, requests_per_unit: 4 } }
  - { key: login, rate_limit: { name: logins, unit: minute, requests_per_unit: 10, block_for: 5m } }
`,
};

const CUSTOMERS = [
  { id: 'acme', plan: 'pro', billingDay: '15', used: 642_000, rate: 24 },
  { id: 'globex', plan: 'enterprise', billingDay: '', used: 7_300_000, rate: 30 },
  { id: 'initech', plan: 'pro', billingDay: '3', used: 871_000, rate: 8 },
  { id: 'northwind', plan: 'pro', billingDay: '28', used: 120_500, rate: 5 },
  { id: 'contoso', plan: '', billingDay: '9', used: 100_000, rate: 3 },
  { id: 'fabrikam', plan: '', billingDay: '', used: 12_400, rate: 2 },
];

/** The simulated clients. Each sends about `rate` requests per second. */
export const SOURCES: readonly (readonly [
  domain: string,
  key: string,
  value: string,
  rate: number,
])[] = [
  ...CUSTOMERS.map(({ id, rate }) => ['api', 'customer', id, rate] as const),
  ['api', 'customer', 'scraper', 2],
  ['api', 'path', '/search', 10],
  ['api', 'path', '/reports/daily', 2],
  ['web', 'remote_address', '203.0.113.7', 8],
  ['web', 'remote_address', '198.51.100.23', 2],
  ['web', 'login', 'admin', 1],
];

/** Creates the customers, their usage so far, and an override. */
export async function seed(
  adminUrl: string,
  httpUrl: string,
  redisPort: number | undefined,
): Promise<void> {
  const transport = createConnectTransport({ baseUrl: adminUrl });
  const [admin, customers] = [
    createClient(AdminService, transport),
    createClient(CustomerService, transport),
  ];
  const entries = [{ key: 'customer', value: 'northwind' }];
  const target = { domain: 'api', rule: 'burst', entries };
  const override = {
    target,
    effect: { case: 'limit', value: '50' } as const,
    by: 'support',
    reason: 'Data migration',
  };
  await admin.setOverride({ override, lasts: { seconds: 7200n } });
  if (redisPort === undefined) return;
  const redis = new Redis(redisPort, '127.0.0.1');
  const update = (id: string, change: object, by: string, reason: string) =>
    customers.updateCustomer({ domain: 'api', descriptor: `customer=${id}`, change, by, reason });
  for (const { id, plan, billingDay, used } of CUSTOMERS) {
    if (plan !== '' || billingDay !== '')
      await update(id, { plan, billingDay }, 'billing', 'New contract');
    // A request creates the monthly counter, whose key has the calendar tag `cal`. The usage then goes directly to Redis,
    // because the console would show a request of that cost as a spike in traffic.
    const createCounter = async (): Promise<string[]> => {
      await sendRequest(httpUrl, 'api', { entries: [{ key: 'customer', value: id }] });
      return redis.keys(`*cal*:customer=${id}`);
    };
    // On a busy machine, the local fallback can decide a request, which creates no key yet.
    const keys = await until(createCounter, ({ length }) => length > 0);
    for (const key of keys) await redis.incrby(key, used - 1);
  }
  redis.disconnect();
  await update('scraper', { blocked: true }, 'security', 'Scraping the catalog');
}

export async function sendRequest(
  httpUrl: string,
  domain: string,
  descriptor: object,
): Promise<void> {
  const body = JSON.stringify({ domain, descriptors: [descriptor] });
  await (await fetch(`${httpUrl}/json`, { method: 'POST', body })).arrayBuffer();
}
