/** Checks the table in docs/reference/costs.md of what a rejected request is charged to, with every pair of algorithms. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { FIELD_TABLE } from '../../src/config/schema/field-table.ts';
import { startOwnRedis } from '../support/admin-replica.ts';
import { startReplica } from '../support/replica-pair.ts';

const ALGORITHMS = FIELD_TABLE.find(({ name }) => name === 'algorithm')?.words ?? [];

const formatLimit = (algorithm: string, requests: number): string =>
  `{ unit: day, requests_per_unit: ${requests}, algorithm: ${algorithm} }`;

/** A request matches a limit that is full, a limit that has room, and a third rule. */
interface Case {
  readonly full: string;
  readonly roomy: string;
  readonly third: keyof typeof THIRD_RULES;
}

const THIRD_RULES = {
  single: 'rate_limit: { unit: day, requests_per_unit: 100 }',
  multiple:
    'rate_limits: [{ unit: day, requests_per_unit: 100 }, { unit: year, requests_per_unit: 200 }]',
  concurrent: 'concurrent: { requests: 100, expires: 5m }',
};

const CASES: readonly Case[] = ALGORITHMS.flatMap((full) =>
  ALGORITHMS.flatMap((roomy) =>
    (['single', 'multiple', 'concurrent'] as const).map((third) => ({ full, roomy, third })),
  ),
);

const RULES = [
  ...ALGORITHMS.flatMap((algorithm) => [
    `{ key: full-${algorithm}, rate_limit: ${formatLimit(algorithm, 3)} }`,
    `{ key: roomy-${algorithm}, rate_limit: ${formatLimit(algorithm, 9)} }`,
  ]),
  ...Object.entries(THIRD_RULES).map(([key, limits]) => `{ key: ${key}, ${limits} }`),
];

/** What each cell of the second column means. */
const IS_CHARGED: Readonly<Record<string, (algorithm: string, hasRoom: boolean) => boolean>> = {
  'Every limit': () => true,
  'Every limit, except a bucket or sliding window that has no room': (algorithm, hasRoom) =>
    hasRoom || algorithm === 'fixed_window',
  'No limit': () => false,
};

function selectRow({ full, roomy, third }: Case): string {
  if (third !== 'single') return 'A rule with multiple limits or `concurrent`';
  return full === 'fixed_window' && roomy === 'fixed_window'
    ? 'Only rules with a single fixed window'
    : 'A token bucket or sliding window';
}

function readTable(): Map<string, string> {
  const page = readFileSync('docs/reference/costs.md', 'utf8');
  const [, rows = ''] = /it is charged to \|\n.*\n([^]*?)\n\n/.exec(page) ?? [];
  return new Map(rows.split('\n').map((row) => row.slice(2, -2).split(' | ') as [string, string]));
}

test.each(['memory', 'Redis'])(
  'a rejected request is charged as documented in %s',
  async (store) => {
    const table = readTable();
    expect(new Set(CASES.map(selectRow))).toEqual(new Set(table.keys()));
    const options = store === 'Redis' ? { redisPort: (await startOwnRedis()).port } : {};
    const replica = await startReplica(
      `domain: shop\ncosts: upfront\ndescriptors: [${RULES.join()}]`,
      options,
    );

    for (const [client, tested] of CASES.entries()) {
      const { full, roomy, third } = tested;
      const cell = table.get(selectRow(tested)) ?? '';
      const isCharged = IS_CHARGED[cell];
      if (isCharged === undefined) throw new Error(`the test does not know the cell '${cell}'`);

      // The second request does not fit in the first limit, which has 1 hit left.
      const request = `full-${full}=${client}@2 + roomy-${roomy}=${client}@2 + ${third}=${client}`;
      expect(await replica.allowed(request, 2), request).toBe(1);
      const { statuses } = await replica.send(
        `full-${full}=${client}@0 + roomy-${roomy}=${client}@0`,
      );
      expect
        .soft(
          statuses.map(({ limitRemaining = 0 }) => limitRemaining),
          request,
        )
        .toEqual([isCharged(full, false) ? 0 : 1, isCharged(roomy, true) ? 5 : 7]);
    }
  },
);
