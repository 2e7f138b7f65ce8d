/**
 * Months that start on a customer's billing day, which comes from the request, from a customer limit, or is missing.
 */
import { expect, test } from 'vitest';
import { startOwnRedis } from '../support/admin-replica.ts';
import { until } from '../support/child.ts';
import { startReplica } from '../support/replica-pair.ts';

const MONTHLY = `domain: ai
descriptors:
  - key: customer
    rate_limit: { unit: month, requests_per_unit: 2, starts_on: billing_day, plans: { big: 3 } }
  - key: team
    rate_limits:
      - { name: own, unit: month, requests_per_unit: 9, starts_on: billing_day }
      - { name: usual, unit: month, requests_per_unit: 3, calendar: true }
      - { name: fixed, unit: month, requests_per_unit: 8, starts_on: 15 }
  - key: pair
    rate_limits:
      - { unit: month, requests_per_unit: 5, starts_on: billing_day }
      - { unit: year, requests_per_unit: 50, starts_on: billing_day }
  - key: firm
    rate_limit: { unit: year, requests_per_unit: 5, starts_on: 2026-03-15 }
  - key: day
    rate_limit: { unit: day, requests_per_unit: 5 }
`;
const REASON = ['--reason', 'contracts'];

async function startMonthly(redisPort?: number) {
  const replica = await startReplica(MONTHLY, { redisPort });
  /** Sends a descriptor such as `customer=acme,billing_day=15` repeatedly, and returns the HTTP statuses. */
  const ask = async (text: string, times: number): Promise<number[]> => {
    const answers: number[] = [];
    for (let i = 0; i < times; i += 1) answers.push((await replica.send(text)).status);
    return answers;
  };
  return { ...replica, ask };
}

test.each(['memory', 'Redis'])(
  '%s: every spelling of a billing day uses the same counter',
  { tags: 'slow' },
  async (store) => {
    const redis = store === 'Redis' ? await startOwnRedis() : undefined;
    const { ask, explain, metrics, weir } = await startMonthly(redis?.port);
    expect(await ask('customer=acme,billing_day=5', 1)).toEqual([200]);
    expect(await ask('customer=acme,billing_day=2026-03-05', 1)).toEqual([200]);
    expect(await ask('billing_day=05,customer=acme', 1)).toEqual([429]);
    // Another billing day has another counter.
    expect(await ask('customer=acme,billing_day=6', 3)).toEqual([200, 200, 429]);
    expect(await metrics()).not.toContain('weir_limit_start_missing_total{');
    // Without a valid day, the month starts on the 1st.
    expect(await ask('customer=acme', 1)).toEqual([200]);
    expect(await ask('customer=acme,billing_day=32', 1)).toEqual([200]);
    expect(await ask('customer=acme,billing_day=', 1)).toEqual([429]);
    expect(await ask('customer=acme,billing_day=1', 1)).toEqual([429]);
    // A request counts once in the metric, however many limits it has.
    expect(await ask('pair=a', 1)).toEqual([200]);
    expect(await metrics()).toContain('weir_limit_start_missing_total{domain="ai"} 4');
    expect(await explain('customer=acme,billing_day=5', 'ai')).toContain('starts on: 5');
    expect(await explain('customer=acme,billing_day=5', 'ai')).toContain('count: 2, used up');
    expect(await explain('customer=acme,billing_day=x', 'ai')).toContain(
      "starts on: 1 (the default day), because 'billing_day' is missing or is not a valid day",
    );
    const lines = await weir('counter', 'get', 'ai', 'customer=acme,billing_day=6');
    expect(lines.at(-1)).toMatch(/^customer +2\/month +2 /);
    // Without the day, a lookup or reset finds the counter that is in use.
    await ask('customer=bits,billing_day=6', 3);
    expect(await explain('customer=bits', 'ai')).toMatch(
      /count: 2, used up.*billing day: 6, inferred/s,
    );
    await ask('pair=b,billing_day=2024-02-29', 2);
    expect(await explain('pair=b', 'ai')).toMatch(/: 2, .*: 2, .*billing day: 02-29, inferred/s);
    expect(await explain('customer=acme', 'ai')).toContain('also in use: 5, 6');
    expect(await weir('counter', 'reset', 'ai', 'customer=acme', ...REASON)).toEqual([
      1,
      expect.stringContaining('several billing days (1, 5, 6): add billing_day=DAY'),
    ]);
    await weir('counter', 'reset', 'ai', 'customer=bits', ...REASON);
    expect(await ask('customer=bits,billing_day=6', 1)).toEqual([200]);
    // An override applies to a customer for every billing day.
    await weir('override', 'set', 'ai', 'customer=acme', '--limit', '5', ...REASON);
    expect(await ask('customer=acme,billing_day=6', 4)).toEqual([200, 200, 200, 429]);
    expect(await ask('customer=acme', 1)).toEqual([200]);
  },
);

