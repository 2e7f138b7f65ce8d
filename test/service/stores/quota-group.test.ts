import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { formatQuotaLines } from '../../../src/admin/inspect/quota-lines.ts';
import type { Audit } from '../../../src/core/events/event.ts';
import { HybridClock } from '../../../src/core/hlc/hybrid-clock.ts';
import { Unit } from '../../../src/core/rules/unit.ts';
import { MemoryCounterStore } from '../../../src/counters/memory/memory-counter-store.ts';
import { registerQuotaGroupMetrics } from '../../../src/service/monitoring/peer-metrics.ts';
import { RecentErrors } from '../../../src/service/monitoring/recent-errors.ts';
import { createQuotaGroup } from '../../../src/service/stores/quota-group.ts';
import { describeSettings } from '../../../src/settings/describe-settings.ts';
import { createLimitsDirectory } from '../../config/support.ts';
import { resolvePem } from '../../protocol/tls/pems.ts';
import { EVENT_MS_MAX, until } from '../../support/child.ts';
import { freePort } from '../../support/free-ports.ts';
import { compileDomain } from '../../support/rules.ts';
import { parseTestSettings } from '../../support/settings.ts';
import { createTestLogger } from '../../support/test-logger.ts';
import { createTestTelemetry } from '../../telemetry/test-telemetry.ts';
import { createStores } from './test-stores.ts';

function createGroup(env: Record<string, string>) {
  const { telemetry, lines } = createTestTelemetry();
  const log = createTestLogger();
  const store = new MemoryCounterStore({ now: Date.now, keysMax: 10 });
  const events: Parameters<Audit>[0][] = [];
  const group = createQuotaGroup(
    parseTestSettings(env),
    {
      store,
      telemetry,
      logger: log.logger,
      audit: (event) => events.push(event),
      hybridClock: new HybridClock(),
    },
    () => new Map(),
  );
  registerQuotaGroupMetrics(telemetry, () => group);
  onTestFinished(() => group.stop());
  return { group, lines, log: log.lines, events, telemetry };
}

describe('a service without peers', () => {
  it('starts no quota group before its first leased limit', async () => {
    const { stores, telemetry, lines, log } = await createStores(false);
    const { leasing } = stores;
    if (leasing === null) throw new Error('expected leasing in a single process');
    registerQuotaGroupMetrics(telemetry, () => leasing.group);
    await leasing.start();
    onTestFinished(() => leasing.stop());
    expect([...formatQuotaLines(leasing.group, performance.now())]).toEqual([
      'not started: no limit is leased, and QUOTA_PEERS is not set',
    ]);
    // The leader metric is absent, so that no alert reports a missing leader.
    expect(await lines('weir_quota_started', 'weir_quota_leader')).toEqual([
      'weir_quota_started 0',
    ]);
    const before = await lines('weir_quota');
    expect(log).toEqual([]);
    const limit = { requestsPerUnit: 50, unit: Unit.SECOND, isLeased: true as const };
    const rules = compileDomain('shop', [{ key: 'path', limit }]);
    const domains = new Map([['shop', rules]]);
    await leasing.prepare({ version: 1, domains, brokenDomains: new Set() });
    await until(
      () => lines('weir_quota_started', 'weir_quota_leader'),
      (page) => page.includes('weir_quota_leader 1') && page.includes('weir_quota_started 1'),
    );
    const stripValues = (page: readonly string[]) => page.map((line) => line.replace(/ \S+$/, ''));
    expect(stripValues(await lines('weir_quota'))).toEqual(
      [...stripValues(before), 'weir_quota_leader'].toSorted(),
    );
  });

  it('leases to itself and exposes metrics', async () => {
    const { group, lines } = createGroup({});
    await group.start();
    const quota = { kind: 'count', limit: 10, unit: Unit.DAY } as const;
    group.lessee.track('a', quota, performance.now());
    await expect.poll(() => group.lessee.spend('a', 2, performance.now(), Date.now())).toBe(0);
    // The health score is below 1 for a while after the event loop has lagged.
    const page = await until(
      () => lines('weir_quota'),
      (current) => current.includes('weir_quota_health 1'),
      EVENT_MS_MAX,
      100,
    );
    expect(page).toEqual(
      expect.arrayContaining([
        'weir_quota_leader 1',
        'weir_quota_leased 1',
        'weir_quota_term 1',
        'weir_quota_voter_failed 0',
        'weir_quota_peers 0',
        'weir_quota_health 1',
        'weir_quota_sessions 1',
        'weir_quota_resources 1',
        'weir_quota_clock{state="good"} 1',
        'weir_quota_clock{state="fenced"} 0',
        'weir_quota_lease_requests_total{outcome="refused"} 0',
        'weir_quota_proposals_total{outcome="lost"} 0',
        'weir_quota_window_hits{state="stranded"} 0',
        'weir_quota_hybrid_times_refused_total 0',
        'weir_quota_excess_hits_total 0',
        'weir_quota_divergences_total 0',
        'weir_quota_snapshots_total 0',
      ]),
    );
    expect(page.find((line) => line.includes('commit'))).not.toBe('weir_quota_commit_index 0');
  });

  it('does not log or record its elections', async () => {
    const { group, log, events } = createGroup({});
    await group.start();
    await expect.poll(() => group.status.raft?.leading).not.toBeNull();
    await group.stop();
    expect(log.filter((line) => !line.includes('level=debug'))).toEqual([]);
    expect(events).toEqual([]);
  });
});

