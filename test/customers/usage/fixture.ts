/** An in-process replica with shorthands for causing and listing usage. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, vi } from 'vitest';
import { parseDescriptor } from '../../../src/core/rules/parse-descriptor.ts';
import { type AdminReplicaOptions, startAdminReplica } from '../../support/admin-replica.ts';
import { startFakeClockRedis } from '../../support/redis/fake-clock-redis.ts';
import { until } from '../../support/waiting.ts';

export interface PageJson {
  readonly usages: readonly { readonly descriptor: string }[];
  readonly nextPageToken: string;
  readonly code?: string;
  readonly message?: string;
}

const COLUMNS = 'customer,period_start,period_end,used,allowed,rejected,limit,plan,refunded,notes';

/** Ten-year windows, so that no period ends during a test. */
export const DECADE = 'unit: year, unit_multiplier: 10, requests_per_unit: 5';

/** A jump of the Redis clock makes one call late. If that opened a breaker, `flush` would no longer wait for Redis. */
const CLOSED_BREAKERS = {
  REDIS_BREAKER_CALLS_MIN: '1000000',
  REDIS_BREAKER_FAILURES_IN_ROW: '1000000',
};

export const START = '2028-02-20T12:00:00Z';

/** Freezes the clock of the replicas and, if `faketime` is given, of a new Redis. */
export async function startClock(faketime?: string) {
  const redis =
    faketime === undefined ? null : await startFakeClockRedis(faketime, Date.parse(START));
  const now = vi.spyOn(Date, 'now').mockReturnValue(Date.parse(START));
  onTestFinished(async () => {
    now.mockRestore();
    await redis?.[Symbol.asyncDispose]();
  });
  const moveTo = (time: string): void => {
    now.mockReturnValue(Date.parse(time));
    redis?.moveTo(Date.parse(time));
  };
  return { moveTo, redisPort: redis?.server.port };
}

interface ListingJson {
  readonly usages: readonly (Record<
    'allowed' | 'rejected' | 'refunded' | 'limit' | 'plan',
    string
  > & {
    readonly entries: Record<string, string>;
    readonly notes: readonly string[];
  })[];
  readonly notes: readonly string[];
}

/** `rules` is the YAML list of the domain `shop`. */
export async function startUsageReplica(
  rules: string,
  options: Omit<AdminReplicaOptions, 'files'> = {},
) {
  const files = { 'shop.yaml': `domain: shop\ndescriptors:\n${rules}` };
  const breakers = vi.isMockFunction(Date.now) && CLOSED_BREAKERS;
  const env = { LOG_LEVEL: 'error', REDIS_TIMEOUT: '1m', ...breakers, ...options.env };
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
  /** Waits until `weir counter get` prints the text. */
  const awaitCounter = (descriptor: string, text: string) =>
    until(
      () => replica.weir('counter', 'get', 'shop', descriptor),
      (lines) => lines.join().includes(text),
    );
  const hasRedis = options.redisPort !== undefined || 'REDIS_URL' in env;
  let edits = 0;
  return {
    ...replica,
    /** Sends one request for each cost. A negative cost is a refund. */
    spend: async (descriptor: string, ...costs: number[]): Promise<void> => {
      const { entries } = parseDescriptor(descriptor) ?? {};
      for (const cost of costs) {
        const descriptors = [{ entries, hitsAddend: Math.abs(cost), isNegativeHits: cost < 0 }];
        await replica.json(JSON.stringify({ domain: 'shop', descriptors }));
      }
      // The second flush waits for the terms, which are written after the reply to the totals.
      await flush();
      await flush();
    },
    /** Replaces the rules, and waits until the replica has loaded them. */
    edit: async (text: string): Promise<void> => {
      edits += 1;
      const sentinel = `  - { key: edit, rate_limit: { unit: day, requests_per_unit: ${edits} } }`;
      writeFileSync(
        join(replica.directory, 'shop.yaml'),
        `domain: shop\ndescriptors:\n${sentinel}\n${text}`,
      );
      await awaitCounter('edit=x', ` ${edits}/day`);
    },
    /** Returns a sorted summary of each row, and then the notes of the listing. */
    listRows: async (period: string, limit = 'monthly'): Promise<string[]> => {
      const args = ['--limit', limit, '--period', period, '--json'];
      const [code, ...lines] = await replica.weir('usage', 'shop', ...args);
      expect(code, lines.join('\n')).toBe(0);
      const json = lines.filter((line) => !line.startsWith('weir:')).join('');
      const { usages, notes } = JSON.parse(json) as ListingJson;
      const rows = usages.map((row) => {
        const counts = (['allowed', 'rejected', 'refunded', 'limit'] as const).map(
          (name) => `${name}=${row[name]}`,
        );
        return [row.entries['customer'], ...counts, row.plan, ...row.notes]
          .filter(Boolean)
          .join(' ');
      });
      return [...rows.toSorted(), ...notes.map((note) => `listing: ${note}`)];
    },
    send,
    flush,
    awaitCounter,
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
      // Each test's store is younger than its periods.
      return rows
        .filter((row) => !row.includes(hasRedis ? 'note partial_period' : 'note not_durable'))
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
