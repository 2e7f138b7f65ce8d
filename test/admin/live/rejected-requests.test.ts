/** The log of whole rejected requests, behind a real limiter with a simulated clock. */
import { createHash } from 'node:crypto';
import { expect, test } from 'vitest';
import { buildRejectionQuery, RejectionTable } from '../../../src/admin/live/rejection-table.ts';
import { ANY_KEY, type RejectionRow } from '../../../src/admin/replica/rejections.ts';
import type { ValueHasher } from '../../../src/core/rules/key-format.ts';
import { formatDescriptor } from '../../../src/core/rules/parse-descriptor.ts';
import { createWorld } from '../../limiter/world.ts';
import { parseTestDescriptors } from '../../support/limits-text.ts';
import { testDescriptor } from '../../support/rules.ts';

const rule = (fields: string, size: number, more = ''): string =>
  `  - { ${fields}, rate_limit: { unit: year, requests_per_unit: ${size}${more} } }\n`;
const RULES = parseTestDescriptors(`domain: d
descriptors:
${rule('key: user', 1e6, ', replaces: [{ name: anonymous }]')}${rule('key: visitor', 1e6, ', name: anonymous')}
${rule('key: site, value: all', 0)}${rule('key: route, value: open', 1e6)}${rule('key: banned', 0)}
${rule('key: remote_address, value: 192.0.2.66', 0)}
`);
RULES.push({ key: 'tenant', limit: '0/year', children: [{ key: 'user', limit: '1000000/year' }] });

function describeRow({ requests, entries, client, isCrowd }: RejectionRow): string {
  const suffix = isCrowd ? ' crowd' : client ? ` with ${formatDescriptor(client)}` : '';
  return `${requests} ${formatDescriptor(entries)}${suffix}`;
}

function setUp(hashValue: ValueHasher | null = null) {
  let readClock = () => 0;
  const table = new RejectionTable(() => readClock(), hashValue);
  const world = createWorld(RULES, { rejectionLog: table });
  readClock = () => world.clock;
  /** A text without `=` is a value. */
  const toQuery = (text: string) => {
    const entries = text.includes('=')
      ? testDescriptor(text).entries
      : [{ key: ANY_KEY, value: text }];
    return buildRejectionQuery(
      'd',
      entries.map(({ key, value }) => ({ key, value: hashValue?.(value) ?? value })),
    );
  };
  const find = (text: string) => table.find(toQuery(text));
  return {
    world,
    table,
    toQuery,
    find,
    list: async (text: string) => (await find(text)).rows.map(describeRow),
    /** Sends the requests of the clients `u0`, `u1` and so on. */
    flood: (count: number, format: (user: string) => string, intervalMs = 0) => {
      for (let index = 0; index < count; index += 1) {
        world.clock += intervalMs;
        world.ask(format(`u${index}`));
      }
    },
  };
}

const onSite = (user: string): string => `site=all;user=${user}`;
const inAcme = (user: string): string => `tenant=acme;tenant=acme,user=${user}`;

test('keeps the descriptors that match a rule, are lifted or are an address, for 24 hours', async () => {
  const { world, find, list } = setUp();
  world.ask('site=all;user=ann;visitor=v;remote_address=192.0.2.1;token=secret');
  const [row] = (await find('ann')).rows;
  expect(row?.request?.map(formatDescriptor)).toEqual([
    'user=ann',
    'visitor=v',
    'remote_address=192.0.2.1',
    'site=all',
  ]);
  expect([await list('192.0.2.1'), await list('visitor=v'), await list('secret')]).toEqual([
    ['1 site=all with remote_address=192.0.2.1'],
    ['1 site=all with visitor=v'],
    [],
  ]);
  world.clock += 86_400_000 - 1;
  expect(await list('ann')).toHaveLength(1);
  world.clock += 1;
  expect(await list('ann')).toEqual([]);
});

test('counts a request once, and shows the latest one', async () => {
  const { world, find, list } = setUp();
  world.ask('banned=ann;user=first');
  world.clock += 1;
  world.ask('banned=ann;user=last');
  world.clock += 1;
  world.ask('banned=ann');
  expect(await list('ann')).toEqual(['3 banned=ann']);
  expect((await find('ann')).rows[0]?.request?.map(formatDescriptor)).toEqual([
    'banned=ann',
    'user=last',
  ]);
});

test('does not find the rejections of other descriptors by a fixed one', async () => {
  const { world, list } = setUp();
  world.ask('banned=ann;route=open');
  expect([await list('route=open'), await list('open')]).toEqual([[], []]);
});

