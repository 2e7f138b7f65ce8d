/** An earlier release writes to Redis and stops. This version then opens that data. */
import { expect, test } from 'vitest';
import { JOURNAL_KEY, type Server, startServers } from '../../customers/usage/faulty-redis.ts';
import { CUSTOMERS, ROUND, startWeir, sumAllowed } from '../../customers/usage/tally.ts';
import { runAdminCli, startOwnRedis } from '../../support/admin-replica.ts';
import { freePort } from '../../support/free-ports.ts';
import {
  describeWithReleased,
  describeWithReleasesSince,
  selectReleases,
} from '../../support/programs.ts';
import { formatRequest, startReplica } from '../../support/replica-pair.ts';
import { startService } from '../../support/service.ts';
import { until } from '../../support/waiting.ts';
import { ensureTimeInWindow } from '../../support/window.ts';

const LIMITS = `domain: shop
descriptors:
  - { key: user, rate_limit: { unit: year, requests_per_unit: 1, block_for: 1h } }
  - { key: customer, rate_limit: { name: kept, unit: year, requests_per_unit: 3, keep_periods: 1 } }
`;

describeWithReleasesSince('0.4.0', 'the data of a stopped release', (main) => {
  test('opens with its lockouts, usage, customer records, overrides and history', async () => {
    await ensureTimeInWindow(86_400, 120);
    const redisPort = (await startOwnRedis()).port;
    const env = { ADMIN_PORT: String(await freePort()) };
    await using old = await startService({ files: { 'shop.yaml': LIMITS }, redisPort, main, env });
    for (const line of [
      'customer set shop customer=big --limit 5',
      'override set shop customer=sale --scale 2 --for 1h',
    ])
      expect((await runAdminCli(env, `${line} --reason earlier`.split(' ')))[0]).toBe(0);
    for (const descriptor of ['user=ann', 'user=ann', 'customer=bob', 'customer=bob']) {
      const request = { method: 'POST', body: formatRequest('shop', descriptor) };
      await (await fetch(`http://127.0.0.1:${old.ports.http}/json`, request)).text();
    }
    const listUsage = ['usage', 'shop', '--limit', 'kept', '--format', 'csv'];
    await until(
      () => runAdminCli(env, listUsage),
      (lines) => lines.join().includes(',2,2,0,3,'),
    );
    await old.stop();

    const replica = await startReplica(LIMITS, { redisPort });
    expect((await replica.weir(...listUsage)).join()).toContain(',2,2,0,3,');
    expect((await replica.weir('lockout', 'list', 'shop')).join()).toContain('user=ann');
    expect((await replica.weir('history', 'shop')).join()).toContain('earlier');
    const allowed = ['bob', 'big', 'sale'].map((id) => replica.allowed(`customer=${id}`, 10));
    expect(await Promise.all(allowed)).toEqual([1, 5, 6]);
  });
});

// This is the last release without a usage journal.
if (selectReleases().includes('0.5.0'))
  describeWithReleased('0.5.0', 'usage', (main) => {
    test('an upgrade adds no note, and inherited usage is verified', async () => {
      await ensureTimeInWindow(86_400, 300);
      const servers = await startServers(true);
      const old = await startWeir(servers, { main });
      await old.send('customer', CUSTOMERS);
      await until(
        () => old.list(),
        (listing) => sumAllowed(listing) === ROUND,
      );
      await old.service.stop();
      const current = await startWeir(servers);
      await servers[0]?.waitFor(`HVALS ${JOURNAL_KEY}`, `,${ROUND},`);
      await current.send('customer', CUSTOMERS);
      const { notes, usages } = await until(
        () => current.list(),
        (listing) => sumAllowed(listing) === 2 * ROUND,
      );
      expect([...notes, ...usages.flatMap((row) => row.notes)]).toEqual([]);
      // The inherited total and the new one expire at different times.
      await until(
        () => (servers[0] as Server).call(`HVALS ${JOURNAL_KEY}`),
        (text) => text.split(`,${ROUND},`).length === 3,
      );
      await servers[1]?.call('FLUSHALL');
      expect((await current.list()).notes).toContain('data_loss');
    });
  });
