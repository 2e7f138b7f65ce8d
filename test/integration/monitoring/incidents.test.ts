/** Stages incidents with a real Weir, Redis and Envoy, and checks which alerts fire and what the dashboards show. */
import { expect, test } from 'vitest';
import { runAdminCli } from '../../support/admin-replica.ts';
import { until } from '../../support/child.ts';
import { describeWithEnvoy, describeWithPrometheus } from '../../support/programs.ts';
import {
  buildLimits,
  type Incident,
  runIncident,
  type Stage,
  send,
  sendUsual,
  startStage,
} from './incident-stage.ts';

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

const INCIDENTS: readonly (Incident & { readonly name: string })[] = [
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
];

describeWithEnvoy('with a real Envoy', (envoyPath) => {
  describeWithPrometheus('and promtool', () => {
    for (const incident of INCIDENTS) {
      // Most of each test is a wait for Weir's next check for problems.
      test(incident.name, { concurrent: true }, async () => {
        expect(await runIncident(envoyPath, incident)).toBe('');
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
