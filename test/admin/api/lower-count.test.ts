/** `weir counter credit --down-to`, which lowers a count to a number. */
// @module-tag slow
import { expect, test } from 'vitest';
import { define, startOperator } from '../advice/operator.ts';

const limit = (fields = ''): string => `{ unit: day, requests_per_unit: 10, ${fields} }`;
const LIMITS = define(
  `key: fixed, rate_limit: ${limit()}`,
  `key: sliding, rate_limit: ${limit('algorithm: sliding_window')}`,
  `key: bucket, rate_limit: ${limit('algorithm: token_bucket')}`,
  `key: billed, rate_limit: ${limit('keep_periods: 1')}`,
  `key: two, rate_limits: [${limit('name: daily')}, { name: yearly, unit: year, requests_per_unit: 99 }]`,
  'key: slots, concurrent: { requests: 5, expires: 1h }',
);
const lower = (descriptor: string, count: number | string): string =>
  `counter credit shop ${descriptor} --down-to ${count}`;

test.for([
  { store: 'memory', options: { redisPort: undefined } },
  { store: 'Redis', options: { env: { LOCAL_CACHE_SIZE_IN_BYTES: '100000' } } },
])('leaves exactly the requested quota in $store', async ({ options }) => {
  const { change, allowed, counts, run } = await startOperator(LIMITS, options);
  for (const key of ['fixed', 'sliding', 'bucket']) {
    const client = `${key}=ann`;
    await allowed(client, 12);
    const [used] = await counts(client);
    const effect = `${key}: 7 of 10 used (was ${used})`;
    expect(await change(`${lower(client, 7)} --dry-run`)).toBe(`${effect}\nnothing was changed`);
    expect(await change(lower(client, 7))).toBe(effect);
    expect(await run(`weir history shop ${client}`)).toMatch(`${used} used`);
    expect(await change(lower(client, 9))).toBe(`${key}: 7 of 10 used (was 7)`);
    expect(await allowed(client, 5), key).toBe(3);
    await Promise.all([1, 2, 3].map(() => change(lower(client, 4))));
    expect(await allowed(client, 8), key).toBe(6);
  }
});

test('leaves the bill and the other limits, and refuses what it cannot lower', async () => {
  const { change, allowed, counts, run } = await startOperator(LIMITS);
  await allowed('billed=ann', 12);
  const readBill = () => run('weir usage shop --limit billed --json');
  const bill = /"allowed": ?10,\s*"rejected": ?2,/;
  await expect.poll(readBill).toMatch(bill);
  await change(lower('billed=ann', 0));
  expect(await counts('billed=ann')).toEqual([0]);
  expect(await readBill()).toMatch(bill);

  await allowed('two=ann', 8);
  expect(await change(lower('two=ann', 1), 1)).toContain(
    'select one of daily, yearly with --limit',
  );
  await change(`${lower('two=ann', 1)} --limit daily`);
  expect(await counts('two=ann')).toEqual([1, 8]);
  expect(await change(lower('slots=ann', 1), 1)).toContain('it is a concurrency limit');
  expect(await change(lower('fixed=ann', 'few'), 2)).toContain("invalid --down-to 'few'");
  expect(await change(`${lower('fixed=ann', 1)} --hits 1`, 2)).toContain('--hits cannot be used');
});
