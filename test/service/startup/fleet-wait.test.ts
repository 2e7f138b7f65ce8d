/** A replica that has never reached Redis is unready only while another one is ready. DNS is a table of the test. */
// @module-tag slow
import dns from 'node:dns';
import { isIP } from 'node:net';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import type { Replica } from '../../../src/admin/replica/replica.ts';
import type { RuleSource } from '../../../src/limiter/rule-source.ts';
import { ReadyReplicas } from '../../../src/service/startup/ready-replicas.ts';
import { createRolloutGate } from '../../../src/service/startup/rollout-gate.ts';
import { startHttpServer } from '../../integration/http-server.ts';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { freePort } from '../../support/free-ports.ts';
import { connectRedis } from '../../support/redis/redis-access.ts';
import { startReplica } from '../../support/replica-pair.ts';
import { compileDomain } from '../../support/rules.ts';
import { requireLoopback } from '../../support/runner/loopback.ts';
import { parseTestSettings } from '../../support/settings.ts';

type Texts = Record<string, string>;

const NAME = 'weir-headless.test';
const LIMITS =
  'domain: shop\ndescriptors: [{ key: user, rate_limit: { unit: year, requests_per_unit: 40 } }]';
const [OLD_HOST, NEW_HOST] = ['127.0.0.1', '127.0.0.2'];
const READY = '200 OK';
const WAITING = /^500 this replica has not reached a writable Redis yet.*LIMITS_FAILURE_MODE=open/;

/** NAME resolves to `addresses`, does not exist if they are empty, and gets no answer if they are null. */
function publish(addresses: readonly string[] | null) {
  const record = { addresses, lookups: 0 };
  const { lookup } = dns.promises;
  const resolve = async (): Promise<dns.LookupAddress[]> => {
    record.lookups += 1;
    if (record.addresses === null) return new Promise(() => {});
    if (record.addresses.length === 0) throw new Error(`getaddrinfo ENOTFOUND ${NAME}`);
    return record.addresses.map((address) => ({ address, family: isIP(address) }));
  };
  const spy = vi
    .spyOn(dns.promises, 'lookup')
    .mockImplementation((...args) => (args[0] === NAME ? (resolve() as never) : lookup(...args)));
  onTestFinished(() => spy.mockRestore());
  return record;
}

async function startPod(redisPort: number, env: Texts = {}) {
  await requireLoopback(NEW_HOST);
  const settings = { REPLICAS_DNS_NAME: NAME, HOST: NEW_HOST, DRAIN_TIMEOUT: '10ms', ...env };
  const replica = await startReplica(LIMITS, { redisPort, env: settings, windowSeconds: 86_400 });
  const get = async (path: string): Promise<string> => {
    const response = await fetch(`http://${settings.HOST}:${replica.httpPort}${path}`);
    return `${response.status} ${await response.text()}`.trim();
  };
  return { ...replica, get, ready: () => get('/ready') };
}

test('a new replica waits for Redis beside a ready one, and then has its counts', async () => {
  const record = publish([]);
  const redis = await startOwnRedis();
  const old = await startPod(redis.port, { HOST: OLD_HOST });
  await redis.kill();
  await expect.poll(old.metrics).toMatch(/^weir_store_healthy\S* 0/m);
  expect(await old.allowed('user=eve', 70)).toBe(40);
  record.addresses = [OLD_HOST];

  const added = await startPod(redis.port, { PORT: old.httpPort });

  await expect.poll(added.ready).toMatch(WAITING);
  expect([await added.get('/healthcheck'), await added.get('/livez')]).toEqual([READY, READY]);
  expect([await old.ready(), await added.allowed('user=ann', 1)]).toEqual([READY, 1]);
  await startOwnRedis(redis.port);
  await expect.poll(added.ready).toBe(READY);
  await expect.poll(() => added.counts('user=eve')).toEqual([40]);
});

