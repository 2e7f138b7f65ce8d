/** What Redis keeps for the judge of blocklists. */
import { readFileSync } from 'node:fs';
import { Redis } from 'ioredis';
import { expect, onTestFinished, test } from 'vitest';
import { judgeDomainLoss } from '../../../src/admin/judge/domain-loss.ts';
import { HistoryStore } from '../../../src/admin/judge/history-store.ts';
import { identifyLimit } from '../../../src/admin/judge/last-changes.ts';
import type { LimitHistory } from '../../../src/core/counting/limit-history.ts';
import { SharedEdits } from '../../../src/service/edits/shared-edits.ts';
import { startOwnRedis } from '../../support/admin-replica.ts';

const NOW = 1_798_990_666_868;

async function connect() {
  const client = new Redis((await startOwnRedis()).port, '127.0.0.1');
  onTestFinished(() => client.disconnect());
  const call = (command: string, args: readonly (string | number)[]) =>
    client.call(command, ...args);
  return {
    client,
    key: 'weir:overrides',
    redis: { call, close: () => {} },
    keyPrefix: '',
    hashValue: null,
  };
}

// stored-blocklist.json has what 0.16.0 stores 7 minutes after a load balancer was blocked, and must never be regenerated.
test("a domain's stored loss and its edit open whole", async () => {
  const shared = await connect();
  await shared.client.mset(
    JSON.parse(readFileSync(new URL('./stored-blocklist.json', import.meta.url), 'utf8')),
  );
  const store = new HistoryStore(shared, 'domains');
  const digest = store.digest(identifyLimit('shop', ''));
  const [edit] = (await new SharedEdits(shared, '').readRecord('shop')).record?.edits ?? [];
  expect((await store.readIndex())?.limits).toHaveProperty(digest);
  expect(edit?.blocklistChanges).toMatchObject([{ change: 'went from no limit to 0/minute' }]);
  expect(judgeDomainLoss((await store.read(digest)) as LimitHistory, [], NOW)).toMatchObject({
    editMs: edit?.atMs,
    listHash: expect.any(Number),
    ratio: expect.closeTo(0.9, 1),
  });
});

test('domains beyond their maximum take no places from the limits', async () => {
  const shared = await connect();
  await shared.client.config('SET', 'maxmemory', 5_000_000);
  const added = { sinceMs: NOW, minutes: [], hours: [] };
  for (const index of ['domains', 'index'] as const) {
    const store = new HistoryStore(shared, index);
    let stored = 0;
    for (let n = 0; n < 22; n++)
      if (await store.add(`${index}${n}`, { known: null, added }, NOW)) stored++;
    expect(stored).toBe(20);
  }
});
