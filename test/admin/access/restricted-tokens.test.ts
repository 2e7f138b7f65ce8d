/** A token with `domains=` can neither change nor see other domains. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { parseTokens } from '../../../src/admin/access/admin-tokens.ts';
import { ADMIN_SERVICES } from '../../../src/admin/access/method-policies.ts';
import { createLimitsDirectory } from '../../config/support.ts';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { until } from '../../support/waiting.ts';
import { AUTHOR, SHOP, startShop } from '../api/customers/support.ts';

const ROOT = 'root'.padEnd(16, '0');
const SHOP_ONLY = 'shop'.padEnd(16, '0');
const TWO = 'two'.padEnd(16, '0');
const SECRET = SHOP.replace('shop', 'secret');

const startWithTokens = async (tokens: string, secretLimits: string) =>
  startShop({
    files: { 'shop.yaml': SHOP, 'secret.yaml': secretLimits },
    redisPort: (await startOwnRedis()).port,
    env: { ADMIN_TOKEN_FILE: join(createLimitsDirectory({ tokens }), 'tokens') },
  });

test('every method confines a restricted token to its domains', { tags: 'slow' }, async () => {
  const tokens = `root change ${ROOT}\nann change ${SHOP_ONLY} domains=shop\neve read ${TWO} domains=shop,gone\n`;
  const { call, check, directory } = await startWithTokens(tokens, SECRET);
  for (const domain of ['shop', 'secret']) {
    const descriptor = `customer=${domain}`;
    const block = { domain, descriptor, change: { blocked: true }, ...AUTHOR };
    expect(await call('UpdateCustomer', block, ROOT)).toHaveProperty('after');
    const override = { target: { domain }, mode: 'local', ...AUTHOR };
    await call('SetOverride', { override, lasts: '3600s' }, ROOT);
  }
  const { importId } = await call('BeginImport', { domain: 'secret', ...AUTHOR }, ROOT);
  writeFileSync(join(directory, 'secret.yaml'), `${SECRET}unknown_secret_key: 1\n`);
  await until(
    () => call('GetStatus', {}, ROOT),
    ({ notices }) => notices.some(({ text }) => text.includes('were rejected')),
  );

  const target = { domain: 'secret' };
  const namingSecret = {
    domain: 'secret',
    domains: ['secret'],
    target,
    override: { target },
    importId,
  };
  const unscoped: string[] = [];
  for (const { name, input } of ADMIN_SERVICES.flatMap(({ methods }) => methods)) {
    const field = Object.entries(namingSecret).find(([key]) => key in input.field);
    if (field === undefined) unscoped.push(name);
    else
      expect(await call(name, Object.fromEntries([field]), SHOP_ONLY), name).toMatchObject({
        code: 'permission_denied',
      });
  }

  await call('Tail', { listener: 'same' }, ROOT);
  expect(await call('Tail', { listener: 'same' }, SHOP_ONLY)).toMatchObject({
    isNewListener: true,
  });
  const readWithTraffic = (method: string, request: object) =>
    until(
      async () => {
        for (const domain of ['secret', 'shop']) await check('customer', domain, 1, domain);
        return JSON.stringify(await call(method, request, SHOP_ONLY));
      },
      (text) => text.includes('shop'),
    );
  // These listings do not depend on traffic, so they are complete at once.
  for (const [method, request] of [
    ['ListCustomers', {}],
    ['ListCustomers', { search: 's' }],
    ['ListHistory', {}],
  ] as const)
    expect(JSON.stringify(await call(method, request, SHOP_ONLY)), method).toContain('shop');
  const listings = [
    'ListOverrides',
    'ListCustomers',
    'ListHistory',
    'GetTop',
    // Its response has only the fleet's totals, which GetStatus shows too.
    ...unscoped.filter((name) => name !== 'GetRequestHistory'),
  ];
  for (const method of listings)
    expect(await readWithTraffic(method, {}), method).not.toContain('secret');
  expect(await readWithTraffic('Tail', { listener: 'same' })).not.toContain('secret');
  expect(await readWithTraffic('ListCustomers', { search: 's' })).not.toContain('secret');
  expect(await call('ListOverrides', {}, SHOP_ONLY)).toMatchObject({
    overridesTotal: 1,
  });
  expect(
    (await call('GetCounters', { target: { domain: 'gone', entries: [{ key: 'a' }] } }, TWO))
      .message,
  ).toBe("domain: no active limits file defines 'gone'");
  expect((await call('Tail', { listener: 'a' }, TWO)).message).toContain(
    'restricted to gone, shop; specify one of these domains',
  );

  // An import's ID is not a secret, so a caller could relabel it with a domain of its own.
  const relabeled = Buffer.from(
    Buffer.from(importId, 'base64url').toString().replace('secret', 'shop'),
  ).toString('base64url');
  const rows = [{ descriptor: 'customer=x', change: { plan: 'pro' } }];
  expect(await call('AddImportRows', { importId: relabeled, rows }, SHOP_ONLY)).toHaveProperty(
    'code',
  );
  await call('AddImportRows', { importId, rows }, ROOT);
  await call('AddImportRows', { importId: relabeled, rows: [{ descriptor: '=' }] }, SHOP_ONLY);
  await call('AbortImport', { importId: relabeled }, SHOP_ONLY);
  expect(await call('CommitImport', { importId }, ROOT)).toHaveProperty('counts');

  expect(await call('GetCaller', {}, TWO)).toMatchObject({
    name: 'eve',
    role: 'read',
    isRestricted: true,
    domains: ['gone', 'shop'],
    inactiveDomains: ['gone'],
  });
  expect(await call('GetCaller', {}, ROOT)).toMatchObject({
    isRestricted: false,
    domains: ['secret', 'shop'],
  });
});

test.each([
  `${ROOT} domains=`,
  `${ROOT} domains=a, b`,
  `${ROOT} domains=a,,b`,
  `${ROOT} domain=a`,
  'domains=shop,search,more',
])("the line 'ann read %s' grants no access", (rest) => {
  expect(parseTokens(`ann read ${rest}`)).toEqual({
    tokens: [],
    errors: [expect.stringMatching(/^line 1: invalid/)],
  });
});

test('a restricted token sees an override of every domain only if its domains have the target', {
  tags: 'slow',
}, async () => {
  const tokens = `root change ${ROOT}\nann change ${SHOP_ONLY} domains=shop\n`;
  const secret = `domain: secret\ndescriptors: [{ key: secret, rate_limit: { unit: day, requests_per_unit: 1 } }]`;
  const { call } = await startWithTokens(tokens, secret);
  for (const target of [
    { rule: 'secret' },
    { entries: [{ key: 'secret', value: 'bob' }] },
    { entries: [{ key: '*', value: 'mallory' }] },
  ]) {
    const override = { target: { domain: '*', ...target }, limit: '0', ...AUTHOR };
    await call('SetOverride', { override, lasts: '3600s' }, ROOT);
  }
  const read = async (method: string, token: string) =>
    JSON.stringify(await call(method, {}, token));
  for (const method of ['GetStatus', 'ListHistory', 'ListOverrides']) {
    expect(await read(method, ROOT), method).toMatch(/['"]secret/);
    expect.soft(await read(method, SHOP_ONLY), method).not.toContain('secret');
  }
  expect(await read('ListHistory', SHOP_ONLY)).toContain('mallory');

  for (const effect of [
    { target: { rule: 'burst' }, scale: 2 },
    { target: {}, mode: 'local' },
  ]) {
    const override = { ...effect, target: { domain: '*', ...effect.target }, ...AUTHOR };
    await call('SetOverride', { override, lasts: '3600s' }, ROOT);
  }
  expect((await call('ListHistory', {}, SHOP_ONLY)).entries).toHaveLength(1 + 2);
  expect((await call('ListHistory', { domain: 'shop' }, ROOT)).entries).toHaveLength(3 + 2);
});

test('clearing an override of every domain does not name the other exempt domains', {
  tags: 'slow',
}, async () => {
  const tokens = `root change ${ROOT}\nann change ${SHOP_ONLY} domains=shop\n`;
  const { call } = await startWithTokens(tokens, SECRET);
  const override = { target: { domain: '*' }, mode: 'local', ...AUTHOR };
  await call('SetOverride', { override, lasts: '3600s' }, ROOT);
  const clear = (domain: string, token: string, validateOnly: boolean) =>
    call('ClearOverrides', { target: { domain }, validateOnly, ...AUTHOR }, token);
  await clear('secret', ROOT, false);
  expect(await clear('shop', ROOT, true)).toMatchObject({
    cleared: [{ exceptDomains: ['secret'] }],
  });
  for (const isDryRun of [true, false]) {
    const response = await clear('shop', SHOP_ONLY, isDryRun);
    expect(response).toMatchObject({ cleared: [{ target: { domain: 'shop' } }] });
    expect(JSON.stringify(response)).not.toContain('secret');
  }
});
