/** Checks that released versions and this version share counters in one Redis, in either order. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import type { JsonObject } from '@bufbuild/protobuf';
import { expect, test } from 'vitest';
import { until } from '../../support/child.ts';
import { findCli } from '../../support/cli-script.ts';
import { RlsClient } from '../../support/clients/rls-client.ts';
import { startInProcessService } from '../../support/in-process-service.ts';
import { describeWithReleased, PREVIOUS_RELEASE } from '../../support/programs.ts';
import { startClusterFixture } from '../../support/redis/cluster-fixture.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { SERVICE_MAIN, startService } from '../../support/service.ts';
import { ensureTimeInWindow } from '../../support/window.ts';
import { type Storage, testStoredData } from './recordings.ts';

const LIMIT = 4;
const limit = (unit: string): string =>
  `rate_limit: { unit: ${unit}, requests_per_unit: ${LIMIT} }`;
const UNITS = ['minute', 'hour', 'day', 'week', 'month', 'year'];
/** Longer than the 6 calls for one counter take. */
const ROOM_SECONDS = 5;

/** Covers every way in which a release builds a key or charges a counter. */
const FILES = {
  'shop.yaml': `domain: shop
descriptors:
${UNITS.map((unit) => `  - { key: ${unit}, ${limit(unit)} }`).join('\n')}
  - { key: plan, value: 'free*', ${limit('day')} }
  - { key: file, value: 'a*', share_threshold: true, ${limit('day')} }
  - key: tenant
    descriptors:
      - { key: 'path', value: '/ö{x}', detailed_metric: true, ${limit('day')} }
`,
  'whole.yaml': `domain: whole
charge: all_or_nothing
descriptors:
  - { key: user, rate_limit: { unit: day, requests_per_unit: 100 } }
  - { key: path, ${limit('day')} }
`,
};
type Requests = readonly (readonly [domain: string, descriptors: string])[];
const REQUESTS: Requests = [
  ...UNITS.map((unit) => ['shop', `${unit}=VALUE`] as const),
  ['shop', 'plan=freeVALUE'],
  ['shop', 'tenant=VALUE,path=/ö{x}'],
  ['shop', `day=${'long'.repeat(400)}VALUE`],
  ['whole', 'path=/VALUE user=VALUE'],
];
/** The limit kinds added in 0.2.0. */
const KINDS = {
  sliding: `rate_limit: { unit: day, requests_per_unit: ${LIMIT}, algorithm: sliding_window }`,
  bucket: `rate_limit: { unit: day, requests_per_unit: ${LIMIT}, algorithm: token_bucket }`,
  places: `concurrent: { requests: ${LIMIT}, expires: 1h }`,
  calendar: `timezone: Asia/Tokyo, rate_limit: { unit: day, requests_per_unit: ${LIMIT}, calendar: true }`,
};
const FILES_WITH_KINDS = {
  ...FILES,
  'kinds.yaml': `domain: kinds
descriptors:
${Object.entries(KINDS)
  .map(([key, definition]) => `  - { key: ${key}, ${definition} }`)
  .join('\n')}
`,
};
const REQUESTS_WITH_KINDS: Requests = [
  ...REQUESTS,
  ...Object.keys(KINDS).map((key) => ['kinds', `${key}=VALUE`] as const),
];

/** Two replicas alternate until the limit of 4 is exhausted. */
const EXPECTED = ['OK 3', 'OK 2', 'OK 1', 'OK 0', 'OVER_LIMIT 0', 'OVER_LIMIT 0'];

function buildRequest(domain: string, text: string, hits = 1): JsonObject {
  const descriptors = text.split(' ').map((descriptor) => ({
    entries: descriptor.split(',').map((entry) => {
      const [key = '', value = ''] = entry.split('=');
      return { key, value };
    }),
    ...(hits < 0 ? { isNegativeHits: true, hitsAddend: String(-hits) } : {}),
  }));
  return { domain, descriptors };
}

/** Returns the code and the first descriptor's remaining quota, such as `OK 3`. */
async function check(client: RlsClient, request: JsonObject, id?: string): Promise<string> {
  const { overallCode, statuses } = await client.decide(request, id);
  return `${overallCode} ${statuses[0]?.limitRemaining ?? 0}`;
}

const { NODE_COMPILE_CACHE } = process.env;
const STREAM = { EVENTS_STREAM: 'weir:events' };

/** Returns the output of that version's `weir events`. */
async function readAuditEvents(
  main: string,
  redis: Readonly<Record<string, string>>,
): Promise<string> {
  const args = [findCli(main), 'events', '--kind', 'audit'];
  const env = { ...redis, ...STREAM, REDIS_SOCKET_TYPE: 'tcp', NODE_COMPILE_CACHE };
  return (await promisify(execFile)(process.execPath, args, { env })).stdout;
}

interface RedisEndpoint extends AsyncDisposable {
  readonly port: number;
}

async function startCluster(): Promise<RedisEndpoint> {
  const fixture = await startClusterFixture({ hasReplicas: false });
  const port = fixture.nodes()[0]?.port as number;
  return { port, [Symbol.asyncDispose]: () => fixture[Symbol.asyncDispose]() };
}

