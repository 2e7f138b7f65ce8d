/** A seller with an API key limit and two meters per customer, and shorthands for the jobs of a billing system. */
import { join } from 'node:path';
import { AUTHOR, startShop } from '../../admin/api/customers/support.ts';
import { createLimitsDirectory } from '../../config/support.ts';
import { type AdminReplicaOptions, startOwnRedis } from '../../support/admin-replica.ts';

export const METERED = `domain: shop
customer_key: customer
costs: upfront
charge: all_or_nothing
descriptors:
  - key: api_key
    rate_limit: { name: per_key, unit: day, requests_per_unit: 3 }
  - key: customer
    descriptors:
      - key: meter
        value: requests
        rate_limit: { name: requests, unit: day, requests_per_unit: 60, plans: { pro: 600 } }
      - key: meter
        value: tokens
        rate_limit: { name: tokens, unit: month, starts_on: 1, requests_per_unit: 100, plans: { basic: 300, pro: 1000 }, keep_periods: 3, warn_near: true }
`;
export const TOKENS = 'customer=acme,meter=tokens';

export async function startSeller(options: Partial<AdminReplicaOptions> = {}, limits = METERED) {
  const redisPort = options.redisPort ?? (await startOwnRedis()).port;
  const env = { LOG_LEVEL: 'error', ...options.env };
  const shop = await startShop({ files: { 'shop.yaml': limits }, redisPort, env });
  /** Returns the output, after the exit code unless that is 0. */
  const run = async (line: string): Promise<string> => {
    const [code, ...lines] = await shop.weir(...line.trim().split(' '));
    return [...(code === 0 ? [] : [`exit ${code}`]), ...lines].join('\n').replace(/ {2,}/g, ' | ');
  };
  return {
    ...shop,
    redisPort,
    run,
    set: (flags: string, customer = 'acme') =>
      run(`customer set shop customer=${customer} --reason r ${flags}`),
    sync: (table: string, flags = '') => {
      const file = join(createLimitsDirectory({ 'a.csv': `${table}\n` }), 'a.csv');
      return run(`customer import shop ${file} --replace --reason r ${flags}`);
    },
    hook: (change: object, fields: object = {}) =>
      shop.call('UpdateCustomer', {
        domain: 'shop',
        descriptor: 'customer=acme',
        change,
        ...AUTHOR,
        ...fields,
      }),
    /** Returns the limit that a rate limit request for the customer's tokens gets. */
    readLimit: async (customer = 'acme'): Promise<number> => {
      const entries = [
        { key: 'customer', value: customer },
        { key: 'meter', value: 'tokens' },
      ];
      const { body } = await shop.json(
        JSON.stringify({ domain: 'shop', descriptors: [{ entries, hitsAddend: 0 }] }),
      );
      return Number(/"requestsPerUnit": ?(\d+)/.exec(body)?.[1]);
    },
  };
}
