/** Follows the changelog's steps that move `burst` to its own descriptor, with every form of a customer's own limit. */
// @module-tag slow
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { readCodeBlock } from '../../support/docs/code-blocks.ts';
import { parseCommand } from '../../support/docs/commands.ts';
import { startReplica } from '../../support/replica-pair.ts';

/** "Define plans" in the guide of 0.10.0. */
const OLD_LIMITS = `domain: shop
customer_key: customer
descriptors:
  - key: customer
    rate_limits:
      - { name: burst, unit: minute, requests_per_unit: 60, plans: { pro: 600 } }
      - { name: monthly, unit: month, starts_on: 1, requests_per_unit: 1000, plans: { pro: 100000 }, keep_periods: 3 }
    descriptors:
      - key: model
        rate_limit: { name: tokens, unit: day, requests_per_unit: 50000, plans: { pro: unlimited } }
`;
const NEW_LIMITS = readCodeBlock('guides/customer-limits.md', 'domain: shop');

const [STEPS = ''] =
  /^If you copied \[Define plans.*?^## /ms.exec(readFileSync('CHANGELOG.md', 'utf8')) ?? [];
const [EXPORT = '', SET = ''] = STEPS.match(/(?<=`)weir customer [^`]+/g) ?? [];
const ROWS = Array.from(
  STEPS.matchAll(/\| (`.+`) \| `(\w+)=N` \|/g),
  ([, forms = '', name = '']) => ({
    name,
    // The most specific form comes last on the page.
    forms: Array.from(forms.matchAll(/`(.+?)`/g), ([, form = '']) => form).reverse(),
  }),
);

const FORMS = [
  'N',
  'N/minute',
  'N/month',
  'burst=N',
  'burst=N/minute',
  'monthly=N',
  'tokens=N',
  'customer.burst=N',
  'customer.monthly=N',
];
/** The options of `weir customer set` for the customers c0, c1 and so on. */
const RECORDS = [
  ...['unlimited', '5000'].flatMap((amount) =>
    FORMS.map((form) => `--limit ${form.replace('N', amount)}`),
  ),
  '--limit 0',
  '--plan pro',
  '--plan pro --limit 70/minute --limit 5000/month',
  '--limit unlimited --limit burst=70',
  '--limit 5000 --limit 70/minute',
  ...['70/minute', '+70/minute', 'burst=unlimited', 'customer.burst=70'].map(
    (limit) => `--limit ${limit} --until 2099-01-01`,
  ),
];

type Replica = Awaited<ReturnType<typeof startReplica>>;

async function run({ weir }: Replica, line: string): Promise<string[]> {
  const [code, ...lines] = await weir(...parseCommand(line).args);
  expect(code, [line, ...lines].join('\n')).toBe(0);
  return lines.join('\n').split('\n');
}

function findAmount(limits: readonly string[], forms: readonly string[]): string | undefined {
  const patterns = forms.map((form) => new RegExp(`^${form.replace('N', '(\\d+|unlimited)')}$`));
  return patterns.flatMap((pattern) =>
    limits.flatMap((limit) => pattern.exec(limit)?.[1] ?? []),
  )[0];
}

async function nameLimits(replica: Replica): Promise<void> {
  for (const line of await run(replica, EXPORT)) {
    const [customer = '', , cell = ''] = line.replaceAll('"', '').split(',');
    const limits = cell.split('; ');
    for (const { name, forms } of ROWS) {
      const amount = findAmount(limits, forms);
      if (amount === undefined || limits.some((limit) => limit.startsWith(`${name}=`))) continue;
      await run(
        replica,
        SET.replace('customer=acme', customer).replace('burst=5000', `${name}=${amount}`),
      );
    }
  }
}

/** Returns `burst`, `monthly` and `tokens` of each record. */
async function readLimits({ counters }: Replica, suffixes: readonly string[]) {
  const read = async (record: string, index: number) => {
    const found = await Promise.all(
      suffixes.map((suffix) => counters(`customer=c${index}${suffix}`)),
    );
    return `${record}: ${found
      .flat()
      .map(({ allows }) => allows)
      .join(', ')}`;
  };
  const limits = [];
  for (const [index, record] of RECORDS.entries()) limits.push(await read(record, index));
  return limits;
}

// The upgrade guide sends those who have already moved `burst` to step 1.
test.each(['before', 'after'])(
  'customers keep their limits if step 1 comes %s the move',
  async (order) => {
    const { port: redisPort } = await startOwnRedis();
    const old = await startReplica(OLD_LIMITS, { redisPort });
    for (const [index, record] of RECORDS.entries())
      await run(old, `weir customer set shop customer=c${index} ${record} --reason contract`);
    expect(await old.allowed('customer=c0', 5)).toBe(5);
    const before = await readLimits(old, ['', ',model=a']);

    if (order === 'before') await nameLimits(old);
    await old.stop();
    const moved = await startReplica(NEW_LIMITS, { redisPort });
    if (order === 'after') await nameLimits(moved);

    expect(await readLimits(moved, [',meter=requests', '', ',meter=tokens'])).toEqual(before);
    expect(await moved.allowed('customer=c0,meter=requests + customer=c0', 150)).toBe(150);
    expect(await moved.counts('customer=c0')).toEqual([155]);
    if (order === 'before')
      expect((await run(moved, 'weir customer list shop --orphaned')).join('\n')).not.toContain(
        'customer=',
      );
  },
);
