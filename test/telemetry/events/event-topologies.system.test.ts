/** Events with Sentinel, Redis Cluster, a proxy, TLS and the ACL rules in docs/guides/events.md. */
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { describe, expect, onTestFinished, test } from 'vitest';
import { SlotOwnerSource } from '../../../src/counters/redis/cluster/slot-owner-source.ts';
import { computeSlot } from '../../../src/counters/redis/cluster/slots.ts';
import type { RedisTls } from '../../../src/counters/redis/connection/redis-tls.ts';
import { GroupReader } from '../../../src/telemetry/events/group-reader.ts';
import { FROM_NOW, StreamReader } from '../../../src/telemetry/events/stream-reader.ts';
import { resolvePem } from '../../protocol/tls/pems.ts';
import { until } from '../../support/child.ts';
import { COUNTING_RULES, PREFIXED_RULES } from '../../support/docs/redis-user.ts';
import { freePort } from '../../support/free-ports.ts';
import { describeWithTwemproxy, findRedisProgram } from '../../support/programs.ts';
import { startClusterFixture } from '../../support/redis/cluster-fixture.ts';
import { Twemproxy } from '../../support/redis/redis-proxies.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { SENTINEL_PRIMARY, startSentinelFixture } from '../../support/redis/sentinel-fixture.ts';
import {
  createCommands,
  listStreams,
  type RedisTarget,
  ReplayOutput,
  Replica,
  readAll,
  STREAM,
  startFixture,
} from './fixture.ts';

const listVersions = ({ events }: ReplayOutput): unknown[] =>
  events.map(({ details }) => details['version']);

test('writes to the Sentinel primary and follows a failover', async () => {
  await using fixture = await startSentinelFixture();
  await fixture.tolerateDelays();
  const sentinels = fixture.sentinels.map(({ port }) => ({ host: '127.0.0.1', port }));
  const target: RedisTarget = { address: { primary: SENTINEL_PRIMARY, sentinels } };
  const source = new Replica(target);
  source.audit(1);
  await source.waitForWritten(1);
  expect(listVersions(await readAll(target))).toEqual([1]);
  await fixture.failover();
  const { node } = await fixture.waitForPromotion();
  // Until it is demoted, the old primary accepts writes that are then lost, as with counters.
  await until(
    () => {
      source.audit(2);
      return node.call('XLEN', STREAM);
    },
    (length) => Number(length) >= 2,
  );
  // Sentinel closes the connections of each server that it reconfigures.
  await fixture.waitForAgreement();
  await expect.poll(async () => listVersions(await readAll(target)).at(-1)).toBe(2);
});

describeWithTwemproxy('behind a proxy', (program) => {
  test('writes the whole stream to one of the servers', async () => {
    const servers = await Promise.all([startRedis(), startRedis(), startRedis()]);
    const ports = servers.map(({ port }) => port);
    await using proxy = await Twemproxy.start(program, ports);
    const target: RedisTarget = { address: { host: '127.0.0.1', port: proxy.port } };
    const source = new Replica(target, { isCluster: true });
    source.audit(1, 3);
    source.audit(2);
    await source.waitForWritten(2);
    const toTarget = (port: number): RedisTarget => ({ address: { host: '127.0.0.1', port } });
    const seen = await Promise.all(
      ports.map(async (port) => listVersions(await readAll(toTarget(port), '0-0', true))),
    );
    expect(seen.filter(({ length }) => length > 0)).toEqual([[1, 2]]);
    await Promise.all(servers.map((server) => server.kill()));
  });
});

test('keeps all keys in one cluster slot and follows its owner', async () => {
  await using fixture = await startClusterFixture();
  const slot = computeSlot(`{${STREAM}}`);
  expect(computeSlot(`{${STREAM}}:abuse`)).toBe(slot);
  const seeds = fixture.nodes().map(({ port }) => ({ host: '127.0.0.1', port }));
  const target: RedisTarget = { address: { seeds, slot } };
  const source = new Replica(target, { isCluster: true });
  source.audit(1, 3);
  source.abuse('k');
  await source.waitForWritten(2);
  expect((await readAll(target, '0-0', true)).lines).toEqual(['weir-0 audit 1', 'weir-0 abuse 1']);

  const from = await fixture.findOwner(slot);
  const to = (await fixture.primaries()).find((node) => node !== from) ?? from;
  await fixture.reshard([slot], { from, to });
  source.audit(2, 3);
  await source.waitForWritten(3);
  expect(listVersions(await readAll(target, '0-0', true))).toEqual([1, undefined, 2]);

  // The Redis replica takes over when the slot owner dies.
  await fixture.killPrimary(to);
  const { node } = await fixture.waitForPromotion(to);
  source.audit(3, 3);
  await source.waitForWritten(4);
  expect(Number(await node.call('XLEN', `{${STREAM}}`))).toBeGreaterThan(0);
  const { events } = await readAll(target, '0-0', true);
  expect(events.at(-1)?.details).toEqual({ version: 3 });
});

describe('slot owner discovery', () => {
  test('reports the cause if no seed responds', async () => {
    const port = await freePort();
    const failed: string[] = [];
    const source = new SlotOwnerSource({
      address: { seeds: [{ host: '127.0.0.1', port }], slot: 1 },
      server: { tls: null },
      monotonic: () => performance.now(),
    });
    source.start({ onMoved: () => {}, onError: (error) => failed.push(error.message) });
    const found = source.find();
    await expect.poll(() => failed.length).toBeGreaterThan(0);
    expect(source.describe()).toMatch(/127\.0\.0\.1:\d+: .*ECONNREFUSED/);
    source.close();
    expect(await found).toBeNull();
    expect(await source.find()).toBeNull();
  });

  test('reports that the server is not in cluster mode', async () => {
    const { server } = await startFixture();
    const address = { seeds: [{ host: '127.0.0.1', port: server.port }], slot: 1 };
    await expect(readAll({ address })).rejects.toThrow(
      /cluster support disabled.*REDIS_TYPE=SINGLE/,
    );
  });
});

