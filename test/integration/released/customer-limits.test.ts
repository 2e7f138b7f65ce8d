/** Replicas of the previous release and of this version share customer limits and overrides, in both directions. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../customers/store/connect.ts';
import {
  createStore,
  createTable,
  importRecords,
  KEYS,
  listRecords,
  setRecords,
} from '../../customers/store/fixture.ts';
import { startCustomerReplica } from '../../customers/store/replica-process.ts';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { describeWithReleased, PREVIOUS_RELEASE } from '../../support/programs.ts';
import { until } from '../../support/waiting.ts';

const BLOCKED = '{"plan":"pro","blocked":true}';

describeWithReleased(PREVIOUS_RELEASE, 'a rolling upgrade', (main) => {
  test('each version follows the writes and restores of the other', async () => {
    const { port } = await startOwnRedis();
    const { redis, caller } = connect(port);
    const old = await startCustomerReplica({ redisPort: port, main });
    await old.set('user=before', '5');
    await old.set('user=cleared', '5');
    const env = { SNAPSHOT_DIR: mkdtempSync(join(tmpdir(), 'weir-snapshot-')) };
    onTestFinished(() => rmSync(env.SNAPSHOT_DIR, { recursive: true, force: true }));
    const current = await startCustomerReplica({ redisPort: port, env });
    const awaitBoth = (limits: Record<string, number>) =>
      Promise.all([old.awaitLimits(limits), current.awaitLimits(limits)]);
    await current.set('user=new', '6');
    await old.set('user=old', '7');
    await importRecords(createStore(caller), createTable(1100, '8'));
    await setRecords(createStore(caller), { 'user=blocked': BLOCKED });
    const limits = { before: 5, new: 6, old: 7, u1099: 8, blocked: 0 };
    await awaitBoth(limits);

    await current.change('override', 'set', 'shop', 'user=new', '--scale', '2', '--for', '1h');
    await old.change('override', 'set', 'shop', 'user=old', '--scale', '2', '--for', '1h');
    await awaitBoth({ new: 12, old: 14 });
    await old.change('override', 'clear', 'shop', 'user=new');
    await current.change('override', 'clear', 'shop', 'user=old');
    await awaitBoth(limits);

    // The old replica misses a change, and then restores its copy.
    old.service.child.signal('SIGSTOP');
    await current.set('user=cleared', '');
    current.service.child.signal('SIGSTOP');
    await redis.flushall();
    old.service.child.signal('SIGCONT');
    await until(() => redis.exists(KEYS.records), Boolean);
    await old.set('user=meanwhile', '9');
    current.service.child.signal('SIGCONT');
    await awaitBoth({ ...limits, cleared: 1, meanwhile: 9 });
    expect(await listRecords(createStore(caller))).toMatchObject({ 'user=blocked': BLOCKED });

    old.service.child.signal('SIGSTOP');
    await redis.flushall();
    await current.set('user=after', '4');
    old.service.child.signal('SIGCONT');
    await awaitBoth({ ...limits, after: 4 });
    expect((await old.weir('history')).join()).toContain('redis-restored');

    // After a rollback, the old version opens the snapshot of this one.
    await Promise.all([old, current].map(({ service }) => service.stop()));
    await redis.flushall();
    const rolledBack = await startCustomerReplica({ redisPort: port, main, env });
    await rolledBack.awaitLimits({ ...limits, after: 4 });
  });
});
