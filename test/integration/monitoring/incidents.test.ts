/** Stages incidents with a real Weir, Redis and Envoy, and checks which alerts fire and what the dashboards show. */
import { Redis } from 'ioredis';
import { expect, test } from 'vitest';
import { PROBLEM_KINDS, type ProblemKind } from '../../../src/core/problem-kinds.ts';
import { runAdminCli } from '../../support/admin-replica.ts';
import { EVENT_MS_MAX, until } from '../../support/child.ts';
import { freePort } from '../../support/free-ports.ts';
import { describeWithEnvoy, describeWithPrometheus } from '../../support/programs.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { DistantLink } from '../../support/servers/distant-link.ts';
import type { Service } from '../../support/service.ts';
import { expectTiming } from '../../support/timing.ts';
import {
  type Deployment,
  type DeploymentOptions,
  startDeployment,
} from '../defaults/deployment.ts';
import { listPanelQueries } from './queries.ts';
import { type Expectation, type Phase, parsePage, replay } from './replay.ts';

interface Stage extends Deployment {
  readonly weir: Service;
  readonly redis: Redis;
  readonly adminPort: string;
}

interface Incident {
  readonly name: string;
  readonly options?: (freePort: string) => Partial<Omit<DeploymentOptions, 'env'>> & {
    readonly env?: Record<string, string>;
  };
  readonly redisDelayMs?: number;
  readonly begin?: (stage: Stage) => Promise<unknown>;
  /** One minute's worth of requests before the incident. */
  readonly usual?: (stage: Stage) => Promise<unknown>;
  /** One minute's worth of requests during the incident. */
  readonly traffic?: (stage: Stage) => Promise<unknown>;
  /** The minutes before and after the incident begins. Defaults to 5 and 20. */
  readonly minutes?: readonly [number, number];
  /** Every alert that fires at any time. */
  readonly alerts: readonly string[];
  /** What the log and the panel Problems report. */
  readonly problems?: readonly ProblemKind[];
  /** One of the panel's queries meets the condition, for a series with this label. */
  readonly panel?: readonly [title: string, condition: string, label: string];
}

const buildLimits = (amount: string, key = 'user'): string =>
  `domain: shop\ndescriptors: [{ key: ${key}, rate_limit: { unit: year, requests_per_unit: ${amount} } }]`;

const send =
  (header: string, getValue = (n: number) => `u${n}`) =>
  async ({ envoy }: Stage) => {
    for (let n = 0; n < 40; n++) await envoy.get('/', { [header]: getValue(n) });
  };
const sendUsual = send('x-user');
const sendSteady = send('x-user', () => 'steady');
const STEADY_RULE =
  '{ key: user, value: steady, rate_limit: { unit: year, requests_per_unit: 1000 } }';

const edit =
  (amount: string) =>
  async ({ weir }: Stage) => {
    weir.write('shop.yaml', buildLimits(amount));
    await until(
      () => weir.child.output,
      (log) => log.includes('msg="limits loaded" version=2'),
    );
  };

const override =
  (args: string) =>
  ({ adminPort }: Stage) =>
    runAdminCli({ ADMIN_PORT: adminPort }, `override set shop ${args} --reason test`.split(' '));

async function evict(stage: Stage): Promise<void> {
  await sendUsual(stage);
  await stage.redis.config('SET', 'maxmemory-policy', 'volatile-ttl');
  for (const bytes of [1, 0]) await stage.redis.config('SET', 'maxmemory', bytes);
}

const TLS_SOCKET = {
  name: 'tls',
  typed_config: {
    '@type': 'type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext',
  },
};

function buildAssignment(port: string): object {
  const endpoint = {
    address: { socket_address: { address: '127.0.0.1', port_value: Number(port) } },
  };
  return { cluster_name: 'weir', endpoints: [{ lb_endpoints: [{ endpoint }] }] };
}