test('limits of one descriptor never share a counter, whatever their billing day', async () => {
  const { ask } = await startMonthly();
  expect(await ask('team=a,billing_day=15', 4)).toEqual([200, 200, 200, 429]);
  expect(await ask('team=b,billing_day=1', 4)).toEqual([200, 200, 200, 429]);
  expect(await ask('team=c', 4)).toEqual([200, 200, 200, 429]);
});

test('the billing day of a customer limit takes precedence over the request', {
  tags: 'slow',
}, async () => {
  const { port } = await startOwnRedis();
  const { ask, explain, weir, metrics } = await startMonthly(port);
  const setCustomer = (descriptor: string, flags: string) =>
    weir('customer', 'set', 'ai', descriptor, ...flags.split(' '), ...REASON);
  expect(await setCustomer('customer=acme', '--billing-day 15')).toEqual([
    0,
    'customer=acme: no record → billing day 15',
    expect.stringContaining('a new counter starts'),
  ]);
  await setCustomer('customer=globex', '--plan big --billing-day 2026-03-15');
  await setCustomer('customer=initech', '--limit 1/month --billing-day 15');
  await until(
    () => explain('customer=initech', 'ai'),
    (text) => text.includes('starts on: 15'),
  );
  expect(await ask('customer=acme,billing_day=3', 1)).toEqual([200]);
  expect(await ask('customer=acme', 2)).toEqual([200, 429]);
  expect(await ask('customer=globex', 4)).toEqual([200, 200, 200, 429]);
  expect(await ask('customer=initech,billing_day=x', 2)).toEqual([200, 429]);
  expect(await metrics()).not.toContain('weir_limit_start_missing_total{');
  expect(await explain('customer=globex', 'ai')).toContain('counter: o15cal2:ai,8:customer=globex');
});

test('rejects a customer limit whose billing day cannot apply', { tags: 'slow' }, async () => {
  const { port } = await startOwnRedis();
  const { weir } = await startMonthly(port);
  const invalid = [
    ['customer=acme', '--billing-day 32', "invalid billing day '32'"],
    ['day=x', '--limit 5/day --billing-day 15', 'the limit has no starts_on: add starts_on: 1'],
    ['firm=x', '--billing-day 15', 'a yearly limit needs a full date, such as 2026-03-15'],
    [
      'customer=acme,billing_day=15',
      '--limit 5',
      "is counted as 'customer=acme': use that descriptor",
    ],
    ['customer=acme', '--plan small --billing-day 15', "unknown plan 'small': expected one of big"],
  ] as const;
  const answers = invalid.map(([descriptor, flags]) =>
    weir('customer', 'set', 'ai', descriptor, ...flags.split(' '), ...REASON),
  );
  const outputs = (await Promise.all(answers)).map((lines) => lines.join());
  expect(outputs).toEqual(invalid.map(([, , message]) => expect.stringContaining(message)));
});
