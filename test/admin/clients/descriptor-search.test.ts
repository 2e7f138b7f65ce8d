/** Searches for descriptors, and warns about changes that no request can match. */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { createLimitsDirectory } from '../../config/support.ts';
import { startAdminReplica, startOwnRedis } from '../../support/admin-replica.ts';
import { formatRequest } from '../../support/replica-pair.ts';
import { callMethod } from '../api/call-method.ts';

const LIMIT = 'rate_limit: { unit: year, requests_per_unit: 5 }';
const FILES = {
  'shop.yaml': `domain: shop
descriptors:
  - key: user
    ${LIMIT}
    descriptors:
      - { key: path, ${LIMIT} }
  - { key: trial, shadow_mode: true, ${LIMIT} }
  - { key: file, value: /a/*, share_threshold: true, ${LIMIT} }
  - { key: remote_address, ${LIMIT} }
  - { key: remote_address, cidr: [10.0.0.0/8], rate_limit: { unlimited: true } }
  - key: route
    values: [login, signup]
    descriptors:
      - { key: masked_remote_address, ${LIMIT} }
  - key: route
    value: search
    descriptors:
      - { key: masked_remote_address, ${LIMIT} }
`,
  'gateway.yaml': `domain: gateway
descriptors:
  - key: masked_remote_address
    value: 192.0.2.0/24
    descriptors:
      - { key: remote_address, ${LIMIT} }
`,
  // There are 5 ** 14 ways to reach the limit.
  'nested.yaml': `domain: nested
descriptors: ${'[{ key: a, values: [v, w, x, y, z], descriptors: '.repeat(14)}[{ key: b, ${LIMIT} }]${' }]'.repeat(14)}
`,
  'api.yaml': `domain: api
customer_key: customer
descriptors:
  - key: customer
    descriptors:
      - { key: model, ${LIMIT} }
`,
};
const LOGIN = 'route=login,masked_remote_address';

interface Found {
  descriptor: string;
  assumedPrefixLength?: number;
  counters?: { used: number }[];
}

async function start(hasRedis = true, env = {}) {
  const redisPort = hasRedis ? (await startOwnRedis()).port : undefined;
  const replica = await startAdminReplica({ files: FILES, redisPort, env });
  return {
    ...replica,
    send: (route: string, value: string) =>
      replica.json(formatRequest('shop', `route=${route},masked_remote_address=${value}`)),
    find: async (search: string, domain = 'shop') => {
      const { body } = await callMethod(replica.url, 'FindDescriptors', { domain, search });
      const { descriptors = [] } = body as { descriptors?: Found[] };
      return descriptors.map(({ descriptor, assumedPrefixLength, counters = [] }) =>
        [descriptor, assumedPrefixLength && 'assumed', counters[0]?.used].filter(Boolean).join(' '),
      );
    },
    warn: async (...args: string[]) => {
      const [code, ...lines] = await replica.weir(...args, '--reason', 'test');
      expect(code).toBe(0);
      expect(lines.filter((line) => line.includes('is not a pattern')).length).toBeLessThan(2);
      return lines.filter((line) => line.startsWith('warning: ')).join('\n');
    },
  };
}

const selectMasked = (texts: string[]) => texts.filter((text) => text.startsWith('route'));

test('finds a value under every rule that could apply', { tags: 'slow' }, async () => {
  const { find, check } = await start(false);
  await check('user', 'ann');
  expect(await find('ann')).toEqual(['user=ann 1', 'user=ann,path', 'user,path=ann', 'trial=ann']);
  expect(await find('path=/x,user=ann')).toContain('user=ann,path=/x');
  expect(await find('acme', 'api')).toContain('customer=acme');
  expect(await find('')).toEqual([]);
  expect(await find('2001:DB8:0:0:1:0:0:0')).toContain('remote_address=2001:db8:0:0:1::');
  expect(await find('192.0.2.7', 'gateway')).toEqual([
    'masked_remote_address=192.0.2.0/24,remote_address=192.0.2.7',
  ]);
  expect(await find('192.0.3.7', 'gateway')).toEqual([]);
  expect(selectMasked(await find('remote_address=2001:db8::1'))).toContain(
    `${LOGIN}=2001:db8::/64 assumed`,
  );
});