const INCIDENTS: readonly Incident[] = [
  {
    name: 'an edit rejects every client',
    options: () => ({ replicas: 2, calledReplicas: 1 }),
    begin: edit('1'),
    minutes: [5, 7],
    alerts: ['WeirRejectsManyClients'],
    problems: ['mass_rejections'],
    panel: ['Rejected clients', '== 40', 'rule="user"'],
  },
  {
    name: 'an edit locks out every client, with workers',
    options: () => ({ env: { WORKERS: '2' } }),
    begin: edit('1, block_for: 1h'),
    alerts: ['WeirRejectsManyClients', 'WeirProblem'],
    problems: ['mass_rejections', 'mass_lockouts'],
    panel: ['Locked-out clients', '>= 20', 'rule="user"'],
  },
  {
    name: 'a mistyped descriptor key',
    traffic: send('x-customer'),
    alerts: ['WeirProblem'],
    problems: ['unknown_keys'],
    panel: ['Unmatched descriptors by domain', '> 0', 'domain="shop"'],
  },
  {
    name: 'a route no longer sends its descriptor',
    options: () => ({ limits: buildLimits('1000').replace('[', `[${STEADY_RULE}, `) }),
    usual: (stage) => sendSteady(stage).then(() => sendUsual(stage)),
    traffic: (stage) => sendSteady(stage).then(() => send('x-other')(stage)),
    minutes: [40, 20],
    alerts: ['WeirRuleQuiet'],
    panel: ['Firing alerts', '== 1', 'alertname="WeirRuleQuiet"'],
  },
  {
    name: 'Redis evicts counters',
    traffic: evict,
    minutes: [5, 3],
    alerts: ['WeirCountsLost', 'WeirRedisForgot'],
    problems: ['evictions', 'hits_lost'],
  },
  {
    name: 'a forgotten --mode open',
    options: (port) => ({ env: { ADMIN_PORT: port } }),
    begin: override('--mode open --for 24h'),
    alerts: ['WeirProblem'],
    problems: ['mode_override'],
    panel: ['Peak utilization by limit', '== 1000', 'mode="open"'],
  },
  {
    name: 'a forgotten SHADOW_MODE',
    options: () => ({ env: { SHADOW_MODE: 'true' } }),
    begin: edit('1'),
    alerts: ['WeirProblem'],
    problems: ['shadow_mode'],
    panel: ['Clients over a shadow limit', '== 40', 'rule="user"'],
  },
  {
    name: 'Envoy uses HTTP/1, for a cluster with dots in its name',
    options: () => ({
      cluster: { http2_protocol_options: undefined },
      adapt: ({ static_resources: { clusters } }) => {
        for (const cluster of clusters)
          Object.assign(cluster, { alt_stat_name: `${cluster.name}.example.com` });
      },
    }),
    alerts: ['WeirBypassed', 'WeirProblem'],
    problems: ['wrong_protocol'],
    panel: ['Failed open', '> 0.99', ''],
  },
  {
    name: 'Envoy uses TLS',
    options: () => ({ cluster: { transport_socket: TLS_SOCKET } }),
    alerts: ['WeirBypassed', 'WeirProblem'],
    problems: ['unexpected_tls'],
  },
  {
    name: 'Envoy calls an HTTP port',
    options: (port) => ({
      env: { DEBUG_PORT: port },
      cluster: { load_assignment: buildAssignment(port) },
    }),
    alerts: ['WeirBypassed', 'WeirProblem'],
    problems: ['wrong_port'],
  },
  { name: 'an idle system', traffic: async () => {}, alerts: [] },
  {
    name: 'a rolling restart',
    options: () => ({ replicas: 2 }),
    begin: (stage) => stage.restart(0).then(() => stage.restart(1)),
    alerts: [],
    panel: ['Replicas by version', '== 2', ''],
  },
  {
    name: 'one abuser',
    options: () => ({ limits: buildLimits('20') }),
    traffic: (stage) => sendUsual(stage).then(() => send('x-user', () => 'eve')(stage)),
    alerts: [],
    panel: ['Rejected clients', '== 1', 'rule="user"'],
  },
  {
    name: 'a deny rule',
    begin: edit('1000 } }, { key: user, value: u1, rate_limit: { unit: year, requests_per_unit: 0'),
    alerts: [],
    panel: ['Rejections by domain', '> 0', 'domain="shop"'],
  },
  {
    name: 'Redis is 22 ms slower under a 100 ms timeout',
    options: () => ({ envoyTimeout: '0.1s', env: { REDIS_TIMEOUT: 'auto' } }),
    redisDelayMs: 22,
    alerts: [],
    panel: ['Response latency', '> 0.02', ''],
  },
];

async function scrape({ envoy, replicas }: Stage): Promise<Map<string, number>> {
  const pages = replicas.map(async (replica) =>
    parsePage(
      await replica.get('metrics', '/metrics'),
      `job="weir",namespace="limits",instance="${replica.child.pid}"`,
    ),
  );
  return new Map([
    ...(await Promise.all(pages)).flat(),
    ...parsePage(await envoy.prometheus(), 'job="envoy"'),
  ]);
}

