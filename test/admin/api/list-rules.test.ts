import { expect, test } from 'vitest';
import { startAdminReplica } from '../../support/admin-replica.ts';
import { callMethod } from './call-method.ts';

const GENERATED = Array.from(
  { length: 1100 },
  (_, index) =>
    `  - { key: id, value: v${index}, rate_limit: { unit: day, requests_per_unit: 1 } }\n`,
);
const FILES = {
  'shop.yaml': `domain: shop
descriptors:
  - key: user
    rate_limits:
      - { name: steady, unit: year, requests_per_unit: 4, plans: { pro: 40 } }
      - { name: trial, unit: year, requests_per_unit: 100, shadow_mode: true }
    descriptors:
      - { key: path, value: /Free, rate_limit: { unlimited: true } }
${GENERATED.join('')}`,
};

test('lists, searches and pages the rules of a domain', { tags: 'slow' }, async () => {
  const { url, check } = await startAdminReplica({ files: FILES });
  const list = async (request: object) =>
    (await callMethod(url, 'ListRules', { domain: 'shop', ...request })).body;
  await check('user', 'ann');
  expect(await list({ pageSize: 3 })).toMatchObject({
    rules: [
      {
        descriptor: 'user',
        path: 'user.steady',
        allows: '4/year',
        full: 0.25,
        plans: { pro: '40/year' },
      },
      { descriptor: 'user', name: 'trial', isTrial: true },
      { descriptor: 'user,path=/Free', allows: '' },
    ],
    rulesTotal: 1103,
    nextPageToken: '3',
    files: [expect.stringContaining('shop.yaml')],
    clientKeys: ['user'],
  });
  expect(await list({ pageToken: '1102' })).toMatchObject({
    rules: [{ descriptor: 'id=v1099' }],
    nextPageToken: '',
  });
  expect(await list({ search: 'PATH=/f' })).toMatchObject({ rulesTotal: 1, clientKeys: ['user'] });
  expect(await list({ hasUsage: true })).toMatchObject({ rulesTotal: 1102 });
  expect(await list({ pageSize: 1000 })).toHaveProperty('rules.length', 200);
  expect(await list({ pageToken: '-1' })).toMatchObject({ code: 'invalid_argument' });
  expect(await list({ domain: 'other' })).toMatchObject({ code: 'not_found' });
});
