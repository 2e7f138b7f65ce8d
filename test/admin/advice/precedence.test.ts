/** Which of two overrides applies, and what the commands say about the other one. */
// @module-tag slow
import { describe, expect, test } from 'vitest';
import { AUTHOR, daily, define, startOperator, toTarget } from './operator.ts';

const USERS = define(`key: user, ${daily()}`);
const TWO_LIMITS = define(
  'key: user, rate_limits: [{ name: daily, unit: day, requests_per_unit: 2 }, { name: yearly, unit: year, requests_per_unit: 50 }]',
);
const IN_MEMORY = { redisPort: undefined };

describe('a block', () => {
  test.each([
    ['shop', '--limit 10'],
    ['shop', '--limit per-user=10'],
    ['shop', '--scale 2'],
    ["'*'", '--limit 10'],
  ])('in %s outlasts %s, which applies after the printed clear', async (domain, raise) => {
    const { change, runPrinted, allowed, console } = await startOperator(USERS, IN_MEMORY);
    await change(`override set ${domain} user=evil --limit 0`);
    const output = await change(`override set shop user=evil ${raise}`);
    expect(await allowed('user=evil', 1)).toBe(0);
    const { overrides } = await console('ListOverrides', { domain: 'shop' });
    expect(overrides.map(({ isOutranked }) => isOutranked)).toEqual([false, true]);
    await runPrinted(output);
    expect(await allowed('user=evil', 11)).toBe(10);
  });

  test('outlasts the clear of a raise, and ends with --scale 0 or a clear of the client', async () => {
    const { change, allowed, run } = await startOperator(USERS, IN_MEMORY);
    for (const effect of ['0', 'per-user=10'])
      await change(`override set shop user=evil --limit ${effect}`);
    await change('override clear shop user=evil --limit per-user');
    expect(await allowed('user=evil', 1)).toBe(0);
    expect(await change('override set shop user=evil --scale 0')).toContain(
      'this replaces the override of user=evil',
    );
    for (const effect of ['0', '10']) await change(`override set shop user=evil --limit ${effect}`);
    await change('override clear shop user=evil');
    expect(await run('weir override list')).toContain('no overrides');
  });

  test('outlasts a raise on a replica that has not yet read it', async () => {
    const first = await startOperator(USERS);
    const second = await startOperator(USERS, { redisPort: first.redisPort });
    await first.change('override set shop user=evil --limit 0');
    await second.weir('override', 'set', 'shop', 'user=evil', '--limit', '10', '--reason', 'test');
    expect(await second.allowed('user=evil', 1)).toBe(0);
  });

  test("leaves a shadow limit's own override in force", async () => {
    const { change, counters } = await startOperator(
      define(`key: user, shadow_mode: true, ${daily()}`),
      IN_MEMORY,
    );
    for (const effect of ['per-user=10', '0'])
      await change(`override set shop user=evil --limit ${effect}`);
    expect(await counters('user=evil')).toMatchObject([{ allows: '10/day' }]);
  });

  test.each(['Acme, Inc.', 'a\\b'])(
    'of the value %s is named once, with a command that lifts it',
    async (value) => {
      const { weir, runPrinted, check } = await startOperator(USERS);
      const escaped = value.replace(/[,\\]/g, '\\$&');
      await weir('override', 'set', 'shop', `*=${escaped}`, '--limit', '0', '--reason', 'test');
      const [, ...lines] = await weir(
        'customer',
        'unblock',
        'shop',
        `user=${escaped}`,
        '--reason',
        'test',
      );
      expect(await check('user', value)).toBe(429);
      await runPrinted(lines.join('\n'));
      expect(await check('user', value)).toBe(200);
    },
  );
});

