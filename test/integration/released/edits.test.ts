/** Edits the limits of an earlier release, and then replaces that release with this version. */
import { expect, test } from 'vitest';
import { connect } from '../../customers/store/connect.ts';
import { buildLimits, startRecorder } from '../../service/edits/recorders.ts';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { freePort } from '../../support/free-ports.ts';
import {
  describeWithReleased,
  describeWithReleasesSince,
  PREVIOUS_RELEASE,
} from '../../support/programs.ts';
import { type Service, startService } from '../../support/service.ts';

function createHistoryReader(port: number): () => Promise<string> {
  const { redis } = connect(port);
  const key = 'weir:overrides:standing-edit-history{weir:overrides}';
  return async () => JSON.stringify(await redis.xrange(key, '-', '+'));
}

/** The limit is 100/day. */
async function startRelease(main: string, redisPort: number): Promise<Service> {
  const files = { 'shop.yaml': buildLimits('shop', 100) };
  return startService({ main, files, redisPort, env: { ADMIN_PORT: String(await freePort()) } });
}

describeWithReleasesSince('0.8.0', 'the edits of a stopped release', (main) => {
  test('are taken over, and the next edit is compared with its limits', async () => {
    const { port } = await startOwnRedis();
    await using old = await startRelease(main, port);
    old.write('shop.yaml', buildLimits('shop', 50));
    await expect.poll(createHistoryReader(port)).toContain('50/day (was 100/day)');
    await old.stop();

    const pod = await startRecorder(port, [buildLimits('shop', 20)]);
    expect(pod.listChanges()).toEqual([
      'shop went from 100/day to 50/day',
      'shop went from 50/day to 20/day',
    ]);
  });
});

describeWithReleased(PREVIOUS_RELEASE, 'the record of edits', (main) => {
  test('an upgrade takes over the earlier edits, and neither release invents one', async () => {
    const { port } = await startOwnRedis();
    const readHistory = createHistoryReader(port);
    await using old = await startRelease(main, port);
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
