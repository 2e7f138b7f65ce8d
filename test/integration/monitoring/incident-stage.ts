/** Stages an incident with a real Weir, Redis and Envoy, and replays its metrics through the alerts and dashboards. */
import { Redis } from 'ioredis';
import { PROBLEM_KINDS, type ProblemKind } from '../../../src/core/problem-kinds.ts';
import { EVENT_MS_MAX, until } from '../../support/child.ts';
import { freePort } from '../../support/free-ports.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { DistantLink } from '../../support/servers/distant-link.ts';
import type { Service } from '../../support/service.ts';
import {
  type Deployment,
  type DeploymentOptions,
  startDeployment,
} from '../defaults/deployment.ts';
import { listPanelQueries } from './queries.ts';
import { type Expectation, type Phase, parsePage, replay } from './replay.ts';

export interface Stage extends Deployment {
  readonly weir: Service;
  readonly redis: Redis;
  readonly adminPort: string;
}

export interface Incident {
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

export const buildLimits = (amount: string, key = 'user'): string =>
  `domain: shop\ndescriptors: [{ key: ${key}, rate_limit: { unit: year, requests_per_unit: ${amount} } }]`;

export const send =
  (header: string, getValue = (n: number) => `u${n}`) =>
  async ({ envoy }: Stage) => {
    for (let n = 0; n < 40; n++) await envoy.get('/', { [header]: getValue(n) });
  };
export const sendUsual = send('x-user');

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

export async function startStage(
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

/** Returns promtool's complaints, which are empty if the alerts and panels are as expected. */
export async function runIncident(envoyPath: string, incident: Incident): Promise<string> {
  await using stage = await startStage(envoyPath, incident);
  return await replay(await record(stage, incident), listExpectations(incident));
}
