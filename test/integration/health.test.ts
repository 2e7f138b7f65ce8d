/** Tests the health responses that docs/reference/http.md documents. */
import { expect, onTestFinished, test } from 'vitest';
import { until } from '../support/child.ts';
import { RlsClient } from '../support/clients/rls-client.ts';
import { freePort } from '../support/free-ports.ts';
import { startInProcessService } from '../support/in-process-service.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import {
  type BaseService,
  isListening,
  type ServiceOptions,
  spawnService,
} from '../support/service.ts';

const GOOD =
  'domain: shop\ndescriptors: [{key: user, rate_limit: {unit: hour, requests_per_unit: 9}}]\n';
const BAD = 'domain: shop\ndescriptors:\n\t- key: user\n';
const NO_LIMITS = 'no limits are loaded: see the log, or run `weir check`\n';

async function start(options: ServiceOptions): Promise<BaseService> {
  const service = await startInProcessService(options);
  onTestFinished(() => service[Symbol.asyncDispose]());
  return service;
}

/** Returns `/healthcheck`, `/ready` and the gRPC health of both service names. */
async function readHealth({ ports }: BaseService): Promise<string[]> {
  const fetchStatus = async (path: string): Promise<string> => {
    const response = await fetch(`http://127.0.0.1:${ports.http}${path}`);
    return `${response.status} ${await response.text()}`;
  };
  using client = new RlsClient(ports.grpc);
  return [
    await fetchStatus('/healthcheck'),
    await fetchStatus('/ready'),
    String(await client.health('')),
    String(await client.health('ratelimit')),
  ];
}

const HEALTHY = ['200 OK', '200 OK', 'SERVING', 'SERVING'];
const WITHOUT_RULES = ['200 OK', `500 ${NO_LIMITS}`, 'NOT_SERVING', 'NOT_SERVING'];
/** An empty directory is not an error, so gRPC health stays SERVING as in envoyproxy/ratelimit. */
const WITHOUT_FILES = ['200 OK', `500 ${NO_LIMITS}`, 'SERVING', 'SERVING'];
const REQUIRED_RULES_MISSING = ['500 ', `500 ${NO_LIMITS}`, 'NOT_SERVING', 'NOT_SERVING'];
const NEEDS_RULES = { HEALTHY_WITH_AT_LEAST_ONE_CONFIG_LOADED: 'true' };

test.each<[string, ServiceOptions, string[]]>([
  ['valid limits', { files: { a: GOOD } }, HEALTHY],
  [
    'one invalid and one valid domain',
    { files: { a: GOOD, b: 'domain: x\nfoo: 1\n' } },
    HEALTHY.with(1, expect.stringMatching(/^500 the limits file \S+\/b is invalid/)),
  ],
  ['an empty directory', {}, WITHOUT_FILES],
  ['an empty directory, when limits are required', { env: NEEDS_RULES }, REQUIRED_RULES_MISSING],
  ['a directory that does not exist', { env: { RUNTIME_APPDIRECTORY: 'none' } }, WITHOUT_RULES],
  ['only invalid files', { files: { a: BAD } }, WITHOUT_RULES],
  [
    'only invalid files, when limits are required',
    { files: { a: BAD }, env: NEEDS_RULES },
    REQUIRED_RULES_MISSING,
  ],
  ['valid limits, when limits are required', { files: { a: GOOD }, env: NEEDS_RULES }, HEALTHY],
])('%s', async (_name, options, expected) => {
  expect(await readHealth(await start(options))).toEqual(expected);
});

test('becomes ready with its first rules and stays ready when the last file is removed', async () => {
  const service = await start({ files: { a: BAD } });
  expect(await readHealth(service)).toEqual(WITHOUT_RULES);
  service.write('a', GOOD);
  await expect.poll(() => service.get('http', '/ready')).toBe('OK');
  expect(await readHealth(service)).toEqual(HEALTHY);
  service.write('a', BAD);
  await expect.poll(() => service.metric('weir_limits_problems')).toBeGreaterThan(0);
  expect(await readHealth(service)).toEqual(HEALTHY);
  service.write('a', GOOD);
  await expect.poll(() => service.metric('weir_limits_problems')).toBe(0);
  service.write('a', null);
  await expect.poll(() => service.metric('weir_limits_problems')).toBeGreaterThan(0);
  expect(await readHealth(service)).toEqual(HEALTHY);
});

test('stays healthy without Redis unless configured otherwise', async () => {
  const redisPort = await freePort();
  const files = { a: GOOD };
  expect(await readHealth(await start({ files, redisPort }))).toEqual(HEALTHY);
  const env = { REDIS_HEALTH_CHECK_ACTIVE_CONNECTION: 'true' };
  expect(await readHealth(await start({ files, redisPort, env }))).toEqual([
    '500 ',
    '500 no connection to Redis\n',
    'NOT_SERVING',
    'NOT_SERVING',
  ]);
});

test('reports the same health with several workers', async () => {
  await using redis = await startRedis();
  await using service = await spawnService({ redisPort: redis.port, env: { WORKERS: '2' } });
  await service.child.ready(() => isListening(service.ports.grpc), 60_000);
  expect(await readHealth(service)).toEqual(WITHOUT_FILES);
  service.write('a', GOOD);
  await until(async () => (await readHealth(service)).join() === HEALTHY.join(), Boolean);
});
