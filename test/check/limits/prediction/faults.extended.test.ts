/** `weir diff --max-rejected` never passes an edit that it could not predict. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { createLimitsDirectory } from '../../../config/support.ts';
import { runAdminCli } from '../../../support/admin-replica.ts';
import { pause } from '../../../support/child.ts';
import { freePort } from '../../../support/free-ports.ts';
import { startClusterFixture } from '../../../support/redis/cluster-fixture.ts';
import { startReplica, startReplicaPair } from '../../../support/replica-pair.ts';
import { NO_TERMINAL } from '../../../support/terminal.ts';

const buildLimits = (requests: number): string =>
  `domain: shop\ndescriptors: [{ key: user, value: ann, rate_limit: { unit: day, requests_per_unit: ${requests} } }]`;
const OLD = buildLimits(90_000_000);
/** Lower, but far above the traffic. */
const HARMLESS = buildLimits(80_000_000);

function keepSending(
  { send }: { send(text: string): Promise<unknown> },
  ...requests: string[]
): void {
  const end = new AbortController();
  const traffic = (async () => {
    while (!end.signal.aborted) await Promise.allSettled([...requests.map(send), pause(100)]);
  })();
  onTestFinished(() => {
    end.abort();
    return traffic;
  });
}

/** Returns the exit code and the output. `fault` starts once the command has printed the changes. */
async function diff(url: string, limits: string, fault?: () => unknown): Promise<string> {
  const next = createLimitsDirectory({ 'limits.yaml': limits });
  const args = [
    'diff',
    next,
    '--server',
    new URL(url).host,
    '--for',
    '2s',
    '--max-rejected',
    '10%',
  ];
  const lines: string[] = [];
  const result = runAdminCli({}, args, NO_TERMINAL, lines);
  await expect.poll(() => lines).not.toEqual([]);
  await fault?.();
  return (await result).join('\n');
}

test('the server stops during the observation', async () => {
  const replica = await startReplica(OLD);
  expect(await diff(replica.url, HARMLESS, replica.stop)).toMatch(/^2\n.*no response from/s);
});

test('the server gets higher limits during the observation, so a raise becomes a cut', async () => {
  const replica = await startReplica(buildLimits(1));
  const reload = () => writeFileSync(join(replica.directory, 'limits.yaml'), OLD);
  expect(await diff(replica.url, buildLimits(2), reload)).toMatch(
    /^2\n.*limits changed during the observation/s,
  );
});

test("Redis stops, so another replica's requests are not seen", async () => {
  const { a, b, redis } = await startReplicaPair(OLD);
  for (const replica of [a, b]) keepSending(replica, 'user=ann');
  expect(await diff(a.url, HARMLESS, () => redis.kill())).toMatch(/^2\n.*incomplete/s);
});

test('a quota group without Redis hides the other replicas', async () => {
  const [own, b, c] = [await freePort(), await freePort(), await freePort()];
  const env = {
    QUOTA_NODE_ID: 'a',
    QUOTA_LISTEN: `127.0.0.1:${own}`,
    QUOTA_PEERS: `a=127.0.0.1:${own},b=127.0.0.1:${b},c=127.0.0.1:${c}`,
    QUOTA_DATA_DIR: createLimitsDirectory({}),
  };
  const replica = await startReplica(OLD, { env });
  keepSending(replica, 'user=ann');
  expect(await diff(replica.url, HARMLESS)).toMatch(/^2\n.*other replicas in the quota group/s);
});

test("in a Redis Cluster, a cut affects another replica's requests, except those that supply a limit", async () => {
  const fixture = await startClusterFixture();
  onTestFinished(() => fixture[Symbol.asyncDispose]());
  await fixture.tolerateDelays();
  const addresses = (await fixture.primaries()).map(({ address }) => address).join();
  const env = { REDIS_TYPE: 'cluster', REDIS_URL: addresses, REDIS_TIMEOUT: '5s' };
  const [idle, busy] = [await startReplica(OLD, { env }), await startReplica(OLD, { env })];
  await busy.send('user=ann@10');
  keepSending(busy, 'user=ann~1000/SECOND', 'user=ann');
  // A stall can leave a sample incomplete.
  await expect
    .poll(() => diff(idle.url, buildLimits(10)))
    .toMatch(/^1\n.*would newly reject [45]\d% of its requests/s);
});