test('stops searching nested lists that have too many combinations', async () => {
  const { find } = await start(false);
  expect(await find('ann', 'nested')).toHaveLength(50);
});

test.each([true, false])(
  "takes each rule's mask from traffic (Redis: %s)",
  { tags: 'slow' },
  async (hasRedis) => {
    const { find, send } = await start(hasRedis);
    // Reading counters must not create evidence for the next search.
    await find('203.0.113.77');
    await send('login', '198.51.96.0/20');
    await send('search', '2001:db8:1::/52');
    expect(selectMasked(await find('203.0.113.77'))).toEqual([
      `${LOGIN}=203.0.112.0/20`,
      'route=signup,masked_remote_address=203.0.112.0/20',
      'route=search,masked_remote_address=203.0.113.77/32 assumed',
    ]);
    expect(await find('2001:db8:1:fff::1')).toContain(
      'route=search,masked_remote_address=2001:db8:1::/52 1',
    );
  },
);

test('tries common masks if keys are hashed, and warns about a hash', {
  tags: 'slow',
}, async () => {
  const folder = createLimitsDirectory({ key: 'k'.repeat(32) });
  const { find, send, warn } = await start(true, { VALUE_HASH_KEY_FILE: join(folder, 'key') });
  await send('login', '203.0.113.0/24');
  expect(await find('203.0.113.77')).toContain(`${LOGIN}=203.0.113.0/24 1`);
  expect(await warn('customer', 'block', 'shop', `user=${'x'.repeat(22)}`)).toContain('a hash');
});

test('warns when a lookup, a reset or a lift names an address that no request has', {
  tags: 'slow',
}, async () => {
  const { send, weir } = await start(false);
  await send('login', '198.51.100.0/24');
  const change = ['--reason', 'test'];
  for (const [command, flags] of [
    ['explain', []],
    ['counter reset', change],
    ['lockout lift', change],
  ] as const) {
    const run = async (value: string) =>
      (await weir(...command.split(' '), 'shop', `${LOGIN}=${value}`, ...flags)).join('\n');
    expect(await run('203.0.113.77'), command).toContain("no request matches '203.0.113.77'");
    expect(await run('203.0.113.0/24'), command).not.toContain('warning');
  }
});

test('warns about a descriptor that no request matches, and still applies the change', {
  tags: 'slow',
}, async () => {
  const { warn, send, check, weir } = await start();
  await send('login', '198.51.100.0/24');
  await check('remote_address', 'unix-socket');
  for (const [descriptor, advice] of [
    [`${LOGIN}=203.0.113.77`, `with a prefix length: use '${LOGIN}=203.0.113.0/24'`],
    [`${LOGIN}=203.0.113.77/32`, `the form '203.0.113.0/24': use '${LOGIN}=203.0.113.0/24'`],
    [`${LOGIN}=203.0.113.77/24`, `use '${LOGIN}=203.0.113.0/24'`],
    [`${LOGIN}=2001:db8::1`, `use '${LOGIN}=2001:db8::/64' (assuming /64`],
    [`${LOGIN}=2001:db8::1/56`, "use '2001:db8::/56'"],
    ['remote_address=2001:DB8:0::1', "use '2001:db8::1'"],
    ['remote_address=192.0.2.7/32', "use '192.0.2.7'"],
    ['remote_address=192.0.2.7:443', 'remove any port'],
    ['remote_address=192.0.2.0/24', 'cidr: [192.0.2.0/24]'],
    ['user=ann ', "use 'ann'"],
    ['user="ann"', "use 'ann'"],
    ['user=', 'has no value'],
    ['user=a*', 'is not a pattern'],
    [`${LOGIN}=203.0.113.0/24`, ''],
    [`${LOGIN}=2001:db8::/56`, ''],
    ['remote_address=::ffff:192.0.2.7', ''],
    ['remote_address=unix-socket', ''],
    ['user=ann', ''],
  ] as const) {
    const expected = advice === '' ? '' : expect.stringContaining(advice);
    expect(await warn('customer', 'block', 'shop', descriptor), descriptor).toEqual(expected);
    await weir('customer', 'unblock', 'shop', descriptor, '--reason', 'test');
    for (const command of ['override', 'customer']) {
      const args = [command, 'set', 'shop', descriptor, '--limit', '9'];
      expect(await warn(...args), descriptor).toEqual(expected);
    }
  }
  const get = async (descriptor: string) =>
    (await weir('customer', 'get', 'shop', descriptor)).join('\n');
  expect(await get(`${LOGIN}=203.0.113.77`)).toMatch('! no request matches');
  expect(await get(`${LOGIN}=2001:db8::/56`)).toContain('no traffic confirms the prefix length');
  expect(await warn('customer', 'unblock', 'shop', 'user=a*')).toBe('');
});

