/** Edits the limits of live replicas, and follows what the history and `weir status` say. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { parseCommand } from '../support/docs/commands.ts';
import { startReplica, startReplicaPair } from '../support/replica-pair.ts';

type Replica = Awaited<ReturnType<typeof startReplica>>;

const buildLimits = (requests: number): string =>
  `domain: shop\ndescriptors: [{ key: site, value: all, rate_limit: { unit: day, requests_per_unit: ${requests} } }]`;
const write = ({ directory }: Replica, text: string) =>
  writeFileSync(join(directory, 'limits.yaml'), text);
const readDiffs = async ({ weir }: Replica) =>
  (await weir('history')).map(String).filter((line) => line.startsWith('  '));
const readStatus = async ({ weir }: Replica) => (await weir('status')).join('\n');

test('two replicas record an edit once, and the printed command restores service', async () => {
  const { a, b, redis } = await startReplicaPair(buildLimits(5000));
  for (const replica of [a, b]) write(replica, buildLimits(5));
  for (const { metrics } of [a, b]) await expect.poll(metrics).toMatch(/^weir_rule_limit.* 5$/m);
  expect(await b.allowed('site=all', 100)).toBe(5);
  await expect
    .poll(() => readStatus(a))
    .toMatch(/^1\n.*went from 5000\/day to 5\/day at \d\d:\d\d UTC/s);
  const [command = ''] = /weir override set .*/.exec(await readStatus(a)) ?? [];
  expect((await a.weir(...parseCommand(command).args))[0]).toBe(0);
  await expect.poll(b.metrics).toMatch(/^weir_rule_limit.* 5000$/m);
  expect(await b.allowed('site=all', 20)).toBe(20);
  const lowered = expect.stringContaining(
    '! shop site=all: 5/day (was 5000/day), 1,000 times lower',
  );
  expect(await readDiffs(a)).toEqual([lowered]);

  await startReplica(buildLimits(50), { redisPort: redis.port });
  await expect
    .poll(() => readDiffs(a))
    .toEqual([expect.stringContaining('50/day (was 5/day)'), lowered]);
});

test('without Redis, the history has the edit, and the status names its store and an idle limit', async () => {
  const replica = await startReplica(buildLimits(5));
  write(replica, buildLimits(10));
  await expect.poll(() => readDiffs(replica)).toEqual([expect.stringContaining('2 times higher')]);
  expect(await readStatus(replica)).toMatch(
    /^0\n.*Counters: in memory.*had no request.*shop site=all/s,
  );
  await replica.allowed('site=all', 1);
  await expect.poll(() => readStatus(replica)).not.toContain('had no request');
});

test('a lowered limit has a command to undo the edit, unless it is in shadow mode', async () => {
  const buildBoth = (requests: number): string => `domain: shop
descriptors:
  - { key: trial, shadow_mode: true, rate_limit: { unit: day, requests_per_unit: ${requests} } }
  - { key: user, rate_limit: { unit: day, requests_per_unit: ${requests} } }`;
  const replica = await startReplica(buildBoth(30));
  write(replica, buildBoth(15));
  await expect.poll(replica.metrics).toMatch(/^weir_rule_limit.* 15$/m);
  for (const descriptor of ['trial=ann', 'user=ann']) await replica.allowed(descriptor, 1);
  await expect.poll(replica.metrics).toContain('undo="weir override set shop user');
  expect(await replica.metrics()).not.toContain('weir override set shop trial');
});

test('slots that expire without a release are a problem', async () => {
  const replica = await startReplica(
    'domain: shop\ndescriptors: [{ key: user, concurrent: { requests: 3, expires: 1s } }]',
  );
  await replica.allowed('user=ann', 10);
  await expect.poll(() => readStatus(replica)).toMatch(/^1\n.*slots but no releases/s);
});

test('an edit of many domains has an entry for each', async () => {
  const replica = await startReplica(buildLimits(5));
  for (let n = 0; n < 40; n += 1)
    writeFileSync(join(replica.directory, `d${n}.yaml`), buildLimits(5).replace('shop', `d${n}`));
  const countEntries = async () =>
    (await replica.weir('history')).filter((line) => String(line).includes('limits-changed'))
      .length;
  await expect.poll(countEntries).toBe(40);
});
