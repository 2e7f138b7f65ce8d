/** What is billed for calls that Envoy abandons or repeats. */
import { Redis } from 'ioredis';
import { expect, onTestFinished, test } from 'vitest';
import { runAdminCli, startOwnRedis } from '../../support/admin-replica.ts';
import { freePort } from '../../support/free-ports.ts';
import { describeWithEnvoy } from '../../support/programs.ts';
import { buildLoadAssignment, configureFilter } from '../../support/servers/adapt-bootstrap.ts';
import { startForwarder } from '../../support/servers/forwarder.ts';
import { ensureTimeInWindow } from '../../support/window.ts';
import { LONG_REDIS_TIMEOUT, startDeployment } from './deployment.ts';
import { hangUp } from './hang-up.ts';

const formatLimits = (limit = 1_000_000): string =>
  `domain: shop\ndescriptors:\n  - { key: customer, rate_limit: { name: billed, requests_per_unit: ${limit}, unit: month, starts_on: 1, keep_periods: 3 } }\n`;
const PER_TRY_TIMEOUT = 'x-envoy-upstream-rq-per-try-timeout-ms';
const ACME = { 'x-customer': 'acme' };

describeWithEnvoy('usage through Envoy', (envoyPath) => {
  async function deploy(filter: object, env = {}, cluster = {}, limit?: number) {
    await ensureTimeInWindow(86_400, 120);
    const redis = await startOwnRedis();
    const admin = { ADMIN_PORT: String(await freePort()) };
    const deployment = await startDeployment({
      envoyPath,
      limits: formatLimits(limit),
      redisUrl: `127.0.0.1:${redis.port}`,
      replicas: 2,
      cluster,
      env: (index) => ({ ...env, ...(index === 0 && admin) }),
      adapt: (bootstrap) => configureFilter(bootstrap, filter),
    });
    onTestFinished(async () => await deployment[Symbol.asyncDispose]());
    /** Stops both replicas first, so that nothing is pending. */
    const list = async (accept = ',unread_responses=0') => {
      await deployment.replicas[1]?.stop();
      await deployment.restart(0);
      const [code, ...lines] = await runAdminCli(
        admin,
        `usage shop --limit billed --json --strict --accept partial_period${accept}`.split(' '),
      );
      const [row] = JSON.parse(lines.filter((line) => !line.startsWith('weir:')).join('')).usages;
      return { code, row, text: lines.join('\n') };
    };
    return { ...deployment, list, redis, redisPort: redis.port, admin };
  }

  /** Weir answers in time even without Redis, so only the network can make Envoy time out. */
  async function deployBehindNetwork(filter: object, limit?: number) {
    const network = await startForwarder(0);
    onTestFinished(async () => await network[Symbol.asyncDispose]());
    const cluster = { load_assignment: buildLoadAssignment('weir', [network.port]) };
    const deployment = await deploy(filter, LONG_REDIS_TIMEOUT, cluster, limit);
    network.target = deployment.replicas[0]?.ports.grpc ?? 0;
    /** Must be Envoy's first calls, because the network holds only new connections. */
    const sendDelayed = async (count: number): Promise<void> => {
      network.holdsResponses = true;
      await Promise.all(Array.from({ length: count }, () => deployment.envoy.get('/', ACME)));
      network.releaseResponses();
    };
    return { ...deployment, sendDelayed };
  }

  const addCallHeader = (key: string, value: string, more = {}) => {
    const initial_metadata = [{ key, value }];
    const grpc_service = { envoy_grpc: { cluster_name: 'weir' }, initial_metadata, ...more };
    return { rate_limit_service: { transport_api_version: 'V3', grpc_service } };
  };

  test('requests that failed while a replica was paused are shown as unread', async () => {
    const { envoy, replicas, application, list } = await deploy({
      failure_mode_deny: true,
      timeout: '1s',
    });
    await envoy.statuses(20, '/', ACME);
    replicas[1]?.child.signal('SIGSTOP');
    await Promise.all(Array.from({ length: 64 }, () => envoy.get('/', ACME)));
    replicas[1]?.child.signal('SIGCONT');
    await envoy.statuses(20, '/', ACME);
    const { code, row, text } = await list();
    expect([code, row.allowed - row.unread]).toEqual([1, application.served]);
    expect(text).toContain(`note unread_responses (${row.unread} hits in 1 row)`);
    expect(text).toContain(`add --accept unread_responses=${row.unread}`);
  });

  test('a client that hangs up is not billed, but counts toward the limit', async () => {
    const { envoy, application, redis, list, admin } = await deploy({}, LONG_REDIS_TIMEOUT);
    await envoy.statuses(1, '/', ACME);
    redis.freeze();
    for (let client = 0; client < 5; client++) await hangUp(envoy, 'acme');
    redis.thaw();
    const { code, row } = await list();
    expect([code, application.served, row.unread]).toEqual([0, 1, undefined]);
    expect(row).toMatchObject({ used: 6, allowed: 1, refunded: 0, canceled: 5 });
    // The previous release's CLI would fail on a new code in `notes`.
    expect(row.notes).toEqual(['partial_period']);
    const command = 'usage shop --limit billed --format csv --strict --accept partial_period';
    const exportCsv = (bound: number) =>
      runAdminCli(admin, `${command},canceled_hits=${bound}`.split(' '));
    const [passed, failed] = [await exportCsv(5), await exportCsv(4)];
    expect([passed[0], passed[2]]).toEqual([
      0,
      expect.stringContaining(',partial_period canceled_hits=5,'),
    ]);
    expect([failed[0], failed.at(-1)]).toEqual([
      1,
      expect.stringContaining('add --accept canceled_hits=5'),
    ]);
  });

  test('a per-try timeout long before the deadline is billed, because Envoy fails open', async () => {
    const filter = addCallHeader(PER_TRY_TIMEOUT, '2000');
    const { application, sendDelayed, list } = await deployBehindNetwork(filter);
    await sendDelayed(4);
    const { code, row } = await list('');
    expect([code, application.served, row]).toMatchObject([0, 4, { allowed: 4, unread: 4 }]);
    expect(row.notes).toContain('unread_responses');
  });

  test('a retry after a per-try timeout is billed again, and the note says to set a bound', async () => {
    const retry_policy = { retry_on: 'reset', num_retries: 1 };
    const filter = addCallHeader(PER_TRY_TIMEOUT, '1000', { retry_policy });
    const { application, sendDelayed, list } = await deployBehindNetwork(filter);
    await sendDelayed(4);
    const { code, row, text } = await list();
    expect([code, application.served, row]).toMatchObject([1, 4, { allowed: 8, unread: 8 }]);
    expect(text).toMatch(/per-try timeout.*give --strict a bound/);
  });

  test('a rejection that arrives too late is served, and `rejected` bounds the loss', async () => {
    const { application, sendDelayed, list } = await deployBehindNetwork({ timeout: '2s' }, 3);
    await sendDelayed(8);
    const { row } = await list();
    expect([application.served, row]).toMatchObject([8, { allowed: 3, rejected: 5 }]);
  });

  test('a retry with an idempotency key is billed once, and adds to the total once', async () => {
    const filter = addCallHeader('idempotency-key', 'always-the-same');
    const { envoy, list, redisPort } = await deploy(filter, LONG_REDIS_TIMEOUT);
    await envoy.statuses(6, '/', ACME);
    expect(await list()).toMatchObject({ code: 0, row: { allowed: 1 } });
    const redis = new Redis({ host: '127.0.0.1', port: redisPort });
    await redis.del(await redis.keys('usage,allowed,*')).finally(() => redis.disconnect());
    expect((await list()).text).toContain('note data_loss (1 hit)');
  });
});
