/** What the diff and the history say about an edit with KEY_FORMAT=reference, beside what happens to the count. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { weirAsync } from '../../cli/run-weir.ts';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { startReplica } from '../../support/replica-pair.ts';
import { until } from '../../support/waiting.ts';
import { createLimitsDirectory } from '../support.ts';

const MONTHLY = '{ name: monthly, unit: month, requests_per_unit: 3000 }';
const BURST = '{ name: burst, unit: second, requests_per_unit: 10 }';
const add = (limit: string, keys: string) => limit.replace(' }', `, ${keys} }`);
const file = (...limits: string[]) =>
  `domain: shop\ndescriptors: [{ key: customer, ${limits.length === 1 ? `rate_limit: ${limits}` : `rate_limits: [${limits}]`} }]\n`;

const CARRY = 'Counters carry over';
const MOVED =
  'Counters reset, because another limit comes first, which changes the keys with KEY_FORMAT=reference';
const UNDO = 'an undo brings back the earlier ones';
const ADVICE = `${MOVED} (list monthly first to keep the current counts; ${UNDO})`;

function diff(old: string, next: string, format: string) {
  const paths = [old, next].map((shop) => createLimitsDirectory({ shop }));
  return weirAsync(['diff', ...paths], { env: { KEY_FORMAT: format } });
}

test.each([
  ['a limit in front', [MONTHLY], [BURST, MONTHLY], ADVICE],
  ['a bucket in front', [MONTHLY], [add(BURST, 'algorithm: token_bucket'), MONTHLY], ADVICE],
  ['a new order', [MONTHLY, BURST], [BURST, MONTHLY], ADVICE],
  ['the removal of the first limit', [BURST, MONTHLY], [MONTHLY], MOVED],
  ['shadow mode', [MONTHLY, BURST], [add(MONTHLY, 'shadow_mode: true'), BURST], MOVED],
  ['a limit at the end', [MONTHLY], [MONTHLY, BURST], CARRY],
  ['a shadow limit in front', [MONTHLY], [add(BURST, 'shadow_mode: true'), MONTHLY], CARRY],
  [
    'another window',
    [MONTHLY],
    [MONTHLY.replace('month,', 'day,')],
    'Counters reset, because the window changed',
  ],
])('the diff of %s', async (_, old, next, expected) => {
  const { printed } = await diff(file(...old), file(...next), 'reference');
  expect(printed[0]?.slice(printed[0].indexOf('Counters'))).toBe(expected);
});

test('the diff refuses an unknown format', async () => {
  expect(await diff(file(MONTHLY), file(BURST), 'old')).toMatchObject({
    code: 2,
    errors: expect.arrayContaining(["weir: invalid KEY_FORMAT 'old': expected exact or reference"]),
  });
});

test.each([
  ['reference', [BURST, MONTHLY], ADVICE, 200],
  ['reference', [MONTHLY, BURST], CARRY, 429],
  ['exact', [BURST, MONTHLY], CARRY, 429],
])('a replica with %s keys tells the truth about %s', async (format, limits, text, status) => {
  const { port: redisPort } = await startOwnRedis();
  const replica = await startReplica(file(MONTHLY), { redisPort, env: { KEY_FORMAT: format } });
  await replica.send('customer=acme@3000');
  const next = file(...limits);
  const diffed = await replica.weir('diff', createLimitsDirectory({ shop: next }), '--for', '0');
  expect(diffed[1]).toContain(text);
  writeFileSync(join(replica.directory, 'limits.yaml'), next);
  const history = await until(
    async () => (await replica.weir('history', 'shop')).join('\n'),
    (lines) => lines.includes('Counters'),
  );
  expect(history).toContain(text);
  expect((await replica.send('customer=acme')).status).toBe(status);
});

test('undoing a limit in front brings back the earlier count, as its diff says', async () => {
  const { port: redisPort } = await startOwnRedis();
  const env = { KEY_FORMAT: 'reference' };
  const start = (...limits: string[]) => startReplica(file(...limits), { redisPort, env });
  await (await start(MONTHLY)).send('customer=acme@3000');
  const mistaken = await start(BURST, MONTHLY);
  expect((await mistaken.send('customer=acme')).status).toBe(200);
  const repair = createLimitsDirectory({ shop: file(MONTHLY, BURST) });
  expect((await mistaken.weir('diff', repair, '--for', '0'))[1]).toContain(UNDO);
  expect((await (await start(MONTHLY, BURST)).send('customer=acme')).status).toBe(429);
});

test.each([
  ['reference', 'No usage is recorded with KEY_FORMAT=reference'],
  ['exact', 'Usage is recorded from now on'],
])('adding keep_periods with %s keys', async (format, expected) => {
  const { printed } = await diff(file(MONTHLY), file(add(MONTHLY, 'keep_periods: 3')), format);
  expect(printed[0]).toContain(`keep_periods changed. ${expected}`);
});
