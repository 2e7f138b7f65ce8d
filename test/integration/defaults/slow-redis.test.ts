/** With default settings, served, counted and billed hits agree although Redis is distant, stalls or fails. */
import { expect, test } from 'vitest';
import { runAdminCli } from '../../support/admin-replica.ts';
import { RlsClient } from '../../support/clients/rls-client.ts';
import { freePort } from '../../support/free-ports.ts';
import { describeWithEnvoy } from '../../support/programs.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { formatRequest } from '../../support/replica-pair.ts';
import { DistantLink } from '../../support/servers/distant-link.ts';
import { isListening, type Service } from '../../support/service.ts';
import { pause, until } from '../../support/waiting.ts';
import { ensureTimeInWindow } from '../../support/window.ts';
import { type DeploymentOptions, startDeployment } from './deployment.ts';

const limits = `domain: shop
customer_key: customer
charge: all_or_nothing
costs: upfront
descriptors:
  - key: user
    rate_limit: { unit: year, requests_per_unit: 30 }
  - key: customer
    rate_limit: { name: monthly, unit: month, starts_on: 1, requests_per_unit: 100, keep_periods: 3 }
  - key: tokens
    rate_limit: { unit: day, requests_per_unit: 10000, algorithm: sliding_window }
  - key: tenant
    concurrent: { requests: 10, expires: 10m }
`;

/** Negative hits are a refund. */
async function call(replica: Service, descriptor: string, hits: number) {
  using client = new RlsClient(replica.ports.grpc, 10_000);
  return await client.decide(JSON.parse(formatRequest('shop', `${descriptor}@${hits}`)));
}

describeWithEnvoy('a Redis 14 ms away, with default settings', (envoyPath) => {
  async function start(options: Partial<DeploymentOptions>) {
    await ensureTimeInWindow(86_400, 120);
    await using stack = new AsyncDisposableStack();
    const redis = stack.use(await startRedis());
    const link = stack.use(await DistantLink.start(redis.port, 14));
    // The admin port only serves to read the bill.
    const admin = { ADMIN_PORT: String(await freePort()) };
    const deployment = stack.use(
      await startDeployment({
        envoyPath,
        limits,
        redisUrl: `127.0.0.1:${link.port}`,
        env: (index) => (index === 1 ? admin : {}),
        ...options,
      }),
    );
    for (const replica of deployment.replicas)
      await expect.poll(() => replica.metric('weir_local_share_replicas')).toBe(options.replicas);
    const readUsage = async () => {
      const [, header = '', ...rows] = await runAdminCli(
        admin,
        'usage shop --limit monthly --format csv'.split(' '),
      );
      const sum = (column: string): number =>
        rows.reduce(
          (total, row) => total + Number(row.split(',')[header.split(',').indexOf(column)] ?? 0),
          0,
        );
      return { counted: sum('used'), billed: sum('allowed') };
    };
    const [a, b] = deployment.replicas as [Service, Service];
    const resources = stack.move();
    return {
      ...deployment,
      redis,
      a,
      b,
      readUsage,
      [Symbol.asyncDispose]: () => resources.disposeAsync(),
    };
  }

  test('one of three replicas allows the whole limit, also while Redis is frozen', async () => {
    await using fixture = await start({ replicas: 3, calledReplicas: 1 });
    await fixture.envoy.statuses(40, '/', { 'x-user': 'ann' });
    expect([fixture.application.served, await fixture.countFailedOpen()]).toEqual([30, 0]);

    await call(fixture.a, 'customer=spent', 100);
    fixture.redis.freeze();
    expect((await call(fixture.a, 'customer=big', 100)).overallCode).toBe('OK');
    for (const customer of ['big', 'spent']) {
      const { overallCode, statuses } = await call(fixture.a, `customer=${customer}`, 1);
      expect(overallCode).toBe('OVER_LIMIT');
      expect(Number.parseInt(statuses[0]?.durationUntilReset ?? '', 10)).toBeGreaterThan(5);
    }
  });

  test('stalls and a rolling restart under traffic lose no hit', async () => {
    await using fixture = await start({ replicas: 2 });
    const done = new AbortController();
    const traffic = Array.from({ length: 4 }, async (_, client) => {
      for (let sent = 0; !done.signal.aborted; sent++) {
        await fixture.envoy.get('/', { 'x-customer': `c${client}-${sent % 100}` });
        await pause(20);
      }
    });
    const serveMore = (served = fixture.application.served) =>
      expect.poll(() => fixture.application.served).toBeGreaterThanOrEqual(served + 40);
    for (const [index, stallMs] of [50, 400, 1500].entries()) {
      await serveMore();
      fixture.redis.freeze();
      await pause(stallMs);
      fixture.redis.thaw();
      if (index > 0) await fixture.restart(index - 1);
    }
    await serveMore();
    done.abort();
    await Promise.all(traffic);
    const { served } = fixture.application;
    expect(await fixture.countFailedOpen()).toBe(0);
    await until(fixture.readUsage, ({ counted, billed }) => Math.min(counted, billed) >= served);
    expect(await fixture.readUsage()).toEqual({ counted: served, billed: served });
  });

  test('a replica that stops during a stall writes its hits, refunds and usage first', async () => {
    await using fixture = await start({ replicas: 2, calledReplicas: 1 });
    const acme = { 'x-customer': 'acme' };
    await fixture.envoy.get('/', acme);
    for (const _ of [1, 2]) await call(fixture.a, 'tokens=acme', 4000);
    fixture.redis.freeze();
    for (const _ of [1, 2]) await call(fixture.a, 'tokens=acme,weir_cost=reported', -3500);
    await fixture.envoy.statuses(20, '/', acme);
    const stopped = fixture.a.stop();
    await expect.poll(() => isListening(fixture.a.ports.grpc)).toBe(false);
    await pause(300);
    fixture.redis.thaw();
    expect(await stopped).toMatchObject({ code: 0 });
    expect(await fixture.readUsage()).toEqual({ counted: 21, billed: 21 });
    expect((await call(fixture.b, 'tokens=acme', 0)).statuses[0]?.limitRemaining).toBe(9000);
  });

  test('during an outage, one request in flight is allowed wherever its release arrives', async () => {
    await using fixture = await start({ replicas: 2 });
    await fixture.redis.kill();
    for (let request = 0; request < 50; request++) {
      const { overallCode, dynamicMetadata } = await call(fixture.a, 'tenant=acme', 1);
      expect(overallCode).toBe('OK');
      await call(
        request % 3 === 0 ? fixture.a : fixture.b,
        `tenant=acme,weir_place=${dynamicMetadata?.['weir_place']}`,
        -1,
      );
    }
  });
});
