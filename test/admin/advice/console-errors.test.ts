import { expect, test } from 'vitest';
import { AUTHOR, callAs, daily, define, startOperator, toTarget } from './operator.ts';

const MONTHLY = 'rate_limit: { unit: month, starts_on: since, requests_per_unit: 5 }';

test('an error names a flag to the CLI, but not to the console', async () => {
  const { url, change, console } = await startOperator(
    define(`key: user, ${daily()}`, `key: member, ${MONTHLY}`),
  );
  const expectFlag = async (flag: string, method: string, request: object) => {
    const call = async (headers: object) =>
      JSON.stringify(await callAs(url, headers, method, request));
    expect.soft(await call({})).toContain(flag);
    expect.soft(await call({ 'weir-client': 'console' })).toMatch(/^(?!.*--).*"(message|text)"/);
  };
  const origin = { domain: 'shop', ...AUTHOR };
  const topUp = { limits: [{ amount: '+5' }] };
  const five = { limits: [{ amount: '5' }] };
  for (const [flag, descriptor, fields] of [
    ['--until', 'user=ann', topUp],
    ['--from and --until', 'user=ann', { blocked: true, until: '2100-01-01' }],
    ['--from', 'user=ann', { plan: 'pro', from: '9999-12-31T01:00:00Z', until: 'period-end' }],
    ['--billing-day', 'member=m,since=3', five],
  ] as const)
    await expectFlag(flag, 'UpdateCustomer', { ...origin, descriptor, change: fields });

  const { importId } = await console('BeginImport', origin);
  const orphaned = { plan: 'gone', clearLimits: true, billingDay: '', blocked: false };
  for (const [flag, descriptor, fields] of [
    ['--until', 'user=ann', topUp],
    ['--billing-day', 'member=m,since=3', five],
    ['--allow-orphaned', 'user=ann', orphaned],
  ] as const)
    await expectFlag(flag, 'AddImportRows', { importId, rows: [{ descriptor, change: fields }] });

  await change('override set shop --mode local');
  const target = toTarget('user=ann');
  await expectFlag('--mode', 'ListLockouts', { target });
  await expectFlag('--mode', 'CreditCounters', { target, all: true, ...AUTHOR });
});
