/** A replica with its own Redis, and the calls of a billing system in any domain. */
import type { JsonObject } from '@bufbuild/protobuf';
import { onTestFinished, vi } from 'vitest';
import { buildImportNote } from '../../../../src/admin/changes/change-log.ts';
import type { RecordChange } from '../../../../src/customers/store/customer-store.ts';
import { connect } from '../../../customers/store/connect.ts';
import { createStore, setRecords, type Table } from '../../../customers/store/fixture.ts';
import { startOwnRedis } from '../../../support/admin-replica.ts';
import { formatRequest } from '../../../support/replica-pair.ts';
import { AUTHOR, type Reply, SHOP, startShop } from './support.ts';

export const ACME = 'customer=acme';
export const PRO = { plan: 'pro' };
export const DAY_MS = 86_400_000;
const START_MS = Math.floor(Date.now() / 1000) * 1000;

/** Changes by descriptor. */
type Rows = Readonly<Record<string, object>>;

interface ImportRequests {
  readonly begin?: object;
  readonly add?: object;
  readonly commit?: object;
}

export const formatTime = (ms: number): string => new Date(ms).toISOString().replace('.000', '');
/** The same number gives the same time throughout a test. */
export const inDays = (days: number): string => formatTime(START_MS + days * DAY_MS);
export const setLimit = (name: string, amount: number | string) => ({
  limits: [{ name, amount: String(amount) }],
});

/** Maps the customers `c0`, `c1` and so on to `value`. */
export function listCustomers<Value>(count: number, value: Value): Record<string, Value> {
  return Object.fromEntries(Array.from({ length: count }, (_, n) => [`customer=c${n}`, value]));
}

/** Stops the replicas' clock until the test finishes, and returns the time. The Redis clock keeps running. */
export function freezeClock(time: number | string = Date.now()): number {
  const now = vi.spyOn(Date, 'now').mockReturnValue(new Date(time).getTime());
  onTestFinished(() => now.mockRestore());
  return Date.now();
}

export async function startBilling(limits = [SHOP], env: Record<string, string> = {}) {
  const { port: redisPort } = await startOwnRedis();
  const files = Object.fromEntries(limits.map((text, index) => [`${index}.yaml`, text]));
  const replica = await startShop({ files, redisPort, env });
  const inDomain = (domain: string) => {
    const read = (method: string, request: object = {}) =>
      replica.call(method, { domain, ...request });
    const write = (method: string, request: object = {}) => read(method, { ...AUTHOR, ...request });
    const stage = async (changes: Rows, { begin, add }: ImportRequests = {}) => {
      const { importId } = await write('BeginImport', begin);
      const rows = Object.entries(changes).map(([descriptor, change], index) => ({
        row: index + 1,
        descriptor,
        change,
      }));
      return { ...(await replica.call('AddImportRows', { importId, rows, ...add })), importId };
    };
    return {
      read,
      write,
      stage,
      get: (descriptor = ACME) => read('GetCustomer', { descriptor }),
      set: (descriptor: string, change: object, request: object = {}) =>
        write('UpdateCustomer', { descriptor, change, ...request }),
      /** Changes each customer with a request of its own. */
      setEach: async (changes: Rows): Promise<void> => {
        for (const [descriptor, change] of Object.entries(changes))
          await write('UpdateCustomer', { descriptor, change });
      },
      load: async (changes: Rows, requests: ImportRequests = {}): Promise<Reply> => {
        const { importId } = await stage(changes, requests);
        return await replica.call('CommitImport', { importId, ...requests.commit });
      },
      /** Returns the summary of each record, by descriptor. */
      list: async (request: object = {}): Promise<Table> => {
        const { customers } = await read('ListCustomers', request);
        return Object.fromEntries(customers.map((item) => [item.descriptor, item.summary]));
      },
      history: async (descriptor = '', request: object = {}): Promise<readonly JsonObject[]> =>
        (await read('ListHistory', { descriptor, ...request })).entries,
      override: (descriptor: string, effect: object, rule = '') => {
        const entries = (descriptor.match(/[^,]+/g) ?? [])
          .map((entry) => entry.split('='))
          .map(([key, value]) => ({ key, value }));
        const override = { target: { domain, entries, rule }, ...effect, ...AUTHOR };
        return replica.call('SetOverride', { override, lasts: '3600s' });
      },
      send: async (request: string) => (await replica.json(formatRequest(domain, request))).status,
      /** Adds the history entry of a request with many changes and no undo data, as releases before 0.18.0 wrote it. */
      storeBulkEntry: (changed: number, sample: readonly RecordChange[]) => {
        const counts = { added: 0, changed, unchanged: 0, removed: 0 };
        const note = buildImportNote({ domain, ...AUTHOR }, counts, { sample, accessChanges: {} });
        return createStore(connect(redisPort).caller).appendHistory(note);
      },
      /** Stores records without validation, as an earlier release or earlier limits could have. */
      store: (table: Table) => setRecords(createStore(connect(redisPort).caller), table, domain),
    };
  };
  return { ...replica, ...inDomain('shop'), inDomain, redisPort };
}
