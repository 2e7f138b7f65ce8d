/**
 * Stages incidents with a real Weir, Redis and Envoy, and checks which alerts fire and what the dashboards show.
 * A cheaper test is test/monitoring/situations/situations.system.test.ts.
 */
import { expect, test } from 'vitest';
import { buildLimits, PAIR, startFleet } from '../../monitoring/real-fleet.ts';
import { describeWithEnvoy, describeWithPrometheus } from '../../support/programs.ts';
import { configureFilter } from '../../support/servers/adapt-bootstrap.ts';
import { type Incident, runIncident } from './incident.ts';

const TLS_CONTEXT =
  'type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext';
const BYPASSED = ['WeirBypassed', 'WeirProblem'];

const INCIDENTS: Readonly<Record<string, Incident>> = {
  'an edit rejects every client': {
    replicas: PAIR,
    envoy: { calledReplicas: 1 },
    begin: (fleet) => fleet.a.edit(buildLimits(1)),
    minutes: 7,
    alerts: ['WeirRejectsManyClients'],
    problems: ['mass_rejections'],
    panel: ['Rejected clients', '== 40', 'rule="user"'],
  },
  'an edit locks out every client, with workers': {
    env: { WORKERS: '2' },
    begin: (fleet) => fleet.edit(buildLimits('1, block_for: 1h')),
    alerts: ['WeirRejectsManyClients', 'WeirProblem'],
    problems: ['mass_rejections', 'mass_lockouts'],
    panel: ['Locked-out clients', '>= 20', 'rule="user"'],
  },
  'a mistyped descriptor key': {
    traffic: (send) => send('x-customer'),
    alerts: ['WeirProblem'],
    problems: ['unknown_keys'],
    panel: ['Unmatched descriptors by domain', '> 0', 'domain="shop"'],
  },
  'Redis evicts counters': {
    traffic: async (send, { redis }) => {
      await send();
      await redis.config('SET', 'maxmemory-policy', 'volatile-ttl');
      for (const bytes of [1, 0]) await redis.config('SET', 'maxmemory', bytes);
    },
    minutes: 3,
    alerts: ['WeirCountsLost', 'WeirRedisForgot'],
    problems: ['evictions', 'hits_lost'],
  },
  'a forgotten SHADOW_MODE': {
    env: { SHADOW_MODE: 'true' },
    begin: (fleet) => fleet.edit(buildLimits(1)),
    alerts: ['WeirProblem'],
    problems: ['shadow_mode'],
    panel: ['Clients over a shadow limit', '== 40', 'rule="user"'],
  },
  'Envoy uses HTTP/1, for a cluster with dots in its name': {
    envoy: {
      cluster: { http2_protocol_options: undefined },
      adapt: ({ static_resources: { clusters } }) => {
        for (const cluster of clusters)
          Object.assign(cluster, { alt_stat_name: `${cluster.name}.example.com` });
      },
    },
    alerts: BYPASSED,
    problems: ['wrong_protocol'],
    panel: ['Failed open', '> 0.99', '', 'failed open'],
  },
  'Envoy has no endpoints, and fails closed': {
    envoy: {
      calledReplicas: 0,
      adapt: (envoy) => configureFilter(envoy, { failure_mode_deny: true }),
    },
    alerts: ['WeirBypassed'],
    panel: ['Failed open', '> 0.99', '', 'failed open or closed'],
  },
  'Envoy uses TLS': {
    envoy: {
      cluster: { transport_socket: { name: 'tls', typed_config: { '@type': TLS_CONTEXT } } },
    },
    alerts: BYPASSED,
    problems: ['unexpected_tls'],
  },
  'Envoy calls an HTTP port': {
    envoy: { port: 'debug' },
    alerts: BYPASSED,
    problems: ['wrong_port'],
  },
  'an idle system': { traffic: async () => {}, alerts: [] },
  'a rolling restart': {
    replicas: PAIR,
    begin: async (fleet) => {
      for (const index of fleet.replicas.keys()) await fleet.restart(index);
      // The recording would make a passing count last.
      await fleet.awaitMetric(/weir_store_replicas 2$/);
    },
    alerts: [],
    panel: ['Replicas by version', '== 2', ''],
  },
};

// Most of each test is a wait for Weir's next check for problems.
const CONCURRENT = { concurrent: true };

describeWithEnvoy('with a real Envoy', (envoyPath) => {
  describeWithPrometheus('and promtool', () => {
    test.for(Object.entries(INCIDENTS))('%s', CONCURRENT, async ([, incident]) => {
      expect(await runIncident(envoyPath, incident)).toBe('');
    });
  });
});

test('a corrected file ends the problem in the log and the gauge', async () => {
  await using fleet = await startFleet({ limits: buildLimits(9, 'key: usr') });
  const { a } = fleet;
  await a.send('user=u#', 40);
  await a.awaitMetric(/weir_problem\{kind="unknown_keys".* 1$/);
  await a.edit(buildLimits(9));
  await a.awaitLog(/msg="problem ended" kind=unknown_keys domain=shop/);
  expect(await a.metrics()).not.toContain('kind="unknown_keys"');
});
