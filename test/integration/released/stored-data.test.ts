/** An earlier release writes to Redis and stops. This version then opens that data. */
import { expect } from 'vitest';
import { HistoryStore } from '../../../src/admin/judge/history-store.ts';
import { TrafficHistory } from '../../../src/admin/judge/traffic-history.ts';
import { sumMinutes } from '../../../src/core/counting/limit-history.ts';
import { openSharedRedis } from '../../../src/service/stores/shared-redis.ts';
import type { RedisSettings } from '../../../src/settings/settings.ts';
import { callMethod } from '../../admin/api/call-method.ts';
import { JOURNAL_KEY } from '../../customers/usage/faulty-redis.ts';
import { CUSTOMERS, ROUND, startWeir, sumAllowed } from '../../customers/usage/tally.ts';
import { runAdminCli, startAdminReplica } from '../../support/admin-replica.ts';
import { RlsClient } from '../../support/clients/rls-client.ts';
import { freePort } from '../../support/free-ports.ts';
import { formatRequest, startReplica } from '../../support/replica-pair.ts';
import { startService } from '../../support/service.ts';
import { parseTestSettings } from '../../support/settings.ts';
import { until } from '../../support/waiting.ts';
import { type Storage, testStoredData } from './recordings.ts';

const LIMITS = `domain: shop
descriptors:
  - { key: user, rate_limit: { unit: year, requests_per_unit: 1, block_for: 1h } }
  - { key: customer, rate_limit: { name: kept, unit: year, requests_per_unit: 3, keep_periods: 1 } }
`;
const LIST_USAGE = ['usage', 'shop', '--limit', 'kept', '--format', 'csv'];

async function runAll(env: Record<string, string>, lines: readonly string[]): Promise<void> {
  for (const line of lines)
    expect((await runAdminCli(env, `${line} --reason earlier`.split(' ')))[0], line).toBe(0);
}

testStoredData('its lockouts, usage, customer records, overrides and history open', {
  name: 'customers',
  async write({ redisPort }, main) {
    const env = { ADMIN_PORT: String(await freePort()) };
    await using old = await startService({ files: { 'shop.yaml': LIMITS }, redisPort, main, env });
    await runAll(env, [
      'customer set shop customer=big --limit 5',
      'override set shop customer=sale --scale 2 --for 1h',
    ]);
    for (const descriptor of ['user=ann', 'user=ann', 'customer=bob', 'customer=bob']) {
      const request = { method: 'POST', body: formatRequest('shop', descriptor) };
      await (await fetch(`http://127.0.0.1:${old.ports.http}/json`, request)).text();
    }
    await until(
      () => runAdminCli(env, LIST_USAGE),
      (lines) => lines.join().includes(',2,2,0,3,'),
    );
    await old.stop();
  },
  async open({ redisPort }) {
    const replica = await startReplica(LIMITS, { redisPort });
    expect((await replica.weir(...LIST_USAGE)).join()).toContain(',2,2,0,3,');
    expect((await replica.weir('lockout', 'list', 'shop')).join()).toContain('user=ann');
    expect((await replica.weir('history', 'shop')).join()).toContain('earlier');
    const allowed = ['bob', 'big', 'sale'].map((id) => replica.allowed(`customer=${id}`, 10));
    expect(await Promise.all(allowed)).toEqual([1, 5, 6]);
  },
});

const DOMAINS = ['a', 'b'];
const FILES = Object.fromEntries(
  DOMAINS.map((domain) => [
    `${domain}.yaml`,
    `domain: ${domain}\ndescriptors: [{ key: user, rate_limit: { unit: year, requests_per_unit: 3, plans: { pro: 9 } } }]`,
  ]),
);
const STREAM = { EVENTS_STREAM: 'weir:events' };

/** Returns the quota that is left after a call that always has the same idempotency key. */
async function sendRetried(grpcPort: number): Promise<number | undefined> {
  using client = new RlsClient(grpcPort);
  const request = JSON.parse(formatRequest('b', 'user=retry'));
  return (await client.decide(request, 'first')).statuses[0]?.limitRemaining;
}

async function sendWebhook(adminPort: string, plan: string, ageMs: number): Promise<object> {
  const eventTime = new Date(Date.now() - ageMs).toISOString();
  const change = { domain: 'a', descriptor: 'user=hook', change: { plan }, eventTime };
  const request = { ...change, by: 'billing', reason: 'webhook' };
  return (await callMethod(`http://127.0.0.1:${adminPort}`, 'UpdateCustomer', request)).body;
}

