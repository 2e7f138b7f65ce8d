/** What operators see of a voter that cannot vote, and the reset that its error recommends. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { createDataDirectory } from '../quota/peers/support/data-directory.ts';
import { runAdminCli, startOwnRedis } from '../support/admin-replica.ts';
import { until } from '../support/child.ts';
import { freePort } from '../support/free-ports.ts';
import { startInProcessService } from '../support/in-process-service.ts';
import { formatRequest } from '../support/replica-pair.ts';
import type { BaseService } from '../support/service.ts';

const LIMITS = `domain: shop
descriptors:
  - { key: route, value: api, on_store_failure: closed, rate_limit: { unit: second, requests_per_unit: 100, quota: leased } }
`;
const IDS = ['a', 'b', 'c', 'd', 'e'];
const RESET_LINK = 'docs/guides/global-quotas.md#reset-the-group';

async function createFleet() {
  const redis = await startOwnRedis();
  const root = createDataDirectory('weir-voters-');
  const peers = await Promise.all(IDS.map(async (id) => `${id}=127.0.0.1:${await freePort()}`));
  const ADMIN_PORT = String(await freePort());
  const running = new Map<string, BaseService>();
  const stop = async (id: string): Promise<void> => {
    await running.get(id)?.[Symbol.asyncDispose]();
    running.delete(id);
  };
  onTestFinished(async () => {
    await Promise.all([...running.keys()].map(stop));
    rmSync(root, { recursive: true, force: true });
  });
  /** The replica `admin` is not a voter. */
  const start = async (id: string, voters: number): Promise<void> => {
    const env = {
      QUOTA_NODE_ID: id,
      QUOTA_PEERS: peers.slice(0, voters).join(),
      ...(id === 'admin' ? { ADMIN_PORT } : { QUOTA_DATA_DIR: join(root, id) }),
    };
    const files = { 'shop.yaml': LIMITS };
    running.set(id, await startInProcessService({ files, redisPort: redis.port, env }));
  };
  const fetchStatus = async (id: string, path: string, init?: RequestInit): Promise<string> => {
    const response = await fetch(`http://127.0.0.1:${running.get(id)?.ports.http}/${path}`, init);
    return `${response.status} ${await response.text()}`;
  };
  const body = formatRequest('shop', 'route=api');
  return {
    start,
    stop,
    wipe: (id: string) => rmSync(join(root, id), { recursive: true, force: true }),
    ready: (id: string) => fetchStatus(id, 'ready'),
    waitForLease: (id: string) =>
      expect.poll(() => fetchStatus(id, 'json', { method: 'POST', body })).toMatch(/^200/),
    /** Resolves with the exit code and the output of `weir status`. */
    waitForStatus: (pattern: RegExp) =>
      until(
        async () => (await runAdminCli({ ADMIN_PORT }, ['status'])).join('\n'),
        (text) => pattern.test(text),
      ),
  };
}

test('a voter without its disk or with another list is reported until it rejoins or the group is reset', async () => {
  const fleet = await createFleet();
  await fleet.start('admin', 3);
  await Promise.all(IDS.slice(0, 3).map((id) => fleet.start(id, 3)));
  // Requests before the first lease fail closed, which the status would report for a minute.
  await fleet.waitForStatus(/^0\n4 replicas/);
  await fleet.waitForLease('c');
  expect(await fleet.ready('c')).toMatch(/^200/);

  // Two more voters start with a list of five, and the third is restarted with that list.
  await Promise.all([fleet.start('d', 5), fleet.start('e', 5), fleet.stop('c')]);
  await expect(fleet.start('c', 5)).rejects.toThrow(RESET_LINK);
  await fleet.waitForStatus(
    /^1\n(?=.*! only 2 of 3 quota voters work: check c\.).*! only 0 of 5 .*disagree on QUOTA_PEERS/s,
  );
  expect(await fleet.ready('d')).toMatch(/^500 the quota voter has not joined/);

  await fleet.stop('b');
  fleet.wipe('c');
  await fleet.start('c', 3);
  await expect.poll(() => fleet.ready('c')).toMatch(/^500 .*is empty.*Start or reconnect 'b'/);
  await fleet.waitForStatus(/! c is not ready: .*Start or reconnect 'b'/);
  await fleet.start('b', 3);
  await expect.poll(() => fleet.ready('c')).toBe('200 OK');
  await fleet.waitForStatus(/^c +(follower|leader)/m);

  const majority = ['b', 'c'];
  await Promise.all(majority.map(fleet.stop));
  for (const id of majority) fleet.wipe(id);
  await Promise.all(majority.map((id) => fleet.start(id, 3)));
  await expect.poll(() => fleet.ready('c')).toMatch(/^500 .*data directory is empty.*#reset-the/);
  const status = await fleet.waitForStatus(
    /^1\n(?=.*! c is not ready: .*a majority has lost).*! only 1 of 3 quota voters work: check b, c\./s,
  );
  expect(status).not.toMatch(/^[bcde] +follower/m);
  expect([await fleet.ready('a'), await fleet.ready('admin')]).toEqual(['200 OK', '200 OK']);

  // The steps of the guide, with an unchanged QUOTA_CLUSTER_ID.
  await Promise.all([...IDS, 'admin'].map(fleet.stop));
  for (const id of IDS) fleet.wipe(id);
  await Promise.all(['admin', ...IDS].map((id) => fleet.start(id, 5)));
  await fleet.waitForStatus(/^0\n6 replicas/);
  await fleet.waitForLease('admin');
});
