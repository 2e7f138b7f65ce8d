/** Searches by value, and verdicts that take in the other descriptors of a client's rejected request. */
// @module-tag slow
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { createLimitsDirectory } from '../../config/support.ts';
import { startAdminReplica, startOwnRedis } from '../../support/admin-replica.ts';
import { formatRequest } from '../../support/replica-pair.ts';
import { until } from '../../support/waiting.ts';
import { AUTHOR, callAs, define, startOperator, toTarget } from '../advice/operator.ts';

const limit = (name: string, size: number, more = ''): string =>
  `rate_limit: { name: ${name}, unit: year, requests_per_unit: ${size}, ${more} }`;
const USER = `key: user, ${limit('per-user', 5, 'replaces: [{ name: anonymous }]')}`;
const LIMITS = define(
  USER,
  `key: site, value: all, ${limit('site-wide', 1)}`,
  `key: masked_remote_address, ${limit('anonymous', 1)}`,
  `key: api_key, ${limit('per-key', 0)}`,
);
const SITE_REJECTS =
  /^site=all is rejected for .* by the limit site-wide \(1\/year\), with \d+ used$/;

type Operator = Awaited<ReturnType<typeof startOperator>>;
type Row = Record<string, unknown>;

const startAlone = (limits = LIMITS, env = {}): Promise<Operator> =>
  startOperator(limits, { redisPort: undefined, env });
const writeFile = (text: string): string => join(createLimitsDirectory({ file: text }), 'file');

async function search(shop: Operator, value: string): Promise<Row[]> {
  return (await shop.console('ListRejections', { domain: 'shop', value }))['rejections'] as Row[];
}

async function judge(shop: Operator, descriptor: string, others: string[] = []) {
  const reply = await shop.console('GetCounters', { target: toTarget(descriptor), others });
  return {
    own: reply.nextRequests.map(({ outcome }) => outcome),
    others: (reply['rejectingOthers'] as Row[]).map(({ summary }) => summary),
  };
}

test('names the limit of another descriptor beside the own verdict, and charges nothing', async () => {
  const shop = await startAlone();
  await shop.allowed('user=ann + site=all', 2);
  const rejected = { own: ['allowed'], others: [expect.stringMatching(SITE_REJECTS)] };
  expect(await judge(shop, 'user=ann')).toEqual(rejected);
  expect(await judge(shop, 'user=bob')).toEqual({ own: ['allowed'], others: [] });
  expect(await judge(shop, 'user=bob', ['site=all'])).toEqual(rejected);
  expect([await shop.counts('user=ann'), await shop.counts('site=all')]).toEqual([[2], [2]]);
  expect(await search(shop, 'ann')).toMatchObject([
    {
      domain: 'shop',
      descriptor: 'site=all',
      client: 'user=ann',
      requests: 1,
      request: ['user=ann', 'site=all'],
    },
  ]);
  await shop.change('override set shop site=all --limit 100');
  expect((await judge(shop, 'user=ann')).others).toEqual([]);
});

test('lets the request lift other descriptors, but not the own one', async () => {
  const shop = await startAlone();
  const address = 'masked_remote_address=192.0.2.1/32';
  await shop.allowed(address, 2);
  await shop.allowed(`user=ann + ${address}`, 6);
  expect(await judge(shop, 'user=ann')).toEqual({ own: ['rejected'], others: [] });
  expect(await judge(shop, address)).toEqual({
    own: ['rejected'],
    others: [expect.stringMatching(/^user=ann is rejected .* with 6 used$/)],
  });
  expect((await judge(shop, address, ['user=ann', ''])).others).toEqual([
    expect.stringContaining('unless another descriptor of the request lifts that limit'),
  ]);
});

test('does not take a block of the client for one of another descriptor', async () => {
  const shop = await startAlone();
  await shop.allowed('user=ann + site=all', 2);
  await shop.change('override set shop user=ann --limit 0');
  expect(await judge(shop, 'user=ann')).toEqual({
    own: ['rejected'],
    others: [expect.stringMatching(SITE_REJECTS)],
  });
});

