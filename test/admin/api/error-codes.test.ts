/** Each kind of admin API failure has its own Connect code, and the CLI exits with 1 for all of them. */
import { expect, test } from 'vitest';
import { OVERRIDE_DOMAINS_MAX } from '../../../src/customers/overrides/override-set.ts';
import { startAdminReplica, startOwnRedis } from '../../support/admin-replica.ts';
import { connectRedis } from '../../support/redis/redis-access.ts';

/** Longer than the test's timeout, so that no override expires before the cap is reached. */
const DURATION = '3600s';

const limitsFile = (domain: string): string =>
  `domain: ${domain}\ndescriptors:\n  - { key: user, rate_limit: { unit: day, requests_per_unit: 9 } }\n`;
const AUTHOR = { by: 'ann', reason: 'test' };
const USER = [{ key: 'user', value: 'ann' }];

const scale = (target: object, factor = 2): object => ({
  override: { target, scale: factor, ...AUTHOR },
  lasts: DURATION,
});

async function call(url: string, body: object): Promise<string> {
  const headers = { 'content-type': 'application/json' };
  const response = await fetch(url, { method: 'POST', headers, body: JSON.stringify(body) });
  return `${response.status} ${((await response.json()) as { code?: string }).code ?? 'ok'}`;
}

test('invalid, missing and unsupported targets have different codes', async () => {
  const { url, weir } = await startAdminReplica({ files: { 'shop.yaml': limitsFile('shop') } });
  const [invalid, missing] = ['400 invalid_argument', '404 not_found'];
  const credit = (target: object): object => ({ target, all: true, ...AUTHOR });
  const cases: [method: string, body: object, expected: string][] = [
    ['SetOverride', scale({ domain: 'shop', rule: 'user' }, -1), invalid],
    ['SetOverride', scale({ domain: 'other', rule: 'user' }), missing],
    ['SetOverride', scale({ domain: 'shop', rule: 'other' }), missing],
    ['ClearOverrides', { target: { domain: 'shop' } }, invalid],
    ['ClearOverrides', { target: { domain: 'shop' }, ...AUTHOR }, missing],
    ['GetCounters', { target: { domain: 'shop' } }, invalid],
    ['GetCounters', { target: { domain: 'other', entries: USER } }, missing],
    ['CreditCounters', credit({ domain: 'shop' }), invalid],
    ['CreditCounters', credit({ domain: 'shop', rule: 'other', entries: USER }), missing],
    ['GetTop', { domain: 'other' }, missing],
  ];
  for (const [method, body, expected] of cases) {
    expect(await call(url + method, body), `${method} ${JSON.stringify(body)}`).toBe(expected);
  }
  const listing = `${url.replace('AdminService', 'CustomerService')}ListCustomers`;
  expect(await call(listing, { domain: 'shop' })).toBe('400 failed_precondition');
  expect(await weir('override', 'clear', 'shop', '--reason', 'test')).toEqual([
    1,
    "weir: domain: 'shop' has no override",
  ]);
});

test('reaching a cap on overrides is resource_exhausted', { tags: 'slow' }, async () => {
  const domains = Array.from({ length: OVERRIDE_DOMAINS_MAX + 1 }, (_, index) => `d${index}`);
  const files = Object.fromEntries(domains.map((domain) => [`${domain}.yaml`, limitsFile(domain)]));
  const { port } = await startOwnRedis();
  const { url } = await startAdminReplica({ files, redisPort: port });
  const set = (domain: string) => call(`${url}SetOverride`, scale({ domain, rule: 'user' }));
  // Copying one stored override is much faster than a call for each domain.
  expect(await set('d0')).toBe('200 ok');
  const redis = connectRedis(port);
  const stored = JSON.parse((await redis.get('weir:overrides')) ?? '');
  const overrides = domains.slice(0, -2).map((domain) => ({ ...stored.overrides[0], domain }));
  await redis.set(
    'weir:overrides',
    JSON.stringify({ ...stored, version: stored.version + 1, overrides }),
  );
  const results: string[] = [];
  for (const domain of domains.slice(-2)) results.push(await set(domain));
  expect(results).toEqual(['200 ok', '429 resource_exhausted']);
});