test('warns about a block that shadow mode, an open domain or a shared counter defeats', {
  tags: 'slow',
}, async () => {
  const { warn, check } = await start();
  const setZero = (descriptor: string) =>
    warn('override', 'set', 'shop', descriptor, '--limit', '0');
  expect(await setZero('trial=ann')).toContain('the limit is in shadow mode');
  await check('file', '/a/1');
  expect(await warn('customer', 'block', 'shop', 'file=/a/*')).toContain('is not a pattern');
  expect(await check('file', '/a/1')).toBe(200);
  expect(await setZero('file=/a/*')).toBe('');
  expect(await check('file', '/a/1')).toBe(429);
  await warn('override', 'set', 'shop', '--mode', 'open');
  expect(await warn('customer', 'block', 'shop', 'user=ann')).toContain('the domain is open');
  expect(await check('user', 'ann')).toBe(200);
});

test('suggests a descriptor if the keys match no rule', { tags: 'slow' }, async () => {
  const { weir } = await start();
  for (const [descriptor, advice] of [
    ['path=/x,user=ann', "such as 'user=ann,path=/x'"],
    ['path=/x', "such as 'user=VALUE,path=/x'"],
    ['user=ann,weir_cost=reported', "such as 'user=ann'"],
    ['usr=ann', "such as 'user=ann'"],
    ['route=login,remote_address=192.0.2.7', `such as '${LOGIN}=192.0.2.7/32'`],
    ['remote_address=10.1.2.3', 'is unlimited'],
  ] as const) {
    for (const command of [
      ['customer', 'block', 'shop', descriptor],
      ['override', 'set', 'shop', descriptor, '--limit', '0'],
    ])
      expect(await weir(...command, '--reason', 'test')).toEqual([
        1,
        expect.stringContaining(advice),
      ]);
  }
});

test('blocks a client whose traffic cannot be read, and says so', { tags: 'slow' }, async () => {
  const [main, perSecond] = await Promise.all([startOwnRedis(), startOwnRedis()]);
  const { weir, check } = await startAdminReplica({
    files: {
      'shop.yaml': `domain: shop
descriptors: [{ key: masked_remote_address, rate_limit: { unit: second, requests_per_unit: 5 } }]`,
    },
    redisPort: main.port,
    env: {
      REDIS_PERSECOND: 'true',
      REDIS_PERSECOND_SOCKET_TYPE: 'tcp',
      REDIS_PERSECOND_URL: `127.0.0.1:${perSecond.port}`,
      REDIS_PERSECOND_TIMEOUT: '20s',
    },
  });
  perSecond.freeze();
  const descriptor = 'masked_remote_address=192.0.2.0/24';
  const output = await weir('customer', 'block', 'shop', descriptor, '--reason', 'test');
  perSecond.thaw();
  expect(output.join('\n')).toMatch(/^0\n.*cannot compare the descriptor with traffic/s);
  expect(await check('masked_remote_address', '192.0.2.0/24')).toBe(429);
});
