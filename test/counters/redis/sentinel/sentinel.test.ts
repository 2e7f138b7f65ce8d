/** Tests a store behind real Sentinels: every kind of failover, and errors in the Sentinel list. */
// @module-tag slow
import { readFileSync } from 'node:fs';
import { beforeAll, describe, expect, test } from 'vitest';
import type { RedisCounterStore } from '../../../../src/counters/redis/redis-counter-store.ts';
import type {
  RedisEvent,
  RedisStoreOptions,
  SentinelAddress,
} from '../../../../src/counters/redis/redis-options.ts';
import { sendCharge } from '../../../contract/charges.ts';
import { until } from '../../../support/child.ts';
import { freePort } from '../../../support/free-ports.ts';
import type { RedisNode } from '../../../support/redis/redis-node.ts';
import { startRedis } from '../../../support/redis/redis-server.ts';
import {
  SENTINEL_PRIMARY,
  type SentinelFixture,
  startSentinelFixture,
} from '../../../support/redis/sentinel-fixture.ts';
import { buildStore, expireStartAfterError } from '../fixture.ts';

/** A failover takes about 1 s, but a Sentinel that stalls for 2 s enters TILT mode for 30 s. */
const FAILOVER_MS_MAX = 60_000;

interface StartedStore extends AsyncDisposable {
  readonly store: RedisCounterStore;
  readonly events: RedisEvent[];
  readonly started: Promise<void>;
}

/** With `startMaxMs`, the start times out after the first error. */
function startStore(
  address: SentinelAddress,
  options: Partial<RedisStoreOptions> = {},
): StartedStore {
  const { store, events } = buildStore(0, { address, ...options });
  const { startMaxMs } = options;
  const started = startMaxMs ? expireStartAfterError(store, startMaxMs, events) : store.start();
  return { store, events, started, [Symbol.asyncDispose]: () => store.close() };
}

function getAddress(fixture: SentinelFixture): SentinelAddress {
  const sentinels = fixture.sentinels.map(({ port }) => ({ host: '127.0.0.1', port }));
  return { primary: SENTINEL_PRIMARY, sentinels };
}

function withLogin(fixture: SentinelFixture, username: string, password: string): SentinelAddress {
  const { primary, sentinels } = getAddress(fixture);
  return { primary, sentinels: sentinels.map((sentinel) => ({ ...sentinel, username, password })) };
}

function callSentinels({ sentinels }: SentinelFixture, ...args: Parameters<RedisNode['call']>) {
  return Promise.all(sentinels.map((sentinel) => sentinel.call(...args)));
}

/** Resolves once the store has connected to `node` and a charge has succeeded. */
async function waitUntilServedBy({ store, events }: StartedStore, node: RedisNode): Promise<void> {
  await until(
    () => listReadyAddresses(events),
    (addresses) => addresses.includes(node.address),
    FAILOVER_MS_MAX,
  );
  await until(
    () => sendCharge(store, { key: 'after' }),
    (reading) => reading.includes('>'),
    FAILOVER_MS_MAX,
  );
}

const listReadyAddresses = (events: readonly RedisEvent[]) =>
  events.filter(({ kind }) => kind === 'ready').map(({ address }) => address);

describe.concurrent('failover', () => {
  test.each([
    ['killed', (fixture: SentinelFixture) => fixture.killPrimary()],
    ['frozen', (fixture: SentinelFixture) => fixture.freezePrimary()],
  ])('switches to the new primary after the old one is %s', async (_fault, fault) => {
    await using fixture = await startSentinelFixture();
    await using client = startStore(getAddress(fixture));
    await client.started;
    expect(await sendCharge(client.store, { key: 'k' })).toBe('0>1');
    const old = fixture.primary();
    const promoted = fixture.waitForPromotion();
    await fault(fixture);
    // There is no traffic, so a frozen primary must be detected through the Sentinels.
    const { node } = await promoted;
    await waitUntilServedBy(client, node);
    // After resuming, the old primary briefly claims the role again.
    old.thaw();
    await until(
      () =>
        Promise.all(fixture.sentinels.map((s) => s.text('SENTINEL', 'MASTER', SENTINEL_PRIMARY))),
      (texts) => texts.every((text) => !text.includes(`,${old.port},`)),
      FAILOVER_MS_MAX,
    );
    expect(listReadyAddresses(client.events).lastIndexOf(old.address)).toBe(0);
    expect(listReadyAddresses(client.events)[1]).toBe(node.address);
  });

  test('leaves a working primary in a planned failover', async () => {
    await using fixture = await startSentinelFixture();
    await fixture.tolerateDelays();
    await using client = startStore(getAddress(fixture));
    await client.started;
    const old = fixture.primary();
    const promoted = fixture.waitForPromotion();
    await fixture.failover();
    const { node } = await promoted;
    await waitUntilServedBy(client, node);
    expect(Number(await node.text('GET', 'after'))).toBeGreaterThan(0);
    const moved = client.events.find(({ kind }) => kind === 'moved');
    expect(moved).toMatchObject({
      address: old.address,
      text: `the primary is now ${node.address}`,
    });

    // The old primary would claim its role for several more seconds.
    await fixture.waitForAgreement();
    await old.kill();
    const promotedAgain = fixture.waitForPromotion();
    await fixture.failover();
    const { node: third } = await promotedAgain;
    await waitUntilServedBy(client, third);
    expect(client.events.findLast(({ kind }) => kind === 'moved')).toMatchObject({
      address: node.address,
      text: `the primary is now ${third.address}`,
    });
  });
});