describe('a service with peers', () => {
  it('starts with TLS files, and neither leads nor fails as the only one of 3 voters', async () => {
    const folder = createLimitsDirectory();
    const ports = [await freePort(), await freePort(), await freePort()];
    const env = {
      QUOTA_PEERS: ports.map((port, index) => `v${index}=127.0.0.1:${port}`).join(','),
      QUOTA_NODE_ID: 'v0',
      QUOTA_DATA_DIR: join(folder, 'raft'),
      QUOTA_TLS_CERT: resolvePem('server'),
      QUOTA_TLS_KEY: resolvePem('server.key'),
      QUOTA_TLS_CA: resolvePem('ca'),
    };
    const { group, lines, log } = createGroup(env);
    await group.start();
    expect(log.join('')).toContain('quota storage is open');
    const page = await lines('weir_quota_leader', 'weir_quota_messages', 'weir_quota_peer_skew');
    expect(page).toContain('weir_quota_leader 0');
    expect(describeSettings(parseTestSettings(env))).toMatchObject({
      quotaNode: 'v0',
      quotaPeers: 3,
      quotaTls: true,
    });
    const { group: twin } = createGroup({ ...env, QUOTA_DATA_DIR: join(folder, 'other') });
    await expect(twin.start()).rejects.toThrow(`QUOTA_LISTEN=127.0.0.1:${ports[0]}`);
  });

  it('reports missing voters without Redis, until they start', async () => {
    const folder = createLimitsDirectory();
    const ports = [await freePort(), await freePort(), await freePort()];
    const createVoter = (id: string) =>
      createGroup({
        QUOTA_PEERS: ports.map((port, index) => `v${index}=127.0.0.1:${port}`).join(','),
        QUOTA_NODE_ID: id,
        QUOTA_DATA_DIR: join(folder, id),
      });
    const { group, telemetry } = createVoter('v0');
    await group.start();
    expect(telemetry.findProblems()).toEqual([
      { kind: 'voter_missing', text: 'only 1 of 3 quota voters can be reached' },
    ]);
    for (const id of ['v1', 'v2']) await createVoter(id).group.start();
    await expect.poll(() => telemetry.findProblems()).toEqual([]);
  });

  it('records the leader, the term and its own session', async () => {
    const folder = createLimitsDirectory();
    const { group, events, log } = createGroup({
      QUOTA_PEERS: `v0=127.0.0.1:${await freePort()}`,
      QUOTA_NODE_ID: 'v0',
      QUOTA_DATA_DIR: join(folder, 'raft'),
    });
    await group.start();
    group.lessee.track('a', { kind: 'count', limit: 10, unit: Unit.DAY }, performance.now());
    await expect.poll(() => events).toHaveLength(2);
    const { groupId } = group;
    expect(groupId).toMatch(/^[\da-f-]{36}$/);
    expect(events).toEqual([
      { name: 'leader-elected', details: { leader: 'v0' }, term: 1, groupId },
      { name: 'session-opened', details: { session: group.status.session }, groupId },
    ]);
    expect(JSON.stringify(log)).toContain('founded a new quota group');
  });

  it.each([
    [{ QUOTA_TLS_KEY: '/no/such' }, 'QUOTA_TLS_KEY=/no/such cannot be read: ENOENT'],
    [{ QUOTA_TLS_KEY: resolvePem('envoy.key') }, 'QUOTA_TLS_CERT, QUOTA_TLS_KEY or QUOTA_TLS_CA'],
    [{ QUOTA_TLS_KEY: resolvePem('envoy.key') }, ': the key does not match the certificate'],
  ])('reports invalid TLS files %j', (env, text) => {
    const all = {
      QUOTA_PEERS: 'a=127.0.0.1:1',
      QUOTA_NODE_ID: 'x',
      QUOTA_TLS_CERT: resolvePem('server'),
      QUOTA_TLS_CA: resolvePem('ca'),
      ...env,
    };
    expect(() => createGroup(all)).toThrow(text);
  });
});

describe('recent errors', () => {
  it('are a ratio of the requests of the last second', () => {
    let now = 0;
    let answered = { requests: 100, failures: 50 };
    const errors = new RecentErrors(
      () => answered,
      () => now,
    );
    expect(errors.ratio).toBe(0.5);
    answered = { requests: 110, failures: 60 };
    now = 999;
    expect(errors.ratio).toBe(0.5);
    now = 1000;
    expect(errors.ratio).toBe(1);
    now = 2000;
    expect(errors.ratio).toBe(0);
  });

  it('come from the telemetry counters', () => {
    const { telemetry } = createTestTelemetry();
    telemetry.storeFailed('timeout');
    telemetry.requestFinished('ShouldRateLimit', 1);
    expect(telemetry.requestTotals).toEqual({ requests: 1, failures: 1 });
  });
});
