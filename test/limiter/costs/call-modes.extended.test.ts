/** CHECK and CONSUME during an outage, with a dead shard and in a flood. A cheaper test is test/limiter/costs/call-modes.test.ts. */
import { expect, test } from 'vitest';
import { SHOULD_RATE_LIMIT } from '../../../src/protocol/handlers/should-rate-limit.ts';
import { waitForClosedBreakers } from '../../faults/harness.ts';
import { RestartableRedis } from '../../faults/restartable-redis.ts';
import { H2cConnection, STREAM_RESET } from '../../support/clients/h2c-connection.ts';
import { requestBytes } from '../../support/clients/request-bytes.ts';
import { RlsClient } from '../../support/clients/rls-client.ts';
import { startClusterFixture } from '../../support/redis/cluster-fixture.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { formatRequest } from '../../support/replica-pair.ts';
import { type Service, startService } from '../../support/service.ts';
import { ensureTimeInWindow } from '../../support/window.ts';

const files = {
  'shop.yaml': `domain: shop
descriptors:
  - { key: plain, rate_limit: { unit: year, requests_per_unit: 100 } }
  - { key: bucket, rate_limit: { unit: day, requests_per_unit: 100, algorithm: token_bucket } }
  - { key: sliding, rate_limit: { unit: day, requests_per_unit: 100, algorithm: sliding_window } }
  - { key: roomy, rate_limit: { unit: year, requests_per_unit: 100000000 } }
`,
};
const KEYS = ['plain', 'bucket', 'sliding'];
const build = (text: string) => JSON.parse(formatRequest('shop', text));

/** Resolves to the code and the quota that is left. */
async function send(service: Service, text: string): Promise<string> {
  using client = new RlsClient(service.ports.grpc);
  const { overallCode, statuses } = await client.decide(build(text));
  return `${overallCode} ${statuses[0]?.limitRemaining ?? 0}`;
}

test('in an outage, a CHECK sees what another replica has consumed, and Redis gets it later', async () => {
  await using redis = await RestartableRedis.create();
  await redis.start();
  await using a = await startService({ files, redisPort: redis.port });
  await using b = await startService({ files, redisPort: redis.port });
  for (const service of [a, b])
    await expect.poll(() => service.metricSum('weir_store_replicas')).toBe(2);
  await redis.kill();
  for (const key of KEYS) {
    expect(await send(a, `CHECK ${key}=ann@70`)).toBe('OK 100');
    await send(b, `CONSUME ${key}=ann@70`);
    await expect.poll(() => send(a, `CHECK ${key}=ann@31`)).toBe('OVER_LIMIT 30');
    expect(await send(a, `CHECK ${key}=ann@30`)).toBe('OK 30');
    await send(b, `CONSUME ${key}=bob@130`);
  }
  await redis.start();
  for (const service of [a, b]) await waitForClosedBreakers(service);
  // A new replica has no local counts.
  await using c = await startService({ files, redisPort: redis.port });
  for (const key of KEYS) {
    await expect.poll(() => send(c, `CHECK ${key}=ann@31`)).toBe('OVER_LIMIT 30');
    expect(await send(c, `CONSUME ${key}=bob@-40`)).toBe('OK 10');
  }
});

test('with a dead shard, the modes hold for the counters of every shard', async () => {
  await ensureTimeInWindow(86_400, 60);
  await using cluster = await startClusterFixture({ primaries: 3, hasReplicas: false });
  const nodes = await cluster.primaries();
  const env = { REDIS_TYPE: 'CLUSTER', REDIS_URL: nodes.map(({ address }) => address).join() };
  await using service = await startService({ files, redisPort: nodes[0]?.port, env });
  const clients = KEYS.flatMap((key) => Array.from({ length: 8 }, (_, id) => `${key}=${id}`));
  const format = (mode: string, cost: number) =>
    `${mode} ${clients.map((client) => `${client}@${cost}`).join(' + ')}`;
  await send(service, format('CONSUME', 30));
  await nodes[1]?.kill();
  await send(service, format('CONSUME', 40));
  for (const client of clients) {
    expect(await send(service, `CHECK ${client}@30`), client).toBe('OK 30');
    expect(await send(service, `CHECK ${client}@31`), client).toBe('OVER_LIMIT 30');
  }
  expect(await send(service, format('CHECK', 30))).toBe('OK 30');
  expect(await service.metricSum('weir_degraded_charges_total')).toBeGreaterThan(0);
});

test('a flood sheds no CONSUME, and a rejected CHECK is reused', async () => {
  await using redis = await startRedis();
  const env = { GRPC_OVERLOAD_CONTROL: 'true' };
  await using service = await startService({ files, redisPort: redis.port, env });
  await send(service, 'CONSUME plain=ann@97');
  const texts = ['CONSUME roomy=ann', 'CHECK plain=ann@4 + roomy=bob', 'roomy=eve'];
  const messages = texts.map((text) => requestBytes(build(text)));
  const consumeStatuses: number[] = [];
  const state = { isFlooding: true };
  const flood = async (): Promise<void> => {
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const pending = new Map<number, number>();
    let calls = 0;
    const fill = (): void => {
      for (; state.isFlooding && connection.hasCapacity; calls++) {
        const index = calls % 20 === 0 ? 0 : 1 + (calls % 2);
        pending.set(connection.call(index), index);
      }
      connection.flush();
      if (!state.isFlooding && ![...pending.values()].includes(0)) resolve();
    };
    const onEnd = (stream: number, status: number): void => {
      if (pending.get(stream) === 0) consumeStatuses.push(status);
      pending.delete(stream);
    };
    const connection = new H2cConnection(
      {
        port: service.ports.grpc,
        path: SHOULD_RATE_LIMIT,
        messages,
        fields: [['grpc-timeout', '20m']],
      },
      { onMessage: () => {}, onEnd, onReadComplete: fill, onClose: reject },
    );
    await connection.ready;
    fill();
    await promise.finally(() => connection.close());
  };
  const floods = Promise.all(Array.from({ length: 8 }, flood));
  try {
    for (const how of ['no_turn', 'repeated'])
      await expect
        .poll(() => service.metric(`weir_calls_shed_total{how="${how}"}`))
        .toBeGreaterThan(1000);
  } finally {
    state.isFlooding = false;
  }
  await floods;
  // A call that is counted after its deadline gets a reset instead of a response.
  expect(consumeStatuses.filter((status) => status !== 0 && status !== STREAM_RESET)).toEqual([]);
  await expect
    .poll(() => send(service, 'CHECK roomy=ann'))
    .toBe(`OK ${1e8 - consumeStatuses.length}`);
});
