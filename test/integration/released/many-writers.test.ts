/** The previous release shares customer records with this version, whose version vectors can list more than 32 writers. */
import { expect, test } from 'vitest';
import { createLimitsDirectory } from '../../config/support.ts';
import { connect } from '../../customers/store/connect.ts';
import { createStore, listRecords, writeAsFleet } from '../../customers/store/fixture.ts';
import { startCustomerReplica } from '../../customers/store/replica-process.ts';
import { startAdminReplica, startOwnRedis } from '../../support/admin-replica.ts';
import { describeWithReleased, PREVIOUS_RELEASE } from '../../support/programs.ts';
import { testStoredData } from './recordings.ts';

const RECOVERY_OR_LOSS = /restored|\blost\b|discarded|out of sync/;

describeWithReleased(PREVIOUS_RELEASE, 'a mixed fleet with over 32 writers', (main) => {
  test('loses no record and reports no recovery', async () => {
    const { port: redisPort } = await startOwnRedis();
    const { caller } = connect(redisPort);
    const fleet = await Promise.all([
      startCustomerReplica({ redisPort, main }),
      startCustomerReplica({ redisPort }),
    ]);
    const expected: Record<string, string> = {};

    for (const [round, replica] of [...fleet, ...fleet].entries()) {
      const prefix = `user=r${round}-`;
      Object.assign(expected, await writeAsFleet(caller, 40, prefix));
      await replica.set(`${prefix}0`, '');
      delete expected[`${prefix}0`];
    }

    for (const { awaitLimits, weir, service } of fleet) {
      await awaitLimits({ 'r0-0': 1, 'r0-1': 5, 'r3-0': 1, 'r3-39': 5 });
      const reports = [...(await weir('history')), ...(await weir('status')), service.child.output];
      expect(reports.join('\n')).not.toMatch(RECOVERY_OR_LOSS);
    }
    expect(await listRecords(createStore(caller))).toEqual(expected);
  });

  test('restores a replaced Redis from the snapshot of the previous release', async () => {
    const { port: redisPort } = await startOwnRedis();
    const { redis, caller } = connect(redisPort);
    const before = await writeAsFleet(caller, 40, 'user=before');
    const options = { redisPort, main, env: { SNAPSHOT_DIR: createLimitsDirectory() } };
    const old = await startCustomerReplica(options);
    await old.awaitLimits({ before39: 5 });
    await old.service.stop();
    await redis.flushall();
    const after = await writeAsFleet(caller, 40, 'user=after');

    await startCustomerReplica(options);

    await expect.poll(() => listRecords(createStore(caller))).toEqual({ ...before, ...after });
  });
});

testStoredData('its records of over 32 writers open from Redis, and from a snapshot', {
  name: 'many-writers',
  async write({ redisPort, directory }, main) {
    await writeAsFleet(connect(redisPort).caller, 40, 'user=before');
    const old = await startCustomerReplica({ redisPort, main, env: { SNAPSHOT_DIR: directory } });
    // A write makes the release store the whole version vector in its own format.
    await old.set('user=old', '7');
    await old.awaitLimits({ before39: 5, old: 7 });
    await old.service.stop();
  },
  async open({ redisPort, directory }) {
    const { redis, caller } = connect(redisPort);
    const before = Array.from({ length: 40 }, (_, index) => [`user=before${index}`, '5']);
    const stored = { ...Object.fromEntries(before), 'user=old': '7' };
    expect(await listRecords(createStore(caller))).toEqual(stored);
    await redis.flushall();
    const after = await writeAsFleet(caller, 40, 'user=after');

    const files = { 'shop.yaml': 'domain: shop\ndescriptors: []\n' };
    await startAdminReplica({ files, redisPort, env: { SNAPSHOT_DIR: directory } });

    await expect.poll(() => listRecords(createStore(caller))).toEqual({ ...stored, ...after });
  },
});