test('blames a crowd only on a client that has sent requests', async () => {
  const shop = await startAlone(
    define(`key: user, ${limit('per-user', 5)}`, `key: site, value: all, ${limit('site-wide', 1)}`),
  );
  // The log keeps no request with this many entries.
  const padding = Array.from({ length: 32 }, (_, index) => `user=${index}`);
  await shop.allowed(['user=ann', 'site=all', ...padding].join(' + '), 2);
  expect(await shop.console('ListRejections', { domain: 'shop', value: 'ann' })).toMatchObject({
    rejections: [],
    crowds: [{ descriptor: 'site=all', client: '', requests: 1 }],
  });
  expect((await judge(shop, 'user=ann')).others).toEqual([expect.stringMatching(SITE_REJECTS)]);
  expect((await judge(shop, 'user=idle')).others).toEqual([]);
  const output = await shop.run('weir explain shop user=ann');
  expect(output).toContain('shared limit, if this client uses it: site=all is rejected');
  expect(output).not.toContain('next request:');
});

test('records a rejected CHECK, and no CONSUME, which rejects nothing', async () => {
  const shop = await startAlone();
  await shop.send('CONSUME user=ann@3 + site=all@3');
  await shop.send('CONSUME user=ann@1 + site=all@1');
  expect(await search(shop, 'ann')).toEqual([]);
  expect((await shop.send('CHECK user=ann + site=all')).status).toBe(429);
  expect(await search(shop, 'ann')).toMatchObject([
    { descriptor: 'site=all', client: 'user=ann', requests: 1 },
  ]);
});

test('finds an address in a network of any length, but not through a neighbor', async () => {
  const shop = await startAlone();
  await shop.allowed('masked_remote_address=198.51.96.0/21', 2);
  await shop.send('api_key=k1 + masked_remote_address=2001:db8:0:10::/60');
  await shop.send('api_key=k2 + masked_remote_address=192.0.2.0/24 + remote_address=192.0.2.1');
  const listClients = async (value: string) =>
    (await search(shop, value)).map(({ client }) => client);
  expect(
    await Promise.all(
      ['198.51.100.7', '2001:DB8:0:1f::1', '::ffff:192.0.2.1', '192.0.2.2'].map(listClients),
    ),
  ).toEqual([
    ['masked_remote_address=198.51.96.0/21'],
    ['masked_remote_address=2001:db8:0:10::/60'],
    ['remote_address=192.0.2.1'],
    [],
  ]);
});

test("finds a customer's rows once, with the customer as their client", async () => {
  const shop = await startAlone(
    `customer_key: customer\n${LIMITS}  - { key: customer, ${limit('plan', 9)} }\n`,
  );
  await shop.allowed('api_key=k1 + customer=acme', 2);
  const row = { descriptor: 'api_key=k1', client: 'customer=acme', requests: 2 };
  expect(await search(shop, 'acme')).toMatchObject([row]);
  expect(await search(shop, 'k1')).toMatchObject([{ ...row, client: 'api_key=k1' }]);
  expect(
    await shop.console('ListRejections', { domain: 'shop', descriptor: 'customer=acme' }),
  ).toMatchObject({ rejections: [row] });
});

test('restores the values of the limits file if values are hashed', async () => {
  const tenants = `key: tenant, descriptors: [{ key: member, ${limit('per-member', 0)} }]`;
  const shop = await startAlone(`${LIMITS}  - { ${tenants} }\n`, {
    VALUE_HASH_KEY_FILE: writeFile('0123456789abcdef'),
  });
  await shop.allowed('user=ann + site=all', 2);
  expect(await shop.run('weir explain shop ann')).toMatch(
    /site=all, sent with user=ann[^]*next request: site=all is rejected/,
  );
  await shop.send('tenant=acme,member=bob + user=eve');
  expect(await search(shop, 'eve')).toMatchObject([
    { isPartial: true, client: 'user=eve', request: ['', 'user=eve'] },
  ]);
  const output = await shop.run('weir explain shop bob');
  expect(output).toMatch(
    /is hashed or too long[^]*the limit per-member \(0\/year\) +tenant=[\w-]{22},member=bob/,
  );
  expect(output).not.toContain('rule:');
});

test('keeps the values of a long list hashed, because no other method shows them', async () => {
  const limits = define(
    `key: user, ${limit('per-user', 0)}`,
    `key: method, values: [GET, POST], ${limit('per-method', 9)}`,
    `key: api_key, values: [k1, k2, k3, k4, k5, k6], ${limit('partners', 9)}`,
  );
  const shop = await startAlone(limits, { VALUE_HASH_KEY_FILE: writeFile('0123456789abcdef') });
  await shop.send('user=ann + method=POST + api_key=k6');
  const [row] = await search(shop, 'ann');
  expect(row?.['request']).toEqual(expect.arrayContaining(['user=ann', 'method=POST', '']));
  expect(await search(shop, 'k6')).toMatchObject([{ client: 'api_key=k6' }]);
});

