/** Edits the limits while replicas of both releases serve, and then replaces the old one. */
import { expect, test } from 'vitest';
import { connect } from '../../customers/store/connect.ts';
import { buildLimits, startRecorder } from '../../service/edits/recorders.ts';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { freePort } from '../../support/free-ports.ts';
import { describeWithReleased, PREVIOUS_RELEASE } from '../../support/programs.ts';
import { startService } from '../../support/service.ts';

describeWithReleased(PREVIOUS_RELEASE, 'the record of edits', (main) => {
  test('an upgrade takes over the earlier edits, and neither release invents one', async () => {
    const { port } = await startOwnRedis();
    const { redis } = connect(port);
    const readHistory = async () =>
      JSON.stringify(
        await redis.xrange('weir:overrides:standing-edit-history{weir:overrides}', '-', '+'),
      );
    const files = { 'shop.yaml': buildLimits('shop', 100) };
    const env = { ADMIN_PORT: String(await freePort()) };
    await using old = await startService({ main, files, redisPort: port, env });
    old.write('shop.yaml', buildLimits('shop', 50));
    await expect.poll(readHistory).toContain('50/day (was 100/day)');

    const pod = await startRecorder(port, [buildLimits('shop', 50)]);
    expect(pod.recorded).toEqual([]);
    expect(pod.listChanges()).toEqual(['shop went from 100/day to 50/day']);

    old.write('shop.yaml', buildLimits('shop', 20));
    await pod.load([buildLimits('shop', 20)]);
    // The history may have the edit from the other replica before the old one has reloaded.
    const listLoggedEdits = () => old.child.output.match(/msg="limits changed"/g);
    await expect.poll(listLoggedEdits).toHaveLength(2);
    await expect.poll(readHistory).toContain('20/day (was 50/day)');
    const next = await startRecorder(port, [buildLimits('shop', 20)]);
    expect(next.recorded).toEqual([]);
    expect(next.listChanges()).toEqual([
      'shop went from 100/day to 50/day',
      'shop went from 50/day to 20/day',
    ]);
    await old.stop();
    expect(listLoggedEdits()).toHaveLength(2);
  });
});
