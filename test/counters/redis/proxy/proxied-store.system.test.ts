/** Tests behavior behind proxies beyond the store contract: concurrent stores and server failures. */
import { describe, expect, test } from 'vitest';
import {
  createProxiedStore,
  type ProxiedStore,
} from '../../../../src/counters/redis/proxy/proxied-store.ts';
import {
  allOrNothingGroup,
  group,
  readGroup,
  readings,
  sendCharge,
  sendGroups,
} from '../../../contract/charges.ts';
import { pause, until } from '../../../support/child.ts';
import { describeWithEnvoy, describeWithTwemproxy } from '../../../support/programs.ts';
import { startClusterFixture } from '../../../support/redis/cluster-fixture.ts';
import {
  type ProxyOptions,
  type RedisProxy,
  startEnvoyProxy,
  Twemproxy,
} from '../../../support/redis/redis-proxies.ts';
import { createBreakerStore } from '../../guarded/create-guard.ts';
import { buildStoreOptions, waitForOutcome } from '../fixture.ts';
import { type ProxyFixture, startProxyFixture, startSlotsFixture } from './fixture.ts';

const KEYS = Array.from({ length: 24 }, (_, number) => `user-${number}`);
/** More than enough failures to open a breaker. */
const CALLS = 30;
/** Far below the stores' own timeout. */
const PROXY_TIMEOUT_MS = 1000;

type Start = (ports: readonly number[], options?: ProxyOptions) => Promise<RedisProxy>;

const KINDS = [
  ['configured proxy, exact keys', { isProxy: true, keyFormat: 'exact' }],
  ['detected proxy, exact keys', { isProxy: false, keyFormat: 'exact' }],
  ['configured proxy, reference keys', { isProxy: true, keyFormat: 'reference' }],
  ['detected proxy, reference keys', { isProxy: false, keyFormat: 'reference' }],
] as const;

/** Charges one hit to every key, and returns the readings by key. */
async function chargeAll(store: ProxiedStore): Promise<Map<string, string>> {
  const groups = await sendGroups(
    store,
    KEYS.map((key) => group({ key })),
  );
  return new Map(
    readings(groups).map(([reading], index) => [KEYS[index] as string, reading ?? '']),
  );
}

async function expectSharedCounts(
  fixture: ProxyFixture,
  kind: (typeof KINDS)[number][1],
): Promise<void> {
  const stores = await Promise.all([fixture.store(kind), fixture.store(kind), fixture.store(kind)]);
  const rounds = Array.from({ length: 4 }, () => stores.map(({ store }) => chargeAll(store)));
  const all = await Promise.all(rounds.flat());
  const counts = Array.from({ length: 12 }, (_item, before) => `${before}>${before + 1}`);
  for (const key of KEYS) {
    expect(new Set(all.map((seen) => seen.get(key)))).toEqual(new Set(counts));
  }
}

function defineProxyTests(start: Start): void {
  test.each(KINDS)('three stores share their counters: %s', async (_, kind) => {
    await using fixture = await startProxyFixture(start);
    await expectSharedCounts(fixture, kind);
    const byServer = (await fixture.keys()).map(({ length }) => length);
    expect(byServer.reduce((sum, count) => sum + count)).toBe(KEYS.length);
    expect(Math.min(...byServer)).toBeGreaterThan(0);
  });

  test('applies dependent charges on all servers or on none', async () => {
    await using fixture = await startProxyFixture(start);
    const { store } = await fixture.store();
    const charges = KEYS.map((key) => ({ key, limit: 1 }));
    expect(await readGroup(store, allOrNothingGroup(...charges))).toEqual(KEYS.map(() => '0>1'));
    const extra = { key: 'another', limit: 1 };
    await sendGroups(store, [allOrNothingGroup(extra, ...charges)]);
    await expect.poll(() => sendCharge(store, { ...extra, hits: 0 })).toBe('0>0');
  });

  test('fails only the counters of a server that is down', async () => {
    await using fixture = await startProxyFixture(start);
    const { store, inner } = await fixture.store();
    await chargeAll(store);
    const lost = (await fixture.keys())[1]?.length as number;
    await fixture.servers[1]?.kill();
    const seen = [...(await chargeAll(store)).values()];
    expect(seen.filter((reading) => reading === 'unavailable')).toHaveLength(lost);
    expect(seen.filter((reading) => reading === '1>2')).toHaveLength(KEYS.length - lost);
    expect(inner.reconnects).toBe(0);
  });

  test('fails only the counters of a hung server once the proxy times out', async () => {
    await using fixture = await startProxyFixture((ports) =>
      start(ports, { serverTimeoutMs: PROXY_TIMEOUT_MS }),
    );
    const { store } = await fixture.store();
    await chargeAll(store);
    const lost = (await fixture.keys())[1]?.length as number;
    fixture.servers[1]?.freeze();
    const seen = [...(await chargeAll(store)).values()];
    expect(seen.filter((reading) => reading === 'unavailable')).toHaveLength(lost);
    expect(seen.filter((reading) => reading === '1>2')).toHaveLength(KEYS.length - lost);
    fixture.servers[1]?.thaw();
  });

  test('reports a call that arrives after reading deadline as not applied', async () => {
    await using fixture = await startProxyFixture(start);
    const { store, inner } = await fixture.store({ timeoutMs: 1000 });
    // A bin's first call has no deadline, because reading server's clock is still unknown.
    await expect.poll(() => sendCharge(store, { key: 'k' })).toContain('>');
    const [count] = (await sendCharge(store, { key: 'k', hits: 0 })).split('>');
    for (const server of fixture.servers) server.freeze();
    const late = await sendGroups(store, [group({ key: 'k', hits: 100 })]);
    expect(readings(late)).toEqual([['timeout']]);
    const outcome = waitForOutcome(late);
    await pause(300);
    for (const server of fixture.servers) server.thaw();
    expect(await outcome).toBe('not-applied');
    expect(inner.lateCalls).toBe(1);
    expect(await sendCharge(store, { key: 'k', hits: 0 })).toBe(`${count}>${count}`);
  });

  test('resolves the outcome of a lost call from the next reply', async () => {
    await using fixture = await startProxyFixture((ports) =>
      start(ports, { serverTimeoutMs: PROXY_TIMEOUT_MS }),
    );
    const { store } = await fixture.store();
    expect(await sendCharge(store, { key: 'k' })).toBe('0>1');
    for (const server of fixture.servers) server.freeze();
    const lost = await sendGroups(store, [group({ key: 'k', hits: 100 })]);
    expect(readings(lost)).toEqual([['unavailable']]);
    const outcome = waitForOutcome(lost);
    for (const server of fixture.servers) server.thaw();
    const after = await until(
      () => sendCharge(store, { key: 'k' }),
      (reading) => reading.includes('>'),
    );
    expect(after).toBe((await outcome) === 'applied' ? '101>102' : '1>2');
  });
}

