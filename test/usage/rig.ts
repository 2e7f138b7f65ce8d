/** An in-process replica with shorthands for causing and listing usage. */
import { expect } from 'vitest';
import { parseDescriptor } from '../../src/core/rules/parse-descriptor.ts';
import { type AdminReplicaOptions, startAdminReplica } from '../support/admin-replica.ts';

export interface PageJson {
  readonly usages: readonly { readonly descriptor: string }[];
  readonly nextPageToken: string;
  readonly code?: string;
  readonly message?: string;
}

const COLUMNS = 'customer,period_start,period_end,used,allowed,rejected,limit,plan,refunded,notes';

/** Ten-year windows, so that no period ends during a test. */
export const DECADE = 'unit: year, unit_multiplier: 10, requests_per_unit: 5';

/** `rules` is the YAML list of the domain `shop`. */
export async function startUsageReplica(
  rules: string,
  options: Omit<AdminReplicaOptions, 'files'> = {},
) {
  const files = { 'shop.yaml': `domain: shop\ndescriptors:\n${rules}` };
  const env = { LOG_LEVEL: 'error', REDIS_TIMEOUT: '1m', ...options.env };
  const replica = await startAdminReplica({ files, ...options, env });
  /** Returns the HTTP status. */
  const send = async (descriptor: string, hitsAddend = 1): Promise<number> => {
    const descriptors = [{ entries: parseDescriptor(descriptor)?.entries }];
    return (await replica.json(JSON.stringify({ domain: 'shop', descriptors, hitsAddend }))).status;
  };
  /** Usage is written after the response. Reads of every server queue up behind those writes. */
  const flush = () =>
    Promise.all(
      Array.from({ length: 16 }, (_, index) => replica.explain(`customer=flush${index}`)),
    );
  return {
    ...replica,
    send,
    flush,
    /** Sends one request for each of `count` customers, and returns their sorted descriptors. */
    addCustomers: async (count: number): Promise<string[]> => {
      const customers = Array.from({ length: count }, (_, index) => `customer=c${index}`);
      await Promise.all(customers.map((customer) => send(customer)));
      await flush();
      return customers.toSorted();
    },
    /** Returns the sorted rows of a successful CSV listing. */
    listCsv: async (limit: string, period = 'current'): Promise<string[]> => {
      const args = ['--limit', limit, '--period', period, '--format', 'csv'];
      const [code, header, ...rows] = await replica.weir('usage', 'shop', ...args);
      expect([code, header]).toEqual([0, expect.stringContaining(`${COLUMNS},key_`)]);
      // The columns from `refunded` on have their own tests.
      const added = String(header).split(',').length - 8;
      return rows
        .map((row) =>
          row.replace(new RegExp(`(?<!^weir: .*)(?:,(?:"[^"]*"|[^,"]*)){${added}}$`), ''),
        )
        .toSorted();
    },
    listPage: async (request: object): Promise<PageJson> => {
      const response = await fetch(replica.url.replace('AdminService/', 'UsageService/ListUsage'), {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify({ domain: 'shop', limit: 'customer', ...request }),
      });
      return (await response.json()) as PageJson;
    },
  };
}

/** Removes the period from CSV rows. */
export function omitPeriods(rows: readonly string[]): string[] {
  return rows.map((row) => row.replaceAll(/,\d{4}-[\d-]+T[\d:]+Z/g, ''));
}
