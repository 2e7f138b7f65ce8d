/** Customer stores that share one Redis, without the rest of a replica. */
import type { ChangeCounts, CustomerStore } from '../../../src/customers/store/customer-store.ts';
import {
  RedisCustomerStore,
  type RedisCustomerStoreOptions,
} from '../../../src/customers/store/redis-customer-store.ts';
import { formatKeys, type RedisCaller } from '../../../src/customers/store/redis-layout.ts';

export const KEY = 'weir:overrides';
export const KEYS = formatKeys(KEY);

/** Record texts by descriptor. */
export type Table = Readonly<Record<string, string>>;

export function createStore(
  redis: RedisCaller,
  options: Partial<RedisCustomerStoreOptions> = {},
): RedisCustomerStore {
  return new RedisCustomerStore({
    key: KEY,
    redis,
    wallNow: Date.now,
    pause: () => Promise.resolve(),
    activate: () => Promise.resolve(),
    onRestored: () => {},
    ...options,
  });
}

export function createTable(count: number, text: string): Table {
  return Object.fromEntries(Array.from({ length: count }, (_, index) => [`user=u${index}`, text]));
}

export function setRecords(store: CustomerStore, table: Table, domain = 'shop') {
  return store.update(domain, Object.keys(table), () => ({
    texts: Object.values(table),
    history: [],
  }));
}

export async function listRecords(store: CustomerStore, domain = 'shop'): Promise<Table> {
  const table: Record<string, string> = {};
  let token = '';
  do {
    const { records, next } = await store.readPage(domain, token);
    for (const { descriptor, text } of records) table[descriptor] = text;
    token = next;
  } while (token !== '');
  return table;
}

/** Returns a function that commits the import, on any replica. */
export async function stageImport(store: CustomerStore, table: Table, domain = 'shop') {
  const target = { domain, id: await store.beginImport(domain) };
  const rows = Object.entries(table).map(([descriptor, text]) => ({ descriptor, text }));
  for (let start = 0; start < rows.length; start += 1000)
    await store.addImportRows(target, rows.slice(start, start + 1000));
  const describe = (counts: ChangeCounts) => ({
    domain,
    descriptor: '',
    text: JSON.stringify(counts),
  });
  return ({ isReplace = false, isDryRun = false, isRestricted = false, on = store } = {}) =>
    on.commitImport(target, { isReplace, isDryRun, isRestricted, rowCount: rows.length, describe });
}

export async function importRecords(store: CustomerStore, table: Table, isReplace = false) {
  return (await stageImport(store, table))({ isReplace });
}

/** Adds one record for each of `writers` processes, which Redis knows only by their writer names. Returns the records. */
export async function writeAsFleet(redis: RedisCaller, writers: number, prefix = 'user=w') {
  const store = createStore(redis);
  const added: Record<string, string> = {};
  for (let index = 0; index < writers; index += 1) {
    store.replicator.writer.rename();
    await setRecords(store, { [prefix + index]: '5' });
    added[prefix + index] = '5';
  }
  return added;
}