async function record(stage: Stage, incident: Incident): Promise<Phase[]> {
  const {
    traffic = sendUsual,
    minutes: [healthyMinutes, incidentMinutes] = [5, 20],
    problems = [],
  } = incident;
  const recordPhase = async (run: typeof traffic, minutes: number): Promise<Phase> => {
    const before = await scrape(stage);
    await run(stage);
    return { before, after: await scrape(stage), minutes };
  };
  // The replay would repeat the slow first call every minute.
  await stage.envoy.get('/', { 'x-user': 'first' });
  const healthy = await recordPhase(incident.usual ?? sendUsual, healthyMinutes);
  await incident.begin?.(stage);
  await until(
    () => traffic(stage).then(() => stage.weir.child.output),
    (log) => problems.every((kind) => log.includes(`msg="problem started" kind=${kind}`)),
    EVENT_MS_MAX,
    1000,
  );
  return [healthy, await recordPhase(traffic, incidentMinutes)];
}

function queryPanel(title: string, condition: string): string {
  const queries = listPanelQueries('2m').filter(({ source }) => source.endsWith(`, ${title}`));
  return queries.map(({ expression }) => `(${expression}) ${condition}`).join(' or ');
}

function listExpectations({ alerts, problems = [], panel }: Incident): Expectation[] {
  const summaries =
    problems.length === 0 ? ['None'] : problems.map((kind) => PROBLEM_KINDS[kind].summary);
  const expectations = [
    {
      expr: 'group by (alertname, namespace) (last_over_time(ALERTS{alertstate="firing"}[1d]))',
      labels: alerts.map((name) => `alertname="${name}",namespace="limits"`),
    },
    {
      expr: `group by (summary) (${queryPanel('Problems', '')})`,
      labels: summaries.map((summary) => `summary="${summary}"`),
    },
  ];
  if (panel === undefined) return expectations;
  const [title, condition, label] = panel;
  return [
    ...expectations,
    {
      expr: `group by (${label.split('=')[0]}) (${queryPanel(title, condition)})`,
      labels: [label],
    },
  ];
}

async function startStage(
  envoyPath: string,
  incident: Pick<Incident, 'options' | 'redisDelayMs'>,
): Promise<Stage> {
  await using stack = new AsyncDisposableStack();
  const server = stack.use(await startRedis());
  const redis = stack.adopt(new Redis(server.port, '127.0.0.1'), (client) => client.disconnect());
  const { port } = incident.redisDelayMs
    ? stack.use(await DistantLink.start(server.port, incident.redisDelayMs))
    : server;
  const adminPort = String(await freePort());
  const options = incident.options?.(adminPort);
  // A busy machine must not add an incident of its own.
  const env = {
    LOG_LEVEL: 'warn',
    REDIS_TIMEOUT: '5s',
    GRPC_OVERLOAD_CONTROL: 'false',
    ...options?.env,
  };
  const deployment = stack.use(
    await startDeployment({
      envoyPath,
      limits: buildLimits('1000'),
      redisUrl: `127.0.0.1:${port}`,
      ...options,
      env,
    }),
  );
  const resources = stack.move();
  return {
    ...deployment,
    weir: deployment.replicas[0] as Service,
    redis,
    adminPort,
    [Symbol.asyncDispose]: () => resources.disposeAsync(),
  };
}

describeWithEnvoy('with a real Envoy', (envoyPath) => {
  describeWithPrometheus('and promtool', () => {
    for (const incident of INCIDENTS) {
      const isTimed = incident.redisDelayMs !== undefined;
      // Most of each test is a wait for Weir's next check for problems.
      test(incident.name, { concurrent: !isTimed }, async () => {
        await using stage = await startStage(envoyPath, incident);
        const complaints = await replay(await record(stage, incident), listExpectations(incident));
        if (isTimed) expectTiming(() => expect(complaints).toBe(''));
        else expect(complaints).toBe('');
      });
    }
  });

  test('a corrected file ends the problem in the log and the gauge', async () => {
    await using stage = await startStage(envoyPath, {
      options: () => ({ limits: buildLimits('9', 'usr') }),
    });
    const countProblems = () => stage.weir.metricSum('weir_problem', 'kind="unknown_keys"');
    await sendUsual(stage);
    await expect.poll(countProblems, { interval: 500 }).toBe(1);
    await edit('9')(stage);
    await expect
      .poll(() => stage.weir.child.output)
      .toContain('msg="problem ended" kind=unknown_keys domain=shop');
    expect(await countProblems()).toBe(0);
  });
});
