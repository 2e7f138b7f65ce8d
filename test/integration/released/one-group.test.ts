/**
 * Upgrades and rolls back a quota group one replica at a time, keeping the data directories. The release leads this
 * version and follows it. With FAULTS=long, the group also has a lessee.
 */

import { join } from 'node:path';
import { expect, test } from 'vitest';
import { isLong } from '../../faults/profile.ts';
import { Fleet, type Replica, redisEnv, waitForMetric } from '../../faults/quota/fleet.ts';
import { expectSound } from '../../faults/quota/group-guarantees.ts';
import { LibraryCaller } from '../../faults/quota/library-caller.ts';
import { until } from '../../support/child.ts';
import { RlsClient } from '../../support/clients/rls-client.ts';
import { describeWithReleased, PREVIOUS_RELEASE } from '../../support/programs.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { type Storage, testStoredData } from './recordings.ts';

const READY_MS_MAX = 60_000;
/** The test starts its replicas in sequence, which is slow on a busy machine. */
const TEST_MS_MAX = 600_000;
const SPENT_MS_MAX = 120_000;
/** Shares move about once per second, so faster polling is unnecessary. */
const SPEND_MS = 200;
/** A yearly limit, so that the window is unlikely to end during the test. */
const COUNT_MAX = 1_000;
/** What a busy replica reports too late counts as spent. */
const USED_MIN = 0.9 * COUNT_MAX;
/** The hits that each replica must allow after every replacement. */
const HITS = 3;
const KEPT_MAX = 1_000_000;
const KEPT_PER_SECOND = isLong ? 50 : 20;

/** The first two limits fail closed, so only a share can allow their hits. */
const FILES = {
  'shop.yaml': `domain: shop
on_store_failure: closed
descriptors:
  - { key: count, rate_limit: { unit: year, requests_per_unit: ${COUNT_MAX}, quota: leased } }
  - { key: rate, rate_limit: { unit: second, requests_per_unit: 1000, quota: leased } }
  - { key: kept, rate_limit: { unit: year, requests_per_unit: ${KEPT_MAX} } }
`,
};

const buildRequest = (key: string) => ({
  domain: 'shop',
  descriptors: [{ entries: [{ key, value: 'ann' }] }],
});

async function isAdmitted(client: RlsClient, key: string): Promise<boolean> {
  const outcome = await client.shouldRateLimit(buildRequest(key));
  return 'response' in outcome && outcome.response['overallCode'] === 'OK';
}

/** Returns the number of allowed hits of the count limit. */
async function checkAllReplicas(fleet: Fleet): Promise<number> {
  for (const { port } of fleet.targets) {
    using client = new RlsClient(port);
    for (const key of ['rate', ...Array<string>(HITS).fill('count')]) {
      await until(
        () => isAdmitted(client, key),
        (isAllowed) => isAllowed,
      );
    }
  }
  return HITS * fleet.replicas.length;
}

/** The entry point of a release, or undefined for this version. */
type Main = string | undefined;

/** Returns the number of allowed hits of the count limit. */
async function replace(fleet: Fleet, replica: Replica, main: Main): Promise<number> {
  await replica.stop();
  replica.main = main;
  await replica.start();
  await waitForMetric(replica, 'weir_quota_leased', (leased) => leased === 1, READY_MS_MAX);
  return await checkAllReplicas(fleet);
}

/**
 * Moves every replica to `main`, the leader last. The other version thus leads `main`, which then takes over. Returns
 * the number of allowed hits of the count limit.
 */
async function moveGroup(fleet: Fleet, main: Main): Promise<number> {
  let admitted = 0;
  for (;;) {
    const leader = await fleet.leader();
    const remaining = fleet.replicas.filter((replica) => replica.main !== main);
    const next = remaining.find((replica) => replica !== leader) ?? remaining[0];
    if (next === undefined) return admitted;
    admitted += await replace(fleet, next, main);
  }
}

/** Spending the remainder shows that no version forgot earlier hits. */
async function expectRemainder(fleet: Fleet, allowed: number): Promise<void> {
  using resources = new DisposableStack();
  const clients = fleet.targets.map(({ port }) => resources.use(new RlsClient(port)));
  let admitted = allowed;
  let consecutiveRejections = 0;
  const rotation = Array.from({ length: 10 }, () => clients).flat();
  const spend = async (): Promise<number> => {
    for (const client of rotation) {
      const isAllowed = await isAdmitted(client, 'count');
      if (isAllowed) admitted += 1;
      consecutiveRejections = isAllowed ? 0 : consecutiveRejections + 1;
    }
    return admitted;
  };
  const isExhausted = (): boolean => consecutiveRejections >= rotation.length;
  await until(spend, (hits) => hits >= USED_MIN && isExhausted(), SPENT_MS_MAX, SPEND_MS);
  expect(admitted).toBeLessThanOrEqual(COUNT_MAX);
  await expectSound(fleet);
}

describeWithReleased(PREVIOUS_RELEASE, 'one group with replicas of two versions', (main) => {
  test(
    'shares its limits during rolling upgrades and rollbacks',
    async () => {
      await using redis = await startRedis();
      const env = () => redisEnv('127.0.0.1', redis.port);
      await using fleet = await Fleet.start({
        voters: 3,
        lessees: isLong ? 1 : 0,
        files: FILES,
        env,
        main,
      });
      using kept = new LibraryCaller(fleet.targets, [buildRequest('kept')], KEPT_PER_SECOND);
      await kept.start(READY_MS_MAX);

      let admitted = await checkAllReplicas(fleet);
      admitted += await moveGroup(fleet, undefined);
      admitted += await moveGroup(fleet, main);
      const { OK: calls = 0, ...failed } = await kept.stop();
      expect(failed).toEqual({});
      using client = new RlsClient(fleet.targets[0]?.port as number);
      expect(await client.shouldRateLimit(buildRequest('kept'))).toMatchObject({
        response: { statuses: [{ limitRemaining: KEPT_MAX - calls - 1 }] },
      });

      await expectRemainder(fleet, admitted);
    },
    TEST_MS_MAX,
  );
});

const VOTERS = 3;

function startStoredGroup({ directory, clockEnv }: Storage, main?: string): Promise<Fleet> {
  return Fleet.start({
    voters: VOTERS,
    lessees: 0,
    files: FILES,
    env: () => clockEnv,
    getDataDirectory: (id) => join(directory, id),
    ...(main !== undefined && { main }),
  });
}

testStoredData('its voters open with the hits that they allowed, and share one group ID', {
  name: 'voters',
  async write(storage, main) {
    await using fleet = await startStoredGroup(storage, main);
    await checkAllReplicas(fleet);
    for (const replica of fleet.replicas) await replica.stop();
  },
  async open(storage) {
    await using fleet = await startStoredGroup(storage);
    await expectRemainder(fleet, HITS * VOTERS + (await checkAllReplicas(fleet)));
    // The directories of 0.6.0 and earlier have no ID until this version opens them.
    const readIds = () => new Set(fleet.voters.map((voter) => voter.readGroupId()));
    await until(readIds, (ids) => ids.size === 1 && !ids.has(null), READY_MS_MAX);
    for (const { log } of fleet.voters) expect(log).not.toContain('wrong data directory');
  },
});
