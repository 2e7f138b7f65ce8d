/** A replica with IAM authentication, against imitations of STS and ElastiCache on loopback. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { fileURLToPath } from 'node:url';
import { Redis } from 'ioredis';
import { expect, onTestFinished, test } from 'vitest';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { freePort } from '../../support/free-ports.ts';
import { type AwsMock, startAwsMock } from '../../support/servers/aws-mock.ts';
import { spawnService } from '../../support/service.ts';
import { pause } from '../../support/waiting.ts';

const FILES = {
  'shop.yaml': `domain: shop
descriptors: [{ key: user, rate_limit: { unit: year, requests_per_unit: 100 } }]`,
};
const LIFETIME_MS = 3000;

async function startAws(): Promise<AwsMock> {
  const aws = await startAwsMock();
  onTestFinished(() => aws.close());
  return aws;
}

/** Accepts every token, except while `logins.isExpired` is set. */
async function startCache() {
  const { port } = await startOwnRedis();
  const admin = new Redis(port, '127.0.0.1');
  await admin.acl('SETUSER', 'weir', 'on', 'nopass', '~*', '+@all');
  const logins = { isExpired: false, expiredCount: 0 };
  const front = createServer((client) => {
    const server = connect(port, '127.0.0.1');
    for (const socket of [client, server]) socket.on('error', () => {});
    client.once('close', () => server.destroy());
    server.pipe(client);
    client.on('data', (bytes) => {
      if (!(logins.isExpired && bytes.includes('X-Amz-Credential')))
        return void server.write(bytes);
      logins.expiredCount += 1;
      client.write('-WRONGPASS invalid username-password pair\r\n');
    });
  });
  await once(front.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => {
    admin.disconnect();
    front.close();
  });
  return { port: (front.address() as AddressInfo).port, admin, logins };
}

async function startReplica(aws: AwsMock, redisPort: number) {
  const env = {
    ...aws.env,
    AWS_SHARED_CREDENTIALS_FILE: '{dir}/absent',
    AWS_CONFIG_FILE: '{dir}/absent',
    AWS_ROLE_ARN: 'arn:aws:iam::123456789012:role/weir',
    // The imitation accepts any text as a token.
    AWS_WEB_IDENTITY_TOKEN_FILE: fileURLToPath(new URL('../../../.gitignore', import.meta.url)),
    REDIS_AWS_IAM_AUTH: 'true',
    REDIS_AWS_IAM_CACHE_NAME: 'orders',
    REDIS_AWS_IAM_USER_ID: 'weir',
    REDIS_AWS_IAM_REGION: 'eu-central-1',
  };
  const service = await spawnService({ files: FILES, redisPort, env });
  onTestFinished(() => service[Symbol.asyncDispose]());
  return { service, getReady: () => service.get('http', '/ready').catch(() => 'starting\n') };
}

test.each([
  ['reachable', async () => (await startCache()).port],
  ['unreachable', freePort],
])(
  'with a silent STS and a %s cache, a replica is never ready until STS responds',
  async (_, getPort) => {
    const aws = await startAws();
    aws.behavior.state = 'silent';
    const { service, getReady } = await startReplica(aws, await getPort());
    const responses = new Set<string>(['starting\n']);
    const probeAndReadLog = async (): Promise<string> => {
      responses.add(await getReady());
      return service.child.output;
    };
    await expect.poll(probeAndReadLog).toContain('no AWS credentials (no response in 5 s)');
    expect([...responses]).toEqual(['starting\n', expect.stringContaining('no AWS credentials')]);
    aws.behavior.state = 'working';
    await expect.poll(getReady).toBe('OK');
  },
);

test('after STS fails with expired credentials, Weir names the lookup and recovers with STS', async () => {
  const [aws, cache] = await Promise.all([startAws(), startCache()]);
  aws.behavior.lifetimeMs = LIFETIME_MS;
  const { service, getReady } = await startReplica(aws, cache.port);
  await expect.poll(getReady).toBe('OK');
  aws.behavior.state = 'failing';
  await pause(LIFETIME_MS);
  cache.logins.isExpired = true;
  await cache.admin.call('CLIENT', 'KILL', 'USER', 'weir');
  await expect.poll(() => service.child.output).toContain('no AWS credentials (STS is down');
  expect(await getReady()).toBe('OK');
  cache.logins.isExpired = false;
  aws.behavior.state = 'working';
  await expect.poll(() => service.metricSum('weir_redis_reconnects_total')).toBeGreaterThan(0);
  const body = '{"domain":"shop","descriptors":[{"entries":[{"key":"user","value":"ann"}]}]}';
  for (let request = 0; request < 10; request += 1)
    await fetch(`http://127.0.0.1:${service.ports.http}/json`, { method: 'POST', body });
  expect(await cache.admin.get('y4:shop,4:user=ann')).toBe('10');
  expect(cache.logins.expiredCount).toBe(0);
  expect(service.child.output).not.toContain('REDIS_AUTH');
});