describeWithEnvoy('behind the Envoy Redis proxy', (program) => {
  defineProxyTests((ports, options) => startEnvoyProxy(program, ports, options));
});

describeWithTwemproxy('behind twemproxy', (program) => {
  defineProxyTests((ports, options) => Twemproxy.start(program, ports, options));

  test('opens the breaker for the proxy but not for one server, and closes it on recovery', async () => {
    await using fixture = await startProxyFixture((ports) => Twemproxy.start(program, ports));
    const { store } = await fixture.store();
    const states: string[] = [];
    const breakerStore = createBreakerStore(store, {
      // Only failures may open the breaker, however slow the machine is.
      breakers: { check: { slowMs: 60_000, probeTimeoutMs: 60_000 } },
      onTransition: (_, { to }) => states.push(to),
    });
    await chargeAll(store);
    const lostKey = (await fixture.keys())[2]?.[0] as string;
    const key = lostKey.slice(lostKey.indexOf('}') + 1);
    await fixture.servers[2]?.kill();
    for (let call = 0; call < CALLS; call += 1) {
      expect(await sendCharge(breakerStore, { key })).toBe('unavailable');
    }
    expect(states).toEqual([]);

    const proxy = fixture.proxy as Twemproxy;
    await proxy.kill();
    await expect.poll(() => sendCharge(breakerStore, { key })).toBe('breaker');
    const ports = fixture.servers.map(({ port }) => port);
    await using _ = await Twemproxy.start(program, ports, { port: proxy.port });
    await expect.poll(() => states.at(-1)).toBe('closed');
    expect(states).toEqual(['open', 'half-open', 'ramping', 'closed']);
  });
});

describe('a single endpoint for all hash slots', () => {
  test.each(KINDS)('three stores share their counters: %s', async (_, kind) => {
    await using fixture = await startSlotsFixture();
    await expectSharedCounts(fixture, kind);
  });

  test('does not mistake a cluster node for such an endpoint', async () => {
    await using cluster = await startClusterFixture({ hasReplicas: false });
    const [node] = cluster.nodes();
    const timeouts = { timeoutMs: 20_000, silenceMaxMs: 20_000 };
    const { options, events } = buildStoreOptions(node?.port ?? 0, timeouts);
    const { store } = createProxiedStore(options, false);
    await store.start();
    expect(await sendCharge(store, { key: 'k' })).toBe('refused');
    // No proxy is detected.
    const names = events.map(({ kind, row }) => row?.name ?? kind);
    expect(names.filter((name) => name !== 'lost')).toEqual(['ready', 'crossslot']);
    await store.close();
  });
});

describe('counter key names', () => {
  const [prefix, key] = ['weir:', 'weir:h4:shop'];
  const listKeyNames = async (fixture: ProxyFixture, isProxy: boolean): Promise<string[]> => {
    const { store } = await fixture.store({ isProxy, keyPrefix: prefix });
    expect(await sendCharge(store, { key })).toBe('0>1');
    return (await fixture.keys()).flat();
  };

  test('have cluster hash tags if the type is PROXY or slots require them', async () => {
    const tagged = [expect.stringMatching(/^weir:\{b\d+\}h4:shop$/)];
    await using configured = await startSlotsFixture();
    expect(await listKeyNames(configured, true)).toEqual(tagged);
    await using detected = await startSlotsFixture();
    expect(await listKeyNames(detected, false)).toEqual(tagged);
  });

  describeWithTwemproxy('behind a detected proxy', (program) => {
    test('match those of a single Redis', async () => {
      await using fixture = await startProxyFixture((ports) => Twemproxy.start(program, ports));
      expect(await listKeyNames(fixture, false)).toEqual([key]);
      // Connections that the proxy closes during detection are not reported as errors.
      const { events } = await fixture.store({ isProxy: false });
      expect(events.map(({ kind }) => kind)).toEqual(['proxy', 'ready']);
    });
  });
});