const page = readFileSync(new URL('../../../docs/guides/events.md', import.meta.url), 'utf8');
const findAclRules = (text: string, marker: RegExp): string[] => {
  const line =
    text.split('\n').find((candidate) => candidate.startsWith('ACL') && marker.test(candidate)) ??
    '';
  return line.split(' ').slice(3);
};

describe('the documented ACL rules', () => {
  const DOCUMENTED_STREAM = 'weir:events';

  async function startFixtureWithUser(user: string, permissions: readonly string[]) {
    const fixture = await startFixture();
    await fixture.redis.acl('SETUSER', user, 'reset', ...permissions);
    return { ...fixture, target: { ...fixture.target, username: user, password: 'password' } };
  }

  test('allow writing', async () => {
    const { target, redis } = await startFixtureWithUser('weir', PREFIXED_RULES);
    const source = new Replica(target, { stream: DOCUMENTED_STREAM });
    source.audit(1, 2);
    await source.waitForWritten(1);
    await redis.script('FLUSH');
    source.audit(2, 2);
    await source.waitForWritten(2);
    expect(await redis.xlen(DOCUMENTED_STREAM)).toBe(2);
    expect(await redis.acl('LOG')).toEqual([]);
  });

  test('without xadd, writes fail with a permission error', async () => {
    const { target } = await startFixtureWithUser('weir', COUNTING_RULES);
    const source = new Replica(target, { stream: DOCUMENTED_STREAM });
    source.audit(1);
    await source.waitForError('noperm');
    expect(source.queued).toBe(1);
  });

  test.each([
    ['reader', findAclRules(page, /reader/)],
    ['weir', PREFIXED_RULES],
  ])('allow %s to read with and without a group', async (user, permissions) => {
    const { target, redis, replica } = await startFixtureWithUser(user, permissions);
    const source = replica({ stream: DOCUMENTED_STREAM });
    source.audit(1);
    await source.waitForWritten(1);
    const streams = listStreams(false, DOCUMENTED_STREAM);
    const reader = new StreamReader(createCommands(target), streams, '0-0');
    expect(listVersions(await new ReplayOutput().run(reader))).toEqual([1]);
    await new ReplayOutput().run(new StreamReader(createCommands(target), streams, FROM_NOW));
    const options = { group: 'g', consumer: 'c', from: '0-0', claimAfterMs: 60_000 };
    const shared = new GroupReader(createCommands(target), streams, options);
    expect(listVersions(await new ReplayOutput().run(shared, { isShared: true }))).toEqual([1]);
    expect(await redis.acl('LOG')).toEqual([]);
  });

  test.each(findAclRules(page, /reader/).filter((permission) => permission.startsWith('+x')))(
    'need %s',
    async (permission) => {
      const all = findAclRules(page, /reader/);
      const { target, redis } = await startFixtureWithUser('reader', [
        ...all,
        permission.replace('+', '-'),
      ]);
      const streams = listStreams(false, DOCUMENTED_STREAM);
      const options = { group: 'g', consumer: 'c', from: '0-0', claimAfterMs: 60_000 };
      await redis.xadd(DOCUMENTED_STREAM, '*', 'a', 'b');
      const readers = [
        new StreamReader(createCommands(target), streams, '0-0'),
        new StreamReader(createCommands(target), streams, FROM_NOW),
        new GroupReader(createCommands(target), streams, options),
      ];
      const runs = readers.map((reader) => new ReplayOutput().run(reader));
      const failed = (await Promise.allSettled(runs)).filter(({ status }) => status === 'rejected');
      expect(String((failed[0] as PromiseRejectedResult).reason)).toContain('NOPERM');
    },
  );
});

/** A build without TLS fails on the first option, and other builds fail on the second. */
function hasTls(): boolean {
  const { stdout, stderr } = spawnSync(findRedisProgram(), ['--tls-port', '0', '--port', 'x']);
  return !`${stdout}${stderr}`.includes("'tls-port");
}

test('writes and reads over TLS', { skip: !hasTls() && process.env['CI'] !== 'true' }, async () => {
  const port = await freePort();
  const settings = {
    'tls-port': port,
    'tls-ca-cert-file': resolvePem('ca'),
    'tls-cert-file': resolvePem('server'),
    'tls-key-file': resolvePem('server.key'),
    'tls-auth-clients': 'no',
  };
  const args = Object.entries(settings).flatMap(([name, value]) => [`--${name}`, String(value)]);
  const server = await startRedis({ args });
  onTestFinished(() => server.stop().then(() => undefined));
  const files = { certPath: null, keyPath: null, skipsHostnameVerification: false };
  const tls: RedisTls = { ...files, caPath: resolvePem('ca') };
  const target: RedisTarget = { address: { host: '127.0.0.1', port }, tls };
  const source = new Replica(target);
  source.audit(1);
  await source.waitForWritten(1);
  expect(listVersions(await readAll(target))).toEqual([1]);
  await expect(readAll({ ...target, tls: { ...tls, caPath: '/none' } })).rejects.toThrow(
    /REDIS_TLS_CACERT=\/none: cannot be read.*TLS handshake failed/,
  );
});
