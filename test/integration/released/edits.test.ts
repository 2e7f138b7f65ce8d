/** Edits the limits of an earlier release, and then replaces that release with this version. */
import { expect, test } from 'vitest';
import { listAllChanges } from '../../../src/core/limits-edit.ts';
import { connect } from '../../customers/store/connect.ts';
import { buildLimits, startRecorder } from '../../service/edits/recorders.ts';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { freePort } from '../../support/free-ports.ts';
import { describeWithReleased, PREVIOUS_RELEASE } from '../../support/programs.ts';
import { type Service, startService } from '../../support/service.ts';
import { testStoredData } from './recordings.ts';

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

testStoredData('its edits are taken over, and the next edit is compared with its limits', {
  name: 'edits',
  async write({ redisPort }, main) {
    await using old = await startRelease(main, redisPort);
    old.write('shop.yaml', buildLimits('shop', 50));
    await expect.poll(createHistoryReader(redisPort)).toContain('50/day (was 100/day)');
    await old.stop();
  },
  async open({ redisPort }) {
    const pod = await startRecorder(redisPort, [buildLimits('shop', 20)]);
    expect(pod.listChanges()).toEqual([
      'shop went from 100/day to 50/day',
      'shop went from 50/day to 20/day',
    ]);
  },
});

const buildLists = (plans: string, banned: string, office: string): string => `domain: shop
descriptors:
  - { key: user, rate_limit: { unit: day, requests_per_unit: 5, plans: { ${plans} } } }
  - { key: ip, cidr: [${banned}], rate_limit: { unit: day, requests_per_unit: 0 } }
  - { key: office, ${office} }
`;
const EDITED = ['basic: 10', '192.0.2.0/24, 198.51.100.0/24'] as const;

testStoredData('its edits of plans and blocklists, and its exemptions, are taken over', {
  name: 'list-edits',
  async write({ redisPort }, main) {
    const files = { 'shop.yaml': buildLists('basic: 10, pro: 50', '192.0.2.0/24', 'exempt: true') };
    await using old = await startService({
      main,
      files,
      redisPort,
      env: { ADMIN_PORT: String(await freePort()) },
    });
    old.write('shop.yaml', buildLists(...EDITED, 'exempt: true'));
    await expect.poll(createHistoryReader(redisPort)).toContain('198.51.100.0/24');
    await old.stop();
  },
  async open({ redisPort }, release) {
    const next = buildLists(...EDITED, 'rate_limit: { unlimited: true }');
    const { recorder, recorded } = await startRecorder(redisPort, [next]);
    const changes = recorder.list().slice(0, 1).flatMap(listAllChanges);
    const removedPlans = ['0.15.0', '0.16.2'].includes(release)
      ? {}
      : { removedPlans: { pro: 50 } };
    expect(changes).toHaveLength(2);
    expect(changes.find(({ rule }) => rule === 'user')).toMatchObject({
      planFactor: 10,
      ...removedPlans,
    });
    expect(changes.find(({ rule }) => rule !== 'user')?.change).toBe('went from no limit to 0/day');
    expect(JSON.stringify(recorded)).toContain('office: no limit (was exempt');
  },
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
