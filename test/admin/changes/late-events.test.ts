/** Webhooks that arrive out of order. */
// @module-tag slow
import { expect, test } from 'vitest';
import { weirAsync } from '../../cli/run-weir.ts';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { AUTHOR, type Shop, startShop } from '../api/customers/support.ts';

const TARGET = { domain: 'shop', descriptor: 'customer=acme', ...AUTHOR };
const START_MS = Date.now() - 3_600_000;

function formatTime(second: number): string {
  return new Date(START_MS + second * 1000).toISOString();
}

function sendEvent(shop: Shop, second: number, change: object) {
  return shop.call('UpdateCustomer', { ...TARGET, change, eventTime: formatTime(second) });
}

test('a late event skips the fields that a newer change named, at any replica', async () => {
  const { port: redisPort } = await startOwnRedis();
  const [first, second] = await Promise.all([startShop({ redisPort }), startShop({ redisPort })]);
  await sendEvent(first, 10, { plan: 'pro' });
  // This event changes nothing, but is newer than the next two.
  expect(await sendEvent(first, 30, { plan: 'pro' })).toMatchObject({ skipped: false });
  expect(await sendEvent(second, 20, { plan: '' })).toMatchObject({
    skipped: true,
    after: { plan: 'pro' },
    effects: ['skipped the event, because the customer has a newer change'],
  });
  expect(await sendEvent(second, 25, { plan: '', billingDay: '9' })).toMatchObject({
    skipped: true,
    after: { summary: 'plan pro, billing day 9' },
    effects: expect.arrayContaining([expect.stringMatching(/^skipped part .* only: billingDay$/)]),
  });
  await first.update('customer=acme', { blocked: true, limits: [{ name: 'burst', amount: '7' }] });
  const limits = [
    { name: 'burst', amount: '1' },
    { name: 'monthly', amount: '2' },
  ];
  expect(await sendEvent(second, 30, { plan: '', blocked: false, limits })).toMatchObject({
    after: { summary: 'blocked, burst=7, monthly=2, billing day 9' },
  });
  expect((await sendEvent(first, 7200, { plan: 'pro' })).message).toContain('is in the future');
});

test('an event that leaves a new customer without a record deletes nothing, and still counts', async () => {
  const shop = await startShop({ redisPort: (await startOwnRedis()).port });
  await sendEvent(shop, 20, { plan: '', cancel: ['scheduled-plan'] });
  expect(await sendEvent(shop, 10, { plan: 'pro' })).toMatchObject({ skipped: true });
  await sendEvent(shop, 30, { plan: 'pro' });
  await sendEvent(shop, 40, { plan: '' });
  const { printed } = await weirAsync(['history', 'shop', '--server', new URL(shop.url).host]);
  expect(printed.at(-1)).toMatch(/customer-set +shop customer=acme +no change/);
  const { entries } = await shop.call('ListHistory', {});
  expect(entries.toReversed()).toMatchObject([
    { action: 'customer-set', title: 'Event recorded', before: '', after: '' },
    { action: 'customer-set', title: 'Customer updated' },
    { action: 'customer-deleted', title: 'Record deleted' },
  ]);
});

test('a late event does not revive a deleted customer, even after many other changes', async () => {
  const shop = await startShop({ redisPort: (await startOwnRedis()).port });
  await shop.call('DeleteCustomer', { ...TARGET, eventTime: formatTime(20) });
  for (let n = 0; n < 250; n += 1) await shop.update(`customer=c${n}`, { plan: 'pro' });
  expect(await sendEvent(shop, 10, { plan: 'pro' })).toMatchObject({ skipped: true });
  expect(await shop.get('customer=acme')).toMatchObject({ hasRecord: false });
  await sendEvent(shop, 40, { plan: 'pro' });
  expect(await shop.call('DeleteCustomer', { ...TARGET, eventTime: formatTime(30) })).toMatchObject(
    { skipped: true },
  );
  expect(await shop.get('customer=acme')).toMatchObject({ customer: { plan: 'pro' } });
});
