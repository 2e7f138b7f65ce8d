/** Request-supplied limits together with the limits file and with what an operator sets. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { startReplica, startReplicaPair } from '../support/replica-pair.ts';

const LIMITS = `domain: own
on_limit: { problem: true }
descriptors:
  - { key: tenant, rate_limit: { unit: hour, requests_per_unit: 3, plans: { pro: 7 } } }
  - { key: trial, shadow_mode: true, rate_limit: { unit: hour, requests_per_unit: 3 } }
  - { key: secret, rate_limit: { unit: hour, requests_per_unit: 3, hidden: true } }
  - { key: customer, rate_limit: { unit: month, starts_on: billing_day, requests_per_unit: 3 } }
`;
const REASON = ['--reason', 'test'];

test('an override of a descriptor or a rule takes precedence', async () => {
  const { allowed, weir } = await startReplica(LIMITS);
  await weir('override', 'set', 'own', 'tenant=eve', '--limit', '0', ...REASON);
  expect(await allowed('tenant=eve~50/HOUR', 10)).toBe(0);
  expect(await allowed('tenant=eve~50/DAY', 10)).toBe(0);

  expect(await allowed('tenant=bob~5/HOUR', 6)).toBe(5);
  await weir('override', 'set', 'own', 'tenant=bob', '--limit', '10/hour', ...REASON);
  expect(await allowed('tenant=bob~5/HOUR', 6)).toBe(4);

  await weir('override', 'set', 'own', 'tenant', '--scale', '10', ...REASON);
  expect(await allowed('tenant=cy~2/HOUR', 25)).toBe(20);
  await weir('override', 'set', 'own', 'tenant', '--limit', '1', ...REASON);
  expect(await allowed('tenant=dan~50/HOUR', 5)).toBe(1);
});

test('override set reports its effect on a request-supplied limit', async () => {
  const { allowed, weir } = await startReplica(LIMITS);
  const set = async (...args: string[]) =>
    (await weir('override', 'set', 'own', ...args, ...REASON)).join('\n');
  await allowed('tenant=bob~5/DAY', 1);
  expect(await set('tenant=bob', '--scale', '2', '--dry-run')).toContain(
    'requests supply their own limit of 5/day: it applies instead of the limits file',
  );
  expect(await set('tenant=bob', '--limit', '10')).toContain(
    'requests supply their own limit of 5/day: the override replaces it',
  );
  expect(await set('tenant=ann', '--limit', '10')).not.toContain('requests supply');
});

test('shadow mode is ignored, also when an override replaces the limit', async () => {
  const { allowed, weir } = await startReplica(LIMITS);
  expect(await allowed('trial=a~2/HOUR', 5)).toBe(2);
  await weir('override', 'set', 'own', 'trial=b', '--limit', '0', ...REASON);
  expect(await allowed('trial=b~2/HOUR', 5)).toBe(0);
});

test('a customer limit takes precedence on every replica', async () => {
  const { a, b } = await startReplicaPair(LIMITS);
  const directory = mkdtempSync(join(tmpdir(), 'weir-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  writeFileSync(join(directory, 'plans.csv'), 'tenant=acme,pro\n');
  await a.weir('override', 'import', 'own', join(directory, 'plans.csv'), ...REASON);
  await expect.poll(async () => (await b.counters('tenant=acme'))[0]?.allows).toBe('7/hour');
  expect(await b.allowed('tenant=acme~2/HOUR', 10)).toBe(7);
});

test('explain, counter get and counter reset on another replica find the counter', async () => {
  const { a, b } = await startReplicaPair(LIMITS, { LOCAL_CACHE_SIZE_IN_BYTES: '100000' });
  expect(await a.allowed('tenant=di~2/DAY', 3)).toBe(2);
  await expect
    .poll(() => b.counters('tenant=di'))
    .toMatchObject([{ allows: '2/day', used: 3, fromRequest: true }, { allows: '3/hour' }]);
  expect(await b.explain('tenant=di', 'own')).toMatch(
    /request-supplied limit: 2\/day.*\n.*\ncount of the request-supplied limit: 3, used up/,
  );
  expect((await b.weir('counter', 'reset', 'own', 'tenant=di', ...REASON))[0]).toBe(0);
  expect(await b.allowed('tenant=di~2/DAY', 1)).toBe(1);
  await expect.poll(() => a.allowed('tenant=di~2/DAY', 1)).toBe(1);
});

test('a counter that the file and the request share is credited once', async () => {
  const { allowed, weir, counts } = await startReplica(LIMITS);
  await allowed('tenant=di~9/HOUR', 5);
  await weir('counter', 'credit', 'own', 'tenant=di', '--hits', '2', ...REASON);
  expect(await counts('tenant=di')).toEqual([3, 3]);
});

test('a descriptor without a rule can be inspected and reset, and gets the top-level on_limit', async () => {
  const { allowed, send, weir } = await startReplica(LIMITS);
  await allowed('other=a~1/DAY', 1);
  expect((await send('other=a~1/DAY')).headers['content-type']).toBe('application/problem+json');
  await weir('counter', 'reset', 'own', 'other=a', ...REASON);
  expect(await allowed('other=a~1/DAY', 2)).toBe(1);
});

test('the billing day applies if the units agree', async () => {
  const { allowed, send } = await startReplica(LIMITS);
  const resetsAt = async (request: string) => {
    const { body } = await send(request);
    return new Date(Date.now() + JSON.parse(body).retry_after * 1000 + 60_000);
  };
  expect(await allowed('customer=a,billing_day=15~10/MONTH', 11)).toBe(10);
  expect((await resetsAt('customer=a,billing_day=15~10/MONTH')).getUTCDate()).toBe(15);
  await allowed('customer=a,billing_day=15~1/HOUR', 1);
  const hourly = await resetsAt('customer=a,billing_day=15~1/HOUR');
  expect(hourly.getTime() - Date.now()).toBeLessThan(3_700_000);
});

test('a hidden limit stays hidden', async () => {
  const { send } = await startReplica(LIMITS, { env: { LIMIT_RESPONSE_HEADERS_ENABLED: 'true' } });
  expect((await send('secret=a~5/HOUR')).headers).toEqual({});
  expect((await send('tenant=a~5/HOUR')).headers).toMatchObject({ 'RateLimit-Limit': '5' });
});