/** Sums the history of the limit `user` in the domain `a`, or that of the whole domain. */
async function readTraffic({ env }: Storage, index: 'index' | 'domains'): Promise<object> {
  const settings = parseTestSettings(env);
  const shared = openSharedRedis(settings.redis as RedisSettings, settings);
  try {
    const traffic = new TrafficHistory({ wallNow: Date.now });
    traffic.share(new HistoryStore({ ...shared, keyPrefix: '', hashValue: null }, index));
    const name = { domain: 'a', rule: index === 'index' ? 'user' : '' };
    const { limits } = await until(
      () => traffic.read([name]),
      ({ error }) => error === null,
    );
    return sumMinutes(limits[0]?.history ?? { minutes: [] }, 0);
  } finally {
    shared.redis.close();
  }
}

testStoredData('its retries, traffic, blocks, resets, webhook events and audit events open', {
  name: 'operations',
  async write(storage, main) {
    const { redisPort } = storage;
    const admin = { ADMIN_PORT: String(await freePort()) };
    const env = { ...admin, ...STREAM };
    await using old = await startService({ files: FILES, redisPort, main, env });
    for (let sent = 0; sent < 5; sent += 1) await old.check('a', { user: 'ann' });
    await expect.poll(() => readTraffic(storage, 'index')).toMatchObject({ rejected: 2 });
    await runAll(admin, [
      'override set * *=eve --limit 0',
      'override set * *=mallory --limit 0',
      'override clear b *=mallory',
      'override set a user=bob --limit 0',
      'customer block b user=unpaid',
      'customer set a user=vip --limit unlimited',
      'counter reset a user=ann',
    ]);
    await sendWebhook(admin.ADMIN_PORT, '', 0);
    expect(await sendRetried(old.ports.grpc)).toBe(2);
    await old.stop();
  },
  async open(storage) {
    const { redisPort, env } = storage;
    expect(await readTraffic(storage, 'index')).toMatchObject({ allowed: 3, rejected: 2 });
    expect(await readTraffic(storage, 'domains')).toMatchObject({ allowed: 3, rejected: 0 });
    const GRPC_PORT = String(await freePort());
    const replica = await startAdminReplica({ files: FILES, redisPort, env: { GRPC_PORT } });
    expect(await sendRetried(Number(GRPC_PORT))).toBe(2);
    for (const [user, hits, ...statuses] of [
      ['eve', 1, 429, 429],
      ['mallory', 1, 429, 200],
      ['bob', 1, 429, 200],
      ['unpaid', 1, 200, 429],
      ['vip', 100, 200, 429],
      ['ann', 3, 200, 200],
    ] as const) {
      const calls = DOMAINS.map((domain) => replica.check('user', user, hits, domain));
      expect(await Promise.all(calls), user).toEqual(statuses);
    }
    expect(await sendWebhook(new URL(replica.url).port, 'pro', 600_000)).toMatchObject({
      skipped: true,
    });
    const events = await runAdminCli({ ...env, ...STREAM }, ['events', '--kind', 'audit']);
    expect(events.join('\n')).toMatch(/ rules-loaded .* override-set .*eve/s);
  },
});

// This is the last release without a usage journal. It recorded one round of tally.ts.
testStoredData('its usage gets no note, and is verified from then on', {
  name: 'usage-without-journal',
  isCluster: true,
  async open({ servers, clockEnv }) {
    const readJournal = async () =>
      (await Promise.any(servers.map((server) => server.hvals(JOURNAL_KEY)))).join();
    const current = await startWeir(
      servers.map(({ options }) => ({ port: options.port! })),
      { env: clockEnv },
    );
    await expect.poll(readJournal).toContain(`,${ROUND},`);
    await current.send('customer', CUSTOMERS);
    const { notes, usages } = await until(
      () => current.list(),
      (listing) => sumAllowed(listing) === 2 * ROUND,
    );
    expect([...notes, ...usages.flatMap((row) => row.notes)]).toEqual([]);
    // The inherited total and the new one expire at different times.
    await until(readJournal, (text) => text.split(`,${ROUND},`).length === 3);
    // The server without the journal redirects the command, and then loses its data.
    for (const server of servers) await server.exists(JOURNAL_KEY).catch(() => server.flushall());
    expect((await current.list()).notes).toContain('data_loss');
  },
});