describe('a block of a network', () => {
  const ADDRESSES = define(
    `key: remote_address, ${daily()}`,
    `key: masked_remote_address, ${daily('', 'masked')}`,
  );

  test.each(['shop', "'*'"])(
    'in %s covers what it contains, until any spelling clears it',
    async (domain) => {
      const { change, check } = await startOperator(ADDRESSES, IN_MEMORY);
      const block = (network: string) => change(`override set ${domain} '*=${network}' --limit 0`);
      expect(await block('192.0.2.0/25')).toContain(
        'from 192.0.2.0 to 192.0.2.127 to a limit, under any key',
      );
      expect(await block('2001:DB8:0::/47')).toContain(
        'from 2001:db8:: to 2001:db8:1:ffff:ffff:ffff:ffff:ffff',
      );
      const statuses = {
        '192.0.2.127': 429,
        '::ffff:192.0.2.9': 429,
        '192.0.2.64/26': 429,
        '2001:db8:1::1': 429,
        '192.0.2.128': 200,
        '192.0.2.0/24': 200,
        '0.0.0.0/0': 200,
        '2001:db8:2::1': 200,
      };
      for (const [value, status] of Object.entries(statuses))
        expect.soft(await check('masked_remote_address', value), value).toBe(status);
      await change(`override clear ${domain} '*=2001:db8::/47'`);
      expect([
        await check('remote_address', '2001:db8:1::1'),
        await check('remote_address', '192.0.2.9'),
      ]).toEqual([200, 429]);
      await block('::/0');
      expect([
        await check('remote_address', '2001:db8:1::1'),
        await check('remote_address', '198.51.100.1'),
      ]).toEqual([429, 200]);
    },
  );

  test('is refused with host bits, and is named to whoever asks about one of its addresses', async () => {
    const { change, run, runPrinted, check } = await startOperator(ADDRESSES);
    expect(await change("override set shop '*=192.0.2.9/2' --limit 0", 1)).toContain(
      'has host bits set',
    );
    await change("override set shop '*=192.0.2.0/24' --limit 0");
    expect(await run('weir customer get shop remote_address=192.0.2.9')).toContain(
      '*=192.0.2.0/24',
    );
    expect(await change("override clear shop '*=192.0.2.9'", 1)).toContain(
      "the block of '*=192.0.2.0/24' covers it",
    );
    await change("override set shop '*=192.0.2.9' --limit 0");
    await runPrinted(await change("override clear shop '*=192.0.2.9'"));
    expect(await check('remote_address', '192.0.2.9')).toBe(200);
  });
});

describe('a second override of a limit', () => {
  test.each([
    ['shop user.rate_limit', 'shop per-user'],
    ["'*' user.rate_limit", "'*' per-user"],
    ['shop user.rate_limit', "'*' per-user"],
  ])('replaces %s with %s, and says so', async (first, second) => {
    const { change, allowed, console } = await startOperator(USERS, IN_MEMORY);
    await change(`override set ${first} --limit 7`);
    for (const flag of [' --dry-run', ''])
      expect(await change(`override set ${second} --limit 9${flag}`)).toMatch(
        /per-user: 9\/day instead of 7\/day\nthis replaces the override of user.rate_limit: limit 7\/day until/,
      );
    expect(await allowed('user=ann', 10)).toBe(9);
    expect((await console('ListOverrides', {})).overrides).toHaveLength(1);
  });

  test.each([
    ['shop daily --limit 1', 'shop user --scale 2'],
    ['shop user=ann --limit daily=1', 'shop user=ann --scale 2'],
    ["'*' user.daily --limit 1", 'shop daily --scale 2'],
  ])('keeps %s under %s, and prints how to clear it', async (first, second) => {
    const { change, runPrinted, counters, allowed } = await startOperator(TWO_LIMITS, IN_MEMORY);
    await change(`override set ${first}`);
    expect(await change(`override set ${second} --dry-run`)).toContain(
      'warning: daily stays at 1/day',
    );
    const output = await change(`override set ${second}`);
    expect(await counters('user=ann')).toMatchObject([{ allows: '1/day' }, {}]);
    await runPrinted(output);
    await change(`override set ${second}`);
    expect(await allowed('user=ann', 5)).toBe(4);
  });

  test('that loses is marked in the list and the status, and the rule shows the winner', async () => {
    const { change, console, weir } = await startOperator(TWO_LIMITS, IN_MEMORY);
    await change("override set '*' user.daily --limit 1");
    const override = { target: { domain: 'shop', rule: 'daily' }, limit: '9', ...AUTHOR };
    const { warnings } = await console('SetOverride', { override, lasts: '60s' });
    expect(warnings).toEqual([expect.stringMatching(/stays at 1\/day.*: choose Clear/)]);
    expect(await console('ListRules', { domain: 'shop' })).toMatchObject({
      rules: [{ overrideRule: 'user.daily', overriddenTo: '1/day' }, { overriddenTo: '' }],
    });
    expect(await console('ListOverrides', { domain: 'shop' })).toMatchObject({
      overrides: [{ isOutranked: false }, { isOutranked: true }],
    });
    expect(
      (await console('GetCounters', { target: toTarget('user=ann') })).nextRequests,
    ).toMatchObject([{ allows: '1/day' }]);
    expect((await weir('status')).join('\n')).toContain(
      "an override of 'daily' in shop is outranked",
    );
  });
});

test('a client lists the override of another value that shares its counter', async () => {
  const { change, console } = await startOperator(
    define(
      `key: team, value: 'a*', share_threshold: true, ${daily()}`,
      `key: team, ${daily('', 'other')}`,
    ),
  );
  for (const team of ['a1', 'b1']) await change(`override set shop team=${team} --limit 2`);
  const get = (descriptor: string) => console('GetCustomer', { domain: 'shop', descriptor });
  expect(await get('team=a2')).toMatchObject({
    counters: [{ allows: '2/day' }],
    overrides: [{ target: toTarget('team=a1') }],
  });
  expect(await get('team=b2')).toMatchObject({ counters: [{ allows: '5/day' }], overrides: [] });
});
