import { expect, test } from 'vitest';
import { formatDescriptor, parseDescriptor } from '../../../src/core/rules/parse-descriptor.ts';
import type { Entries } from '../../../src/core/rules/request.ts';
import { ActiveOverrides } from '../../../src/customers/overrides/active-overrides.ts';
import { activateRecords } from '../../../src/customers/store/activate-records.ts';
import { compressBucket } from '../../../src/customers/store/compression.ts';
import { PARSED_RECORDS_MAX } from '../../../src/customers/store/customer-limits.ts';
import {
  changeRecord,
  createBucket,
  findRecord,
  listDomainRecords,
  packRecord,
} from '../../../src/customers/store/record-bucket.ts';
import { RecordSet } from '../../../src/customers/store/record-set.ts';

type Texts = Readonly<Record<string, string>>;

function createTexts(first: number, count: number, format: (index: number) => string): Texts {
  return Object.fromEntries(
    Array.from({ length: count }, (_, index) => [`shop\nuser=${first + index}`, format(index)]),
  );
}

function createReplica() {
  const overrides = new ActiveOverrides({
    nearLimitRatio: 0.8,
    wallNow: Date.now,
    monotonicNow: () => 0,
  });
  let active = RecordSet.EMPTY;
  return {
    overrides,
    activate: async (texts: Texts): Promise<void> => {
      const records = Object.entries(texts).map(([name, text]) => ({ name, text, writeId: '1.a' }));
      const next = await RecordSet.EMPTY.apply(records);
      await activateRecords({ overrides }, active, next);
      active = next;
    },
    find: (entries: Entries) => overrides.customerLimits.get('shop')?.find(entries)?.record,
    list: (domain: string) =>
      [...(overrides.customerLimits.get(domain)?.all() ?? [])]
        .map(([entries, { plan }]) => `${formatDescriptor(entries)} ${plan}`)
        .sort(),
  };
}

test('a large change becomes active in one step', async () => {
  const { overrides, activate, find } = createReplica();
  await activate(createTexts(0, 1000, () => 'free'));
  const states = new Set<string>();
  const observe = (): void => {
    const plans = ['0', '499', '500', '999', '1399'].map(
      (value) => find([{ key: 'user', value }])?.plan ?? '-',
    );
    states.add(`${overrides.customerLimitCount}: ${plans.join(' ')}`);
  };
  const progress = { isDone: false };
  const activation = activate(createTexts(500, 900, () => 'pro')).finally(() => {
    progress.isDone = true;
  });
  // Observing between microtasks needs no particular timing. The occasional macrotask lets paced work continue.
  for (let step = 1; !progress.isDone; step += 1) {
    observe();
    await (step % 100 === 0 ? new Promise(setImmediate) : null);
  }
  await activation;
  observe();
  expect([...states]).toEqual(['1000: free free free free -', '900: - - pro pro pro']);
});

test.each([
  'user',
  'user=a=b',
  'user=50%\t\r',
  'user=a\\,b\\\\',
  'user=a,path=/',
  `user=${'é'.repeat(200)}`,
])('finds and lists the descriptor %j', async (descriptor) => {
  const { activate, find, list } = createReplica();
  await activate({ [`shop\n${descriptor}`]: 'pro' });
  expect(find(parseDescriptor(descriptor)?.entries ?? [])?.plan).toBe('pro');
  expect(find(parseDescriptor(`${descriptor}x`)?.entries ?? [])).toBeUndefined();
  expect(list('shop')).toEqual([`${descriptor} pro`]);
});

test("a key that contains '=' does not get another descriptor's record", async () => {
  const { activate, find } = createReplica();
  await activate({ 'shop\nuser=a,path=b': 'pro' });
  expect(
    find([
      { key: 'user', value: 'a' },
      { key: 'path=b', value: '' },
    ]),
  ).toBeUndefined();
});

test('ignores invalid records, and leaves unchanged domains alone', async () => {
  const { overrides, activate, find, list } = createReplica();
  const shop = {
    'shop\nuser=a': 'pro',
    'shop\nuser=b': '{"',
    'shop\n=c': 'pro',
    'shop\na=1,b=2': 'pro',
  };
  await activate({ ...shop, 'blog\nuser=a': 'free' });
  const limits = overrides.customerLimits.get('shop');
  const revision = limits?.revision;
  await activate(shop);
  expect([...overrides.customerLimits.keys()]).toEqual(['shop']);
  expect([limits?.size, limits?.revision, limits?.listKeys()]).toEqual([2, revision, ['user']]);
  expect(list('shop')).toEqual(['a=1,b=2 pro', 'user=a pro']);
  expect(find([{ key: 'user', value: 'b' }])).toBeUndefined();
});

test('finds every record if there are more than the caches hold', { tags: 'slow' }, async () => {
  const { activate, find } = createReplica();
  const indexes = Array.from({ length: PARSED_RECORDS_MAX + 10 }, (_, index) => index);
  await activate(createTexts(0, indexes.length, (index) => `${index}/day`));
  const found = indexes.map(
    (index) => find([{ key: 'user', value: `${index}` }])?.amounts[0]?.requests,
  );
  expect(found).toEqual(indexes);
});

test('a bucket is searchable whatever the order in which its records arrive', () => {
  const domains = ['shop2', 'shop', 'sho', 'sh%p', 'shop\v'];
  const records = ['u=10', 'u=1', 'u', 'u=1\u0001', 'u=2'].flatMap((descriptor) =>
    domains.map((domain) => ({ name: `${domain}\n${descriptor}`, text: 'pro', writeId: '1.a' })),
  );
  const bucket = createBucket(records.map(packRecord).join(''));
  expect(records.reduce(changeRecord, createBucket(''))).toEqual(bucket);
  expect(records.map(({ name }) => findRecord(bucket, name))).toEqual(records);
  expect(domains.map((domain) => listDomainRecords(bucket, domain).length)).toEqual([
    5, 5, 5, 5, 5,
  ]);
});

test('a compressed bucket has the same contents', () => {
  const bucket = createBucket(
    packRecord({ name: `shop\nuser=${'名'.repeat(3000)}`, text: 'pro', writeId: '+' }),
  );
  const compressed = compressBucket(bucket);
  expect(compressed).not.toBe(bucket);
  expect({ ...compressed }).toEqual(bucket);
});
