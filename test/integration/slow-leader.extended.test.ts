/**
 * Tests leased limits when the leader's disk takes 300 ms per entry, which is longer than a request waits.
 * A cheaper test is test/quota/store/leased-store.test.ts.
 */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { createLimitsDirectory } from '../config/support.ts';
import { brokenBy } from '../faults/quota/broken-by.ts';
import { EVENT_MS_MAX, until } from '../support/child.ts';
import { spawnService } from '../support/service.ts';

const LIMIT = '{ unit: day, requests_per_unit: 1000000, quota: leased }';
/** The leader knows fully specified limits before their first request, but no replica has a share yet. */
const NAMED = Array.from({ length: 10 }, (_, index) => `named${index}`);
const OTHERS = Array.from({ length: 20 }, (_, index) => `other${index}`);
/** A /metrics scrape costs as much as 100 calls. */
const POLL_MS = 200;
const file = (mode: string): string =>
  [
    'domain: shop',
    `on_store_failure: ${mode}`,
    'descriptors:',
    `  - { key: tenant, rate_limit: ${LIMIT} }`,
    ...NAMED.map((value) => `  - { key: tenant, value: ${value}, rate_limit: ${LIMIT} }`),
    '',
  ].join('\n');

test.each([
  ['open', 200],
  ['local', 200],
  ['closed', 429],
])('applies failure mode %s to the first requests of unused limits: %s', async (mode, code) => {
  await using service = await spawnService({
    files: { 'shop.yaml': file(mode) },
    env: {
      QUOTA_DATA_DIR: join(createLimitsDirectory(), 'quota'),
      ...brokenBy('a disk takes long'),
    },
  });
  await service.child.ready(async () => service.child.output.includes('weir serves'));
  const check = (tenant: string): Promise<number> => service.check('shop', { tenant });
  const metrics = (): Promise<string> => service.get('debug', '/metrics');
  const codes: number[] = [];
  // The first batch arrives while the session opens, and the second with a lease.
  for (const tenant of OTHERS) codes.push(await check(tenant));
  await until(metrics, (text) => /^weir_quota_leased 1$/m.test(text), EVENT_MS_MAX, POLL_MS);
  for (const tenant of NAMED) codes.push(await check(tenant));
  expect(codes).toEqual(Array(30).fill(code));
  // Hits allowed by the failure mode are later charged to the share.
  if (mode !== 'closed') {
    const paid = /^weir_quota_local_hits_total\{outcome="paid"\} 30$/m;
    await until(metrics, (text) => paid.test(text), EVENT_MS_MAX, POLL_MS);
  }
});