test("searches all of a token's domains at once, and no other", async () => {
  const [root, restricted] = ['root', 'some'].map((name) => name.padEnd(16, '0'));
  const domains = Array.from({ length: 12 }, (_, index) => `d${index}`);
  const replica = await startAdminReplica({
    files: Object.fromEntries(
      domains.map((name) => [`${name}.yaml`, LIMITS.replace('shop', name)]),
    ),
    env: {
      ADMIN_TOKEN_FILE: writeFile(`root read ${root}\nann read ${restricted} domains=d0,d11\n`),
    },
  });
  const list = (token: unknown, request: object) =>
    callAs(replica.url, { authorization: `Bearer ${token}` }, 'ListRejections', request);
  const listDomains = async (token: unknown) =>
    ((await list(token, { value: 'ann' }))['rejections'] as Row[])
      .map(({ domain }) => domain as string)
      .sort();
  for (const domain of domains) await replica.json(formatRequest(domain, 'api_key=k + user=ann'));
  expect(await listDomains(root)).toEqual(domains.toSorted());
  // These would fill all 20 rows.
  for (let key = 0; key < 20; key += 1)
    await replica.json(formatRequest('d5', `api_key=${key} + user=ann`));
  expect(await listDomains(restricted)).toEqual(['d0', 'd11']);
  expect(await list(restricted, { value: 'ann' })).toMatchObject({ gaps: [] });
  for (const [token, request, code] of [
    [restricted, { domain: 'd5', value: 'ann' }, 'permission_denied'],
    [restricted, { descriptor: 'user=ann' }, 'permission_denied'],
    [root, { descriptor: 'user=ann' }, 'invalid_argument'],
    [root, { domain: 'd0', descriptor: 'user=ann', value: 'ann' }, 'invalid_argument'],
  ] as const)
    expect(await list(token, request)).toMatchObject({ code });
});

test('refuses invalid and too many other descriptors', async () => {
  const shop = await startAlone();
  const ask = (others: string[]) =>
    shop.console('GetCounters', { target: toTarget('user=a'), others });
  expect([await ask(['=a']), await ask(Array.from({ length: 33 }, () => 'a=b'))]).toMatchObject([
    { message: "others: invalid descriptor '=a': use key=value,key=value" },
    { message: 'others: has 33 descriptors; the maximum is 32' },
  ]);
});

test('a raise warns about the other limit, but only the CLI waits for other replicas', async () => {
  const { port: redisPort } = await startOwnRedis();
  const [a, b] = [
    await startOperator(LIMITS, { redisPort }),
    await startOperator(LIMITS, { redisPort }),
  ];
  await a.allowed('user=ann + site=all', 2);
  const warning = 'requests that also have site=all are still rejected for ';
  const raise = async (shop: Operator): Promise<string[]> => {
    const override = { target: toTarget('user=ann'), limit: '50', ...AUTHOR };
    return (
      await callAs(shop.url, {}, 'SetOverride', { override, lasts: '60s', validateOnly: true })
    ).warnings;
  };
  expect([await raise(a), await raise(b)]).toEqual([[expect.stringContaining(warning)], []]);
  // Neither a block nor a webhook searches.
  expect(await a.change('override set shop user=ann --limit 0 --dry-run')).not.toContain(
    'also have',
  );
  expect(await a.change('customer set shop user=ann --limit 50 --dry-run')).not.toContain(
    'also have',
  );
  // On a busy machine, the other replica may answer late.
  await until(
    () => b.change('override set shop user=ann --limit 50 --dry-run'),
    (output) => output.includes(`warning: ${warning}`),
  );
});

test("a client's history has the blocks by value that cover it", async () => {
  const shop = await startOperator(LIMITS);
  for (const value of ['ann', 'anna', '192.0.2.0/24'])
    await shop.change(`override set shop '*=${value}' --limit 0`);
  const list = async (descriptor: string) =>
    ((await shop.console('ListHistory', { domain: 'shop', descriptor }))['entries'] as Row[]).map(
      (entry) => entry['descriptor'],
    );
  expect([
    await list('user=ann'),
    await list('masked_remote_address=192.0.2.7/32'),
    await list('user=bob'),
  ]).toEqual([['*=ann'], ['*=192.0.2.0/24'], []]);
});
