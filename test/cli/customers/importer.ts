import { Readable } from 'node:stream';
import type { Context } from '../../../src/cli/command.ts';
import { startShop } from '../../admin/api/customers/support.ts';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { weirAsync } from '../run-weir.ts';

/** Starts a replica with Redis. `load` imports a table from standard input. */
export async function startImporter(limits: string, redisPort?: number) {
  const files = { 'shop.yaml': limits };
  const shop = await startShop({ files, redisPort: redisPort ?? (await startOwnRedis()).port });
  const env = { WEIR_SERVER: new URL(shop.url).host };
  const run = (line: string, context: Partial<Context> = {}) =>
    weirAsync(line.split(' '), { env, ...context });
  const load = (table: string | Buffer, flags: string[] = [], context: Partial<Context> = {}) => {
    const args = ['customer', 'import', 'shop', '-', '--reason', 'sync', ...flags];
    const openInput = () => Readable.from([Buffer.from(table)]);
    return weirAsync(args, { env, openInput, ...context });
  };
  return { ...shop, run, load };
}

export function buildTable(count: number): string {
  return `customer,plan\n${Array.from({ length: count }, (_, index) => `c${index},pro\n`).join('')}`;
}