/** The gate of a replica that never reaches Redis, without a service. */
async function startGate(env: Texts = {}) {
  const settings = { REPLICAS_DNS_NAME: NAME, HOST: NEW_HOST, REDIS_URL: 'unused:6379', ...env };
  const rules = { current: { domains: new Map([['shop', compileDomain('shop', [])]]) } };
  const unlisted = {
    whyNotReady: () => null,
    lacksRecords: () => true,
    getMembership: () => 'unlisted',
  };
  const { replica, task } = createRolloutGate(
    parseTestSettings({ ...settings, PORT: String(await freePort()) }),
    rules as unknown as RuleSource,
    unlisted as Replica,
  );
  onTestFinished(() => task.close(0));
  await task.listen();
  return replica.whyNotReady;
}

test('a waiting replica is ready once the last ready one is gone, and stays ready', async () => {
  const record = publish([OLD_HOST]);
  const whyNotReady = await startGate();
  await expect.poll(whyNotReady).toContain('has not reached a writable Redis');
  record.addresses = [];
  await expect.poll(whyNotReady).toBeNull();
  record.addresses = [OLD_HOST];
  expect(whyNotReady()).toBeNull();
});

test.each<[string, Texts]>([
  ['without the setting', { REPLICAS_DNS_NAME: '' }],
  ['in shadow mode', { SHADOW_MODE: 'true' }],
  ['that fails open', { LIMITS_FAILURE_MODE: 'open' }],
  ['that divides its limits', { LOCAL_LIMITER_REPLICAS: '2' }],
  ['that counts in memory', { BACKEND_TYPE: 'memory' }],
])('a replica %s is ready at once', async (_, env) => {
  publish([OLD_HOST]);
  expect((await startGate(env))()).toBeNull();
});

test.each([
  ['hash commands', ['~*', '&*', '+@all', '-@hash']],
  ['the list of replicas', ['~*', '&*', '+@all', '-eval']],
])('a replica whose working Redis denies %s is ready beside another', async (_, rules) => {
  publish([OLD_HOST]);
  const { port } = await startOwnRedis();
  await connectRedis(port).acl('SETUSER', 'weir', 'on', '>password', ...rules);
  await expect.poll((await startPod(port, { REDIS_AUTH: 'weir:password' })).ready).toBe(READY);
});

describe('another replica is ready', () => {
  /** Something at OLD_HOST answers /ready with `status`. */
  async function ask(host: string, status = 200): Promise<boolean> {
    const { port } = await startHttpServer((_, response) => void response.writeHead(status).end());
    const { server } = parseTestSettings({ HOST: host, PORT: String(port) });
    return new ReadyReplicas(NAME, server).isAnotherReady();
  }

  test.each<[string, string[] | null, string, boolean]>([
    ['another address', [OLD_HOST], NEW_HOST, true],
    ['another IPv6 address', ['::1'], NEW_HOST, true],
    ['its own address and another', [NEW_HOST, OLD_HOST], NEW_HOST, true],
    ['only its own address', [OLD_HOST], OLD_HOST, false],
    ['only its own IPv6 address, in another spelling', ['::1'], '0:0:0:0:0:0:0:1', false],
    ['only an address of its own interfaces', [OLD_HOST], '0.0.0.0', false],
    ['nothing', [], NEW_HOST, false],
    ['nothing in time', null, NEW_HOST, false],
  ])('if DNS lists %s (%j, from %s): %s', async (_, addresses, host, expected) => {
    publish(addresses);
    expect(await ask(host)).toBe(expected);
  });

  test('unless it fails /ready while DNS still lists it', async () => {
    publish([OLD_HOST]);
    await expect.poll(() => ask(NEW_HOST, 500)).toBe(false);
  });

  test.each([403, 503])('if a sidecar answers for it with %i', async (status) => {
    publish([OLD_HOST]);
    expect(await ask(NEW_HOST, status)).toBe(true);
  });
});
