/** A bulk import of customer limits has bounded fields and shares the event loop. */
import { createClient, createRouterTransport } from '@connectrpc/connect';
import { expect, test } from 'vitest';
import { createStandingLimitService } from '../../../src/admin/api/customers/standing-limit-service.ts';
import { mapErrors } from '../../../src/admin/api/errors.ts';
import { AdminService } from '../../../src/gen/weir/admin/v1/admin_pb.ts';
import { countTurns } from '../../support/runner/turn-counter.ts';
import { createStore } from './fixture.ts';

/** Calls the service in memory, so no event loop turn is spent on I/O. Invalid limits never reach Redis. */
function importLimits(domain: string, limits: { descriptor: string; limit: string }[]) {
  const service = createStandingLimitService({
    customerLimits: createStore({
      call: () => Promise.reject(new Error('no Redis')),
    }),
    ruleSource: { current: null },
    wallNow: Date.now,
  } as never);
  const transport = createRouterTransport((router) => router.service(AdminService, service), {
    router: { interceptors: [mapErrors({ current: null }, () => {})] },
  });
  const request = { domain, limits, by: 'ann', reason: 'test' };
  return createClient(AdminService, transport).setStandingLimits(request);
}

test('other work runs while 1,000 limits are validated', async () => {
  const readTurns = countTurns();
  const limits = Array.from({ length: 1000 }, () => ({ descriptor: '=', limit: '' }));
  const { faults } = await importLimits('shop', limits);
  expect(faults).toHaveLength(1000);
  expect(readTurns()).toBeGreaterThanOrEqual(99);
});

test('overlong fields are rejected before they are parsed or quoted', async () => {
  const { faults } = await importLimits('shop', [{ descriptor: ','.repeat(1001), limit: '' }]);
  expect(faults).toMatchObject([{ text: 'descriptor is longer than 1000 characters' }]);
  await expect(importLimits('d'.repeat(1025), [{ descriptor: 'a', limit: '' }])).rejects.toThrow(
    'domain: is longer than 1024 characters',
  );
});
