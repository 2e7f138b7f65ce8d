/** Bills after a replica has stopped during an outage, with real processes and a real Redis. */
import { expect, test } from 'vitest';
import { JOURNAL_KEY, startServers } from '../../customers/usage/faulty-redis.ts';
import { CUSTOMERS, ROUND, startWeir, sumAllowed, type Weir } from '../../customers/usage/tally.ts';
import { describeWithReleased } from '../../support/programs.ts';
import type { ServiceOptions } from '../../support/service.ts';
import { until } from '../../support/waiting.ts';
import { ensureTimeInWindow } from '../../support/window.ts';

const HANDED_OVER = 'handed pending hits and usage to another replica';
const LOST = 'stopped before all locally counted hits were written to Redis';

/** Starts the siblings, and then the replica that will stop. That one bills a round with Redis, and one without. */
async function startOutage(
  siblingOptions: readonly ServiceOptions[],
  env: Record<string, string> = {},
) {
  await ensureTimeInWindow(86_400, 300);
  const servers = await startServers(false);
  const redis = servers[0]!;
  const siblings: Weir[] = [];
  for (const options of siblingOptions) siblings.push(await startWeir(servers, options));
  const stopping = await startWeir(servers, { env: { DRAIN_TIMEOUT: '8s', ...env } });
  await stopping.send('customer', CUSTOMERS);
  await redis.waitFor(`HVALS ${JOURNAL_KEY}`, `,${ROUND},`);
  for (const { service } of [stopping, ...siblings])
    await service.waitForMetric('weir_local_share_replicas', siblings.length + 1);
  await redis.call('SAVE');
  await redis.kill();
  // A call that is in flight when the connection drops has an unknown outcome, and cannot be handed over.
  await until(
    async () => stopping.service.metricSum('weir_store_healthy'),
    (healthy) => healthy === 0,
  );
  expect(await stopping.send('customer', CUSTOMERS)).toBe(ROUND);
  return { redis, siblings, stopping };
}

test.each(['1', '2'])(
  'a sibling bills the hits of a stopped replica without a note, with WORKERS=%s',
  async (WORKERS) => {
    const { redis, siblings, stopping } = await startOutage([{ env: { WORKERS } }], { WORKERS });
    await stopping.service.stop();
    expect(stopping.service.child.output).toContain(HANDED_OVER);
    expect(stopping.service.child.output).not.toContain(LOST);
    await redis.restart();
    await redis.waitFor(`HVALS ${JOURNAL_KEY}`, `,${2 * ROUND},`);
    const listing = await until(
      siblings[0]!.list,
      ({ notes }) => !notes.includes('unflushed_hits'),
    );
    expect([sumAllowed(listing), listing.notes]).toEqual([2 * ROUND, ['partial_period']]);
  },
);

test('a frozen sibling does not keep a healthy one from billing the hits', async () => {
  const { redis, siblings, stopping } = await startOutage([{}, {}]);
  siblings[0]!.service.child.signal('SIGSTOP');
  await stopping.service.stop();
  siblings[0]!.service.child.signal('SIGCONT');
  await redis.restart();
  await redis.waitFor(`HVALS ${JOURNAL_KEY}`, `,${2 * ROUND},`);
  expect(sumAllowed(await siblings[1]!.list())).toBe(2 * ROUND);
});

test('without a sibling, a replica still waits for Redis in the last quarter of DRAIN_TIMEOUT', async () => {
  const { redis, stopping } = await startOutage([], { DRAIN_TIMEOUT: '20s' });
  const stopped = stopping.service.stop();
  await new Promise((resolve) => setTimeout(resolve, 15_200));
  await redis.restart();
  await stopped;
  expect(stopping.service.child.output).not.toContain(LOST);
  expect(await redis.call(`HVALS ${JOURNAL_KEY}`)).toContain(`,${2 * ROUND},`);
});

describeWithReleased('0.17.0', 'beside the previous release', (main) => {
  test('nothing is handed over, and the loss keeps its note', async () => {
    const { redis, siblings, stopping } = await startOutage([{ main }], { DRAIN_TIMEOUT: '4s' });
    await stopping.service.stop();
    expect(stopping.service.child.output).toContain(LOST);
    expect(stopping.service.child.output).not.toContain(HANDED_OVER);
    await redis.restart();
    const listing = await siblings[0]!.list();
    expect([sumAllowed(listing), listing.notes]).toEqual([
      ROUND,
      expect.arrayContaining(['unflushed_hits']),
    ]);
  });
});
