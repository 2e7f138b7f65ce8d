/** Customer records next to many limits or many domains. */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { createLimitsDirectory } from '../../../config/support.ts';
import { connect } from '../../../customers/store/connect.ts';
import { createStore, setRecords } from '../../../customers/store/fixture.ts';
import { startOwnRedis } from '../../../support/admin-replica.ts';
import { SHOP, startShop } from './support.ts';

test('an import reads the column of a limit that follows 1,000 other named limits', async () => {
  const routes = Array.from(
    { length: 1000 },
    (_, n) =>
      `  - { key: route, value: r${n}, rate_limit: { name: r${n}, unit: day, requests_per_unit: 1 } }\n`,
  );
  const files = { 'shop.yaml': SHOP.replace('descriptors:\n', `descriptors:\n${routes.join('')}`) };
  const shop = await startShop({ files, redisPort: (await startOwnRedis()).port });
  const directory = createLimitsDirectory({ 'a.csv': 'customer,plan,monthly\nacme,pro,5000\n' });

  await shop.weir('customer', 'import', 'shop', join(directory, 'a.csv'), '--reason', 'sync');

  expect(await shop.get('customer=acme')).toMatchObject({
    customer: { summary: 'plan pro, monthly=5000' },
  });
});

test('the records of another deployment with 40 domains are not reported as orphaned', async () => {
  const { port: redisPort } = await startOwnRedis();
  const domains = Array.from({ length: 40 }, (_, n) => `d${n}`);
  const store = createStore(connect(redisPort).caller);
  for (const domain of [...domains, 'gone'])
    await setRecords(store, { 'customer=a': 'pro' }, domain);
  const files = domains.map((domain) => [`${domain}.yaml`, SHOP.replace('shop', domain)] as const);
  await startShop({ redisPort, files: Object.fromEntries(files) });
  const shop = await startShop({ redisPort });

  const listOrphans = async () =>
    (await shop.call('GetStatus', {})).notices
      .map(({ text }) => text)
      .filter((text) => text.includes('no limits file'));

  await expect.poll(listOrphans).toEqual([expect.stringMatching(/^gone: /)]);
});
