import { expect, test } from 'vitest';
import { startReplica } from '../../support/replica-pair.ts';

const LIMITS = `domain: shop
descriptors:
  - { key: remote_address, rate_limit: { unit: year, requests_per_unit: 10 } }
`;

test("clearing one network's block leaves another blocked network of the same size", async () => {
  const { weir, check } = await startReplica(LIMITS);
  const sendFromBoth = () =>
    Promise.all(['192.0.2.4', '198.51.100.4'].map((address) => check('remote_address', address)));
  for (const network of ['192.0.2.0/24', '198.51.100.0/24'])
    await weir('override', 'set', 'shop', `*=${network}`, '--limit', '0', '--reason', 'test');
  expect(await sendFromBoth()).toEqual([429, 429]);

  await weir('override', 'clear', 'shop', '*=192.0.2.0/24', '--reason', 'test');

  expect(await sendFromBoth()).toEqual([200, 429]);
});
