/** Some managed services forbid TIME in scripts. Counters then follow the replicas' clocks. */
import { expect, test } from 'vitest';
import { Unit } from '../../../src/core/rules/unit.ts';
import { createMeteredWindow } from '../../../src/core/rules/window.ts';
import { group, readings, sendCharge, sendGroups } from '../../contract/charges.ts';
import { createStore, listRecords, setRecords } from '../../customers/store/fixture.ts';
import { DECADE, startUsageReplica } from '../../customers/usage/fixture.ts';
import { startClusterFixture } from '../../support/redis/cluster-fixture.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { startStore } from './cluster/fixture.ts';
import { openStore, startFixture } from './fixture.ts';

const HOUR_MS = 3_600_000;
/** Far behind the server's clock, and 20 minutes before the end of an hour. */
const NOW = Date.UTC(2020, 0, 1, 12, 40);
const WITHOUT_TIME = { args: ['--rename-command', 'TIME', ''] };

test("a fixed window ends by the replica's clock", async () => {
  await using fixture = await startFixture({ now: () => NOW }, WITHOUT_TIME);
  // The first call uses charge.lua, and later ones add.lua.
  for (const key of ['first', 'second']) {
    const sent = await sendGroups(fixture.store, [group({ key, unit: Unit.HOUR })]);
    expect(sent[0]?.charges[0]).toMatchObject({ after: 1, resetMs: HOUR_MS / 3 });
    expect(await sendCharge(fixture.store, { key, unit: Unit.HOUR })).toBe('1>2');
    expect(Math.ceil((await fixture.redis.pttl(key)) / (HOUR_MS / 3))).toBe(1);
  }
});

test.each(['token_bucket', 'sliding_window'] as const)(
  'a %s gains nothing from replicas whose clocks differ',
  async (algorithm) => {
    const window = createMeteredWindow(Unit.SECOND, 1, { algorithm, requests: 5, capacity: 5 });
    await using ahead = await startFixture({ now: () => NOW + 500 }, WITHOUT_TIME);
    await using behind = await openStore({ port: ahead.server.port, now: () => NOW });
    const seen: string[] = [];
    for (let round = 0; round < 5; round += 1) {
      for (const { store } of [ahead, behind])
        seen.push(await sendCharge(store, { key: 'k', window, limit: 5 }));
    }
    expect(seen).toEqual(['0>1', '1>2', '2>3', '3>4', '4>5', ...Array<string>(5).fill('5>6')]);
  },
);

test('a call for a whole cluster node counts', { tags: 'slow' }, async () => {
  await using servers = await startClusterFixture({ primaries: 2, hasReplicas: false });

  for (const node of servers.nodes()) await node.call('ACL', 'SETUSER', 'default', '-time');
  await using fixture = await startStore(servers, { now: () => NOW });
  const store = fixture.cluster;
  await expect.poll(() => store.calls?.mode).toBe('node');
  for (const [hits, reading] of [
    [1, '0>1'],
    [1, '1>2'],
    [0, '2>2'],
  ] as const) {
    const sent = await sendGroups(store, [group({ key: 'a', hits }), group({ key: 'b', hits })]);
    expect(readings(sent)).toEqual([[reading], [reading]]);
  }
});

test('weir usage lists the counters', { tags: 'slow' }, async () => {
  await using redis = await startRedis(WITHOUT_TIME);
  const rules = `  - { key: customer, rate_limit: { name: calls, ${DECADE} } }\n`;
  const replica = await startUsageReplica(rules, { redisPort: redis.port });
  await replica.addCustomers(2);
  expect(await replica.listCsv('calls')).toHaveLength(2);
});

test('customer records can be written and read', async () => {
  await using fixture = await startFixture({}, WITHOUT_TIME);
  const open = () => createStore({ call: (command, args) => fixture.redis.call(command, ...args) });
  const store = open();
  await setRecords(store, { 'customer=acme': 'pro' });
  await store.cleanUp();
  expect(await listRecords(open())).toEqual({ 'customer=acme': 'pro' });
});