test('logs half of the burst of a busy counter, and then 50 requests per second', async () => {
  const { world, flood, list } = setUp();
  flood(1100, onSite);
  expect(await list('u1000')).toEqual(['1 site=all with user=u1000', '1100 site=all crowd']);
  expect(await list('u1001')).toEqual(['1100 site=all crowd']);
  world.clock += 80;
  flood(10, (user) => onSite(`later-${user}`));
  expect([(await list('later-u3')).length, (await list('later-u4')).length]).toEqual([2, 1]);
});

test('logs the whole burst of quiet counters', async () => {
  const { flood, find, list } = setUp();
  flood(2001, (user) => `banned=b${user};user=${user}`);
  expect([await list('u1999'), await list('u2000')]).toEqual([
    ['1 banned=bu1999 with user=u1999'],
    [],
  ]);
  expect((await find('u2000')).unloggedMs).toBeGreaterThan(0);
});

test("a long flood displaces neither another limit's rows nor another tenant's", async () => {
  const { world, flood, list } = setUp();
  world.ask(onSite('ann'));
  world.ask('tenant=bits;tenant=bits,user=bob');
  flood(5000, inAcme, 20);
  expect([await list('ann'), await list('bob'), await list('tenant=acme')]).toEqual([
    ['1 site=all with user=ann'],
    ['1 tenant=bits with tenant=bits,user=bob'],
    ['5000 tenant=acme'],
  ]);
  // An evicted request makes its counter a crowd, but only for the descriptors that contain that counter's.
  expect([await list('tenant=acme,user=u100'), await list('tenant=bits,user=eve')]).toEqual([
    ['5000 tenant=acme crowd'],
    [],
  ]);
});

test('keeps 2,048 rows in a lane', async () => {
  const { flood, list } = setUp();
  flood(2049, onSite, 100);
  expect([(await list('u0')).length, (await list('u1')).length]).toEqual([1, 2]);
});

test('keeps 512 K characters in a lane', async () => {
  const { flood, list } = setUp();
  const padding = Array.from({ length: 16 }, (_, index) => `user=${String(index).padEnd(64, 'x')}`);
  flood(400, (user) => [onSite(user), ...padding].join(';'), 100);
  // Each row has over 1,600 characters.
  expect([(await list('u72')).length, (await list('u150')).length]).toEqual([1, 2]);
});

test.each([
  { title: '32 entries', others: 30, length: 1, isLogged: true },
  { title: '33 entries', others: 31, length: 1, isLogged: false },
  { title: 'over 2,048 characters', others: 24, length: 64, isLogged: false },
  { title: 'values of 60 KB', others: 2, length: 60_000, isLogged: true },
])('a request with $title is logged: $isLogged', async ({ others, length, isLogged }) => {
  const { world, list } = setUp();
  const padding = Array.from(
    { length: others },
    (_, index) => `user=${String(index).padEnd(length, 'x')}`,
  );
  world.ask([onSite('ann'), ...padding].join(';'));
  expect(await list('ann')).toEqual([isLogged ? '1 site=all with user=ann' : '1 site=all crowd']);
});

test.each([
  'x'.repeat(65),
  `${'x'.repeat(22)}${'😀'.repeat(30)}`,
  `${'x'.repeat(23)}${'😀'.repeat(30)}`,
  '"\\(.*',
])('finds the value %s, and no similar one', async (value) => {
  const { world, list } = setUp();
  const descriptors = [
    testDescriptor('site=all'),
    { ...testDescriptor('user=a'), entries: [{ key: 'user', value }] },
  ];
  world.ask('', { descriptors });
  expect([(await list(value)).length, await list(`${value}x`)]).toEqual([1, []]);
});

test('stores no plain value if values are hashed', async () => {
  const { world, find } = setUp((value) => createHash('sha256').update(value).digest('hex'));
  world.ask(`${inAcme('private')};remote_address=192.0.2.1`);
  const { rows } = await find('private');
  expect(rows).toMatchObject([{ request: { length: 3 } }]);
  expect(JSON.stringify(rows)).not.toMatch(/acme|private|192\.0/);
});

test('the flood of a listed address is no crowd for other clients', async () => {
  const { flood, list } = setUp();
  flood(1100, (user) => `remote_address=192.0.2.66;user=${user}`);
  expect(await list('user=ann')).toEqual([]);
});

test('a query of 0.17 gets neither crowds nor the rows of other descriptors', async () => {
  const { table, flood, toQuery } = setUp();
  flood(1100, onSite);
  const { domain, entries } = toQuery('user=u1');
  expect((await table.find({ domain, entries })).rows).toEqual([]);
});

test('an allowed request reaches neither the table nor the log', () => {
  const calls: string[] = [];
  const rejectionLog = {
    beginRequest: () => void calls.push('begin'),
    record: () => void calls.push('record'),
  };
  const world = createWorld(RULES, { rejectionLog });
  world.ask('user=ann;route=open');
  expect(calls).toEqual([]);
  world.ask(onSite('ann'));
  expect(calls).toEqual(['begin', 'record']);
});
