/** Late webhooks when the history is at or near its maximum of 10,000 changes. */
import type { Redis } from 'ioredis';
import { expect, test } from 'vitest';
import { NewerChanges } from '../../../src/admin/changes/late-events.ts';
import { writeRecord } from '../../../src/admin/changes/write-record.ts';
import { resolveCustomer } from '../../../src/admin/clients/customer-target.ts';
import { type History, toHistoryNote } from '../../../src/admin/history.ts';
import { HISTORY_ENTRIES_MAX } from '../../../src/customers/store/redis-scripts.ts';
import { connect } from '../../customers/store/connect.ts';
import { createStore, KEYS, setRecords } from '../../customers/store/fixture.ts';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { AUTHOR, type Shop, startShop } from '../api/customers/support.ts';
import { createWriteContext } from './write-context.ts';

const MINUTE_MS = 60_000;
/** That is 20 writes/s if a call takes 2.5 ms. */
const CALLS_PER_OTHER_WRITE = 20;
const WARNING = expect.stringContaining('may have undone a newer change');
const ADD_CHANGES_SCRIPT = `for n = 1, ARGV[1] do
  redis.call('XADD', KEYS[1], 'MAXLEN', '~', ${HISTORY_ENTRIES_MAX}, ARGV[2] == '' and '*' or ARGV[2] .. '-' .. n,
    'domain', 'shop', 'descriptor', 'customer=' .. n, 'text', ARGV[3])
end`;

/** Adds the history entries of other customers' changes, much faster than the API would. */
async function addChanges(redis: Redis, count: number, atMs?: number): Promise<void> {
  const change = { domain: 'shop', action: 'customer-set', fields: ['plan'], ...AUTHOR } as const;
  const { text } = toHistoryNote(change);
  await redis.eval(ADD_CHANGES_SCRIPT, 1, KEYS.history, count, atMs ?? '', text);
}

async function start() {
  const { port: redisPort } = await startOwnRedis();
  return { shop: await startShop({ redisPort }), ...connect(redisPort) };
}

function sendEvent(shop: Shop, minutesAgo: number, plan: string) {
  const eventTime = new Date(Date.now() - minutesAgo * MINUTE_MS).toISOString();
  const target = { domain: 'shop', descriptor: 'customer=acme', ...AUTHOR };
  return shop.call('UpdateCustomer', { ...target, change: { plan }, eventTime });
}

test('a late event applies after 9,000 changes, while another replica keeps writing', async () => {
  const { caller, redis } = connect((await startOwnRedis()).port);
  await addChanges(redis, 9000);
  const other = createStore(caller);
  await setRecords(other, { 'customer=acme': 'pro' });
  let calls = 0;
  // The other replica's writes follow the number of calls to Redis, so that the machine's speed does not matter.
  const store = createStore({
    call: async (command, args) => {
      calls += 1;
      if (calls % CALLS_PER_OTHER_WRITE === 0) await setRecords(other, { [`user=${calls}`]: '5' });
      return caller.call(command, args);
    },
  });
  const context = createWriteContext({ customerLimits: store });
  const origin = { domain: 'shop', eventAtMs: Date.now() - 60 * MINUTE_MS, ...AUTHOR };
  const downgrade = { target: resolveCustomer(undefined, 'customer=acme'), change: { plan: '' } };

  const result = await writeRecord(context, origin, downgrade, false);

  expect(result).toMatchObject({ skipped: null, isUnordered: false });
  expect(await other.read('shop', ['customer=acme'])).toEqual(['']);
});

test('a late sign-up is skipped after 9,900 changes, and applies with a warning after 10,300', async () => {
  const { shop, redis } = await start();
  expect((await sendEvent(shop, 60, 'pro')).warnings).not.toContainEqual(WARNING);
  await addChanges(redis, 9900);
  expect(await sendEvent(shop, 65, '')).toMatchObject({ skipped: true, warnings: [] });
  await addChanges(redis, 400);
  expect(await sendEvent(shop, 65, '')).toMatchObject({ skipped: false, warnings: [WARNING] });
});

test('a full history warns about no event that it covers or that changes nothing, and no call without a time', async () => {
  const { shop, redis } = await start();
  await addChanges(redis, 10_300, Date.now() - 30 * MINUTE_MS);
  const replies = [
    await sendEvent(shop, 60, ''),
    await sendEvent(shop, 29, 'pro'),
    await shop.update('customer=acme', { plan: '' }),
  ];
  for (const { warnings } of replies) expect(warnings).not.toContainEqual(WARNING);
});

test('after Redis has lost the history, only an event from before the recovery gets a warning', async () => {
  const { shop, redis } = await start();
  await sendEvent(shop, 60, 'pro');
  await redis.flushall();
  expect((await sendEvent(shop, 65, '')).warnings).toEqual([WARNING]);
  expect((await sendEvent(shop, 0, 'pro')).warnings).not.toContainEqual(WARNING);
});

test('a history that other writes trim during the read is incomplete', async () => {
  const { caller, redis } = connect((await startOwnRedis()).port);
  await addChanges(redis, 10_300);
  const store = createStore(caller);
  const history: History = {
    appendHistory: (note) => store.appendHistory(note),
    readHistory: async (query) => {
      await addChanges(redis, 2);
      return store.readHistory(query);
    },
  };
  expect((await new NewerChanges(history, 'shop', 0).refresh()).isComplete).toBe(false);
});

test('a change to the same descriptor in another domain is not a newer change', async () => {
  const { caller, redis } = connect((await startOwnRedis()).port);
  await addChanges(redis, 1);
  const findFields = async (domain: string) =>
    (await new NewerChanges(createStore(caller), domain, 0).refresh()).find('customer=1');
  expect([await findFields('shop'), await findFields('search')]).toEqual([['plan'], []]);
});

test.each([
  { older: 0, newer: 9999, isComplete: true },
  { older: 0, newer: 10_000, isComplete: false },
  { older: 1, newer: 10_000, isComplete: true },
])(
  'a history with $older older and $newer newer changes is complete: $isComplete',
  { tags: 'slow' },
  async ({ older, newer, isComplete }) => {
    const { caller, redis } = connect((await startOwnRedis()).port);
    await addChanges(redis, older, MINUTE_MS);
    await addChanges(redis, newer, 3 * MINUTE_MS);
    const changes = new NewerChanges(createStore(caller), 'shop', 2 * MINUTE_MS);
    expect(await changes.refresh()).toMatchObject({ isComplete });
  },
);
