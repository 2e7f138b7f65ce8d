/** The admin API has a field for each fact that a client would otherwise have to find in a text. */
import { expect, test } from 'vitest';
import { connect } from '../../customers/store/connect.ts';
import { createStore } from '../../customers/store/fixture.ts';
import { startAdminReplica, startOwnRedis } from '../../support/admin-replica.ts';

const LIMITS = `domain: shop
descriptors:
  - key: user
    concurrent: { requests: 2, expires: 5m }
    rate_limit: { name: billed, unit: month, unit_multiplier: 3, requests_per_unit: 9 }
`;

async function start() {
  const redisPort = (await startOwnRedis()).port;
  const replica = await startAdminReplica({ files: { 'shop.yaml': LIMITS }, redisPort });
  const run = async (line: string) => (await replica.weir(...line.split(' '))).slice(1).join('\n');
  return {
    redisPort,
    check: replica.check,
    run,
    readJson: async (line: string) => JSON.parse(await run(`${line} --json`)) as unknown,
  };
}

test('a counter has its unit, by which a reset finds a quota', async () => {
  const { run, readJson, check } = await start();
  expect(await readJson('counter get shop user=ann')).toMatchObject({
    counters: expect.arrayContaining([
      expect.objectContaining({ unit: 'month', isUnlimited: false }),
      expect.objectContaining({ unit: '' }),
    ]),
  });
  await check('user', 'ann');
  expect(await run('counter reset shop user=ann --reason r')).toContain(
    'would wipe the quota billed',
  );
});

test('the history says whether a record has a block, also in the entries of 0.6.0', {
  tags: 'slow',
}, async () => {
  const { redisPort, run, readJson } = await start();
  const store = createStore(connect(redisPort).caller);
  for (const details of [
    { before: 'plan blocked', after: 'blocked, plan pro' },
    { before: 'suspended', after: 'blocked, no more', wasBlocked: true, isBlocked: false },
  ]) {
    const text = JSON.stringify({ action: 'customer-set', by: 'ann', reason: 'r', ...details });
    await store.appendHistory({ domain: 'shop', descriptor: 'user=eve', text });
  }
  await run('customer block shop user=eve --reason r');
  expect(await readJson('history shop')).toMatchObject({
    entries: [
      { wasBlocked: false, isBlocked: true },
      { wasBlocked: true, isBlocked: false },
      { wasBlocked: false, isBlocked: true },
    ],
  });
  const { entries } = await store.readHistory({ countMax: 1, pageToken: '', matches: () => true });
  expect(JSON.parse(entries[0]?.text ?? '')).toMatchObject({ isBlocked: true });
});