/** Alternates between the two replicas, in both orders. */
async function expectOneCount(
  requests: Requests,
  old: RlsClient,
  current: RlsClient,
): Promise<void> {
  const orders = [
    ['old-first', old, current],
    ['current-first', current, old],
  ] as const;
  for (const [value, first, second] of orders) {
    for (const [domain, text] of requests) {
      const request = buildRequest(domain, text.replaceAll('VALUE', value));
      const answers: string[] = [];
      await ensureTimeInWindow(text.startsWith('minute=') ? 60 : 3600, ROOM_SECONDS);
      for (const _ of EXPECTED) {
        answers.push(await check(answers.length % 2 === 0 ? first : second, request));
      }
      expect(answers, `${value}: ${domain} ${text.slice(0, 40)}`).toEqual(EXPECTED);
    }
  }

  // All values share one counter, and either replica can use the other's refund.
  const file = (name: string, hits?: number) => buildRequest('shop', `file=${name}`, hits);
  expect(await check(old, file('a1'))).toBe('OK 3');
  expect(await check(current, file('a2'))).toBe('OK 2');
  await check(old, file('a3', -2));
  expect(await check(current, file('a4'))).toBe('OK 3');
  await check(current, file('a5', -1));
  expect(await check(old, file('a6'))).toBe('OK 3');

  // A retry on the other replica is not counted again.
  for (const [id, first, second] of orders) {
    const request = buildRequest('shop', `day=retry-${id}`);
    const answers = [await check(first, request, id), await check(second, request, id)];
    expect([...answers, await check(first, request)]).toEqual(['OK 3', 'OK 3', 'OK 2']);
    // The same applies to an explicit default cost and to refunds.
    for (const [name, retried, left] of [
      ['spelled', { ...request, hitsAddend: 1 }, 'OK 1'],
      ['refund', buildRequest('shop', `day=retry-${id}`, -2), 'OK 3'],
    ] as const) {
      await check(first, retried, `${id} ${name}`);
      expect(await check(second, retried, `${id} ${name}`), name).toBe(left);
    }
  }
}

const SETUPS: [string, () => Promise<RedisEndpoint>, Record<string, string>][] = [
  ['a single server', startRedis, {}],
  ['keys of envoyproxy/ratelimit', startRedis, { KEY_FORMAT: 'reference' }],
  ['a cluster', startCluster, { REDIS_TYPE: 'CLUSTER' }],
];

function buildEnv({ port }: RedisEndpoint, settings: Record<string, string>) {
  const address = `127.0.0.1:${port}`;
  // A cluster URL must list two nodes, although one suffices for discovery.
  const isCluster = settings['REDIS_TYPE'] === 'CLUSTER';
  return { ...settings, REDIS_URL: isCluster ? `${address},${address}` : address };
}

function expectOneRedis(releasedMain: string): void {
  const [files, requests] = [FILES_WITH_KINDS, REQUESTS_WITH_KINDS];
  test.each(SETUPS)('%s: enforces one limit across versions', async (_name, start, settings) => {
    await using resources = new AsyncDisposableStack();
    const redis = resources.use(await start());
    const env = buildEnv(redis, settings);
    const startClient = async (main?: string): Promise<RlsClient> => {
      const options = { files, redisPort: redis.port, env: { ...env, ...STREAM }, main };
      const service = resources.use(await startService(options));
      return resources.use(new RlsClient(service.ports.grpc));
    };
    const [current, old] = await Promise.all([startClient(), startClient(releasedMain)]);
    await expectOneCount(requests, old, current);

    // Each version reads the events of both.
    const events = await until(
      () => readAuditEvents(SERVICE_MAIN, env),
      (text) => text.match(/ rules-loaded /g)?.length === 2,
    );
    expect(await readAuditEvents(releasedMain, env)).toBe(events);
  });
}

describeWithReleased(PREVIOUS_RELEASE, 'one Redis with replicas of two versions', expectOneRedis);

/** A minute could end during the restart. */
const STORED_REQUESTS = REQUESTS_WITH_KINDS.filter(([, text]) => !text.startsWith('minute='));

for (const [name, settings] of [
  ['counters', {}],
  ['reference-counters', { KEY_FORMAT: 'reference' }],
  ['cluster-counters', {}],
] as const) {
  const expectAnswers = async (
    start: typeof startInProcessService,
    { redisPort, env }: Storage,
    requests: Requests,
    expected: string,
  ): Promise<void> => {
    const options = { files: FILES_WITH_KINDS, redisPort, env: { ...env, ...settings } };
    await using service = await start(options);
    using client = new RlsClient(service.ports.grpc);
    for (const [domain, text] of requests)
      expect(await check(client, buildRequest(domain, text)), text).toBe(expected);
  };
  testStoredData(`its ${name} are continued`, {
    name,
    isCluster: name === 'cluster-counters',
    write: (storage, main) =>
      expectAnswers(
        (options) => startService({ ...options, main }),
        storage,
        STORED_REQUESTS,
        'OK 3',
      ),
    open: (storage, release) => {
      const stored = STORED_REQUESTS.filter(
        ([domain]) => domain !== 'kinds' || release !== '0.1.0',
      );
      return expectAnswers(startInProcessService, storage, stored, 'OK 2');
    },
  });
}
