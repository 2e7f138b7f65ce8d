/** Repeats cut-off-monitor.test.ts with real replicas, which wait for real heartbeats. */
import { expect, test } from 'vitest';
import { runAdminCli, startOwnRedis } from '../../support/admin-replica.ts';
import { describeWithReleased } from '../../support/programs.ts';
import { formatRequest } from '../../support/replica-pair.ts';
import { disposeAfterTest } from '../../support/runner/closing.ts';
import { startForwarder } from '../../support/servers/forwarder.ts';
import type { BaseService, Service } from '../../support/service.ts';
import { pause } from '../../support/waiting.ts';
import { startFleet } from './cut-off-fleet.ts';

/** A replica fails gRPC health about 6 s after its fault. */
const WATCH_MS = 10_000;

async function expectAllServing(listHealth: () => Promise<unknown[]>): Promise<void> {
  for (const end = Date.now() + WATCH_MS; Date.now() < end; await pause(200))
    expect(new Set(await listHealth())).toEqual(new Set(['SERVING']));
}

async function send({ ports }: BaseService, text: string) {
  const request = { method: 'POST', body: formatRequest('shop', text) };
  const response = await fetch(`http://127.0.0.1:${ports.http}/json`, request);
  const { dynamicMetadata } = JSON.parse((await response.text()).split('\n')[0] ?? '');
  return { status: response.status, slot: dynamicMetadata?.weir_place as string };
}

test('clients get their limits from the healthy replicas, and no slot stays taken', async () => {
  const { replicas, listHealth } = await startFleet([{}, {}, {}]);
  const [lone, healthy] = [replicas[0]!, replicas[1]!.service];
  const slots: string[] = [];
  for (let index = 0; index < 5; index += 1) slots.push((await send(healthy, 'pool=a')).slot);
  lone.cut();
  await lone.service.waitForMetric('weir_store_healthy{store="redis"}', 0);
  for (const slot of slots) await send(lone.service, `pool=a,weir_place=${slot}@-1`);
  expect((await send(healthy, 'pool=a')).status).toBe(429);

  await expect.poll(listHealth).toEqual(['NOT_SERVING', 'SERVING', 'SERVING']);
  const status = await runAdminCli({ ADMIN_PORT: lone.adminPort }, ['status']);
  expect(status.join('\n')).toContain('Redis works, but not for');
  const countAllowed = async (text: string, times: number): Promise<number> => {
    let allowed = 0;
    for (let index = 0; index < times; index += 1)
      if ((await send(replicas[1 + (index % 2)]!.service, text)).status === 200) allowed += 1;
    return allowed;
  };
  expect([await countAllowed('user=eve', 300), await countAllowed('pool=a', 10)]).toEqual([100, 5]);

  lone.repair();
  await expect.poll(listHealth).toEqual(['SERVING', 'SERVING', 'SERVING']);
  await pause(2000);
  expect(await countAllowed('pool=a', 5)).toBe(0);
});

test('all replicas stay healthy in a whole outage, and as it ends', async () => {
  const { redis, listHealth } = await startFleet([{}, {}, {}]);
  await redis.kill();
  await expectAllServing(listHealth);
  await startOwnRedis(redis.port);
  await expectAllServing(listHealth);
});

test('a replica stays healthy if its only sibling lacks another Redis server', async () => {
  const perSecond = await startOwnRedis();
  const path = disposeAfterTest(await startForwarder(perSecond.port));
  const useServer = (port: number) => ({
    env: {
      REDIS_PERSECOND: 'true',
      REDIS_PERSECOND_SOCKET_TYPE: 'tcp',
      REDIS_PERSECOND_URL: `127.0.0.1:${port}`,
    },
  });
  const { replicas, listHealth } = await startFleet([perSecond.port, path.port].map(useServer));
  path.holdsResponses = true;
  path.reconnectTo(perSecond.port);
  replicas[0]!.cut();
  await expectAllServing(listHealth);
  path.releaseResponses();
  await expect.poll(listHealth).toEqual(['NOT_SERVING', 'SERVING']);
});

test('a replica with workers fails gRPC health, until its only witness drains', async () => {
  const env = { WORKERS: '2' };
  const { replicas } = await startFleet([{ env }, { env: { ...env, DRAIN_DELAY: '15s' } }]);
  const [lone, witness] = [replicas[0]!, replicas[1]!];
  lone.cut();
  await expect.poll(lone.health).toBe('NOT_SERVING');
  expect([await lone.service.get('http', '/ready'), await witness.health()]).toEqual([
    'OK',
    'SERVING',
  ]);
  (witness.service as Service).child.signal('SIGTERM');
  await expect.poll(lone.health).toBe('SERVING');
  expect(await witness.service.get('http', '/ready')).toBe('draining\n');
});

describeWithReleased('0.17.0', 'beside the previous release', (main) => {
  test("a replica's questions do not disturb the exchange of hits", async () => {
    const { redis, replicas, listHealth } = await startFleet([{}, { main }]);
    await redis.kill();
    await expectAllServing(listHealth);
    for (const [from, to] of [replicas, replicas.toReversed()]) {
      const user = from!.adminPort;
      expect(await from!.service.check('shop', { user }, 100)).toBe(200);
      await pause(1000);
      expect(await to!.service.check('shop', { user })).toBe(429);
    }
  });
});