describe.concurrent('the Sentinel list', () => {
  let fixture: SentinelFixture;
  beforeAll(async () => {
    fixture = await startSentinelFixture();
    await fixture.tolerateDelays();
    return () => fixture[Symbol.asyncDispose]();
  });

  test('may contain dead, unresolvable and duplicate entries', async () => {
    const [first] = getAddress(fixture).sentinels;
    const dead = { host: '127.0.0.1', port: await freePort() };
    const unresolvable = { host: 'sentinel..invalid', port: 26_379 };
    const sentinels = [dead, unresolvable, first, first].filter(
      (sentinel) => sentinel !== undefined,
    );
    await using client = startStore({ primary: SENTINEL_PRIMARY, sentinels });
    await client.started;
    expect(await sendCharge(client.store, { key: 'mixed' })).toBe('0>1');
    await until(() => client.events.some(({ row }) => row?.name === 'name_not_found'), Boolean);
    const refused = client.events.find(({ row }) => row?.name === 'refused');
    expect(refused).toMatchObject({ address: `127.0.0.1:${dead.port}`, command: 'sentinel' });
  });

  test('reports an unknown primary name at start, and keeps retrying', async () => {
    const { sentinels } = getAddress(fixture);
    await using client = startStore({ primary: 'other', sentinels }, { startMaxMs: 2000 });
    await expect(client.started).rejects.toThrow(
      /^redis primary other was not ready in 2000 ms: sentinel .*: ERR No such master with that name/,
    );
    const { port } = fixture.primary();
    await callSentinels(fixture, 'SENTINEL', 'MONITOR', 'other', '127.0.0.1', port, 2);
    await until(() => client.store.isHealthy, Boolean, FAILOVER_MS_MAX);
    await callSentinels(fixture, 'SENTINEL', 'REMOVE', 'other');
    // The store keeps its current primary.
    expect(await sendCharge(client.store, { key: 'late' })).toContain('>');
  });

  test('works with the documented ACL permissions for a dedicated user', async () => {
    const page = readFileSync(new URL('../../../../docs/guides/redis.md', import.meta.url), 'utf8');
    const [line = ''] = /^ACL SETUSER .*\+sentinel.*$/m.exec(page) ?? [];
    const args = line.split(' ').slice(1);
    await callSentinels(fixture, 'ACL', ...args);
    const address = withLogin(fixture, args[1] ?? '', 'password');
    await using client = startStore(address);
    await client.started;
    expect(await sendCharge(client.store, { key: 'rights' })).toBe('0>1');
    // A busy machine causes other errors, whatever the permissions.
    const errors = client.events.filter(({ text }) => /NOPERM|NOAUTH|WRONGPASS/.test(text ?? ''));
    expect(errors).toEqual([]);
  });

  test('is followed to another primary after the Sentinels are reconfigured', async () => {
    await using other = await startRedis();
    const movingAddress = { ...getAddress(fixture), primary: 'moving' };
    const monitor = (port: number) =>
      callSentinels(fixture, 'SENTINEL', 'MONITOR', 'moving', '127.0.0.1', port, 2);
    const remove = () => callSentinels(fixture, 'SENTINEL', 'REMOVE', 'moving');
    await monitor(fixture.primary().port);
    await using client = startStore(movingAddress);
    await client.started;
    await remove();
    await monitor(other.port);
    await until(
      () => listReadyAddresses(client.events).at(-1),
      (address) => address === `127.0.0.1:${other.port}`,
      FAILOVER_MS_MAX,
    );
    await remove();
  });

  test("reports a wrong password with the Sentinel's address", async () => {
    const address = withLogin(fixture, 'weir', 'wrong');
    await using client = startStore(address, { startMaxMs: 4000 });
    await expect(client.started).rejects.toThrow(/sentinel 127.0.0.1:\d+: WRONGPASS /);
    const wrong = client.events.find(({ row }) => row?.name === 'wrongpass');
    expect(wrong?.command).toBe('sentinel');
    expect(JSON.stringify(client.events)).not.toContain('"wrong"');
  });

  test('is limited to 32 entries', () => {
    const sentinels = Array.from({ length: 33 }, (_, i) => ({ host: 's', port: i + 1 }));
    expect(() => startStore({ primary: 'rl', sentinels })).toThrow(
      'at most 32 Sentinels are supported, got 33',
    );
  });

  test('reports unreachable Sentinels while the search continues', async () => {
    const sentinels = [{ host: '127.0.0.1', port: await freePort() }];
    await using client = startStore({ primary: 'rl', sentinels }, { startMaxMs: 2500 });
    await expect(client.started).rejects.toThrow(/ms: sentinel .*ECONNREFUSED/);
    const findSearchEvent = () => client.events.find(({ row }) => row?.name === 'no_primary');
    const searchEvent = await until(findSearchEvent, Boolean);
    expect(searchEvent?.text).toMatch(/^sentinel 127.0.0.1:\d+: connect ECONNREFUSED/);
  });
});
