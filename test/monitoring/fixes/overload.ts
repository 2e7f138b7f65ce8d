/**
 * Incidents in which replicas shed calls. The replicas are slowed down, so that 50 requests/s overload them
 * on any machine. test/faults floods a replica at full speed.
 */
import { Agent, get } from 'node:http';
import { expect } from 'vitest';
import { parse } from 'yaml';
import { CgroupFiles } from '../../support/cgroup-files.ts';
import { readCodeBlock } from '../../support/docs/code-blocks.ts';
import { createBugEnv } from '../../support/planted-bug.ts';
import type { Bootstrap } from '../../support/servers/envoy-bootstrap.ts';
import { getConnectionConfig, getHttpFilters } from '../../support/servers/envoy-listeners.ts';
import { startForwarder } from '../../support/servers/forwarder.ts';
import { pause, until } from '../../support/waiting.ts';
import type { EnvoyOptions } from '../real-fleet.ts';
import { SHEDDING, slowDown, TIMEOUT } from './capacity.ts';
import type { RealFix, Step } from './run-fix.ts';
import { callPorts, type Scene } from './scene.ts';

/**
 * Such a replica decides at most 25 of the flood's calls per second. Overload control measures two things in calls, which
 * must shrink with the replica's speed.
 */
const SLOW = {
  env: createBugEnv(
    slowDown(40, "request.descriptors[0]?.entries[0]?.value === 'crawler'"),
    {
      file: 'overload-controller.ts',
      right: 'INTERVAL_CALLS = 1024',
      wrong: 'INTERVAL_CALLS = 16',
    },
    { file: 'call-budget.ts', right: 'CALLS_MAX = 1000', wrong: 'CALLS_MAX = 8' },
  ),
};
const FLOOD_PER_SECOND = 50;
const TICK_MS = 100;
const FLOODER = { 'x-user': 'crawler', 'x-forwarded-for': '198.51.100.1' };
const ROUND_MS = 1000;
const SHEDDING_MS_MAX = 120_000;

/** The flood lasts until the test ends, so only the fix can end the page. */
function startFlood(scene: Scene): void {
  const agent = scene.resources.adopt(new Agent({ keepAlive: true }), (own) => own.destroy());
  const tick = (): void => {
    for (let sent = 0; sent < (FLOOD_PER_SECOND * TICK_MS) / 1000; sent++) {
      // Requests fail while Envoy is being replaced.
      get(scene.envoy.url, { agent, headers: FLOODER }, (response) => response.resume()).on(
        'error',
        () => {},
      );
    }
  };
  scene.resources.adopt(setInterval(tick, TICK_MS), clearInterval);
}

/** Shedding comes in waves, so a recorded minute must wait for one. */
const awaitShedding: Step = async ({ fleet }) => {
  const countShed = () => fleet.a.service.metricSum('weir_calls_shed_total', 'how="no_turn"');
  const before = await countShed();
  await until(countShed, (shed) => shed > before + FLOOD_PER_SECOND, SHEDDING_MS_MAX, ROUND_MS);
};

const awaitCalls = ({ fleet }: Scene, index: number) =>
  fleet.replicas[index]?.awaitMetric(/weir_answers_total\{.*\} [1-9]/);

/** Without a last scrape, a stopped process's counts would be missing, which changes the calls per request. */
const scrape: Step = ({ fleet }) => fleet.record(0, async () => {});

async function replaceEnvoy(scene: Scene, options: EnvoyOptions = {}): Promise<void> {
  await scrape(scene);
  await scene.deployEnvoy({ ...TIMEOUT, ...options });
}

function addLocalRateLimit({ static_resources }: Bootstrap): void {
  const { http_filters } = parse(readCodeBlock('runbooks.md', 'local_ratelimit'));
  for (const listener of static_resources.listeners) {
    getHttpFilters(listener).unshift(...http_filters);
    getConnectionConfig(listener).xff_num_trusted_hops = 1;
  }
}

const FLOODED = {
  pages: ['WeirOverloaded', 'WeirAnswersFail', 'WeirBypassed'],
  fleet: { env: SHEDDING, replicas: [SLOW] },
  envoy: TIMEOUT,
  cause: async (scene) => startFlood(scene),
  problems: ['overloaded'],
  incidentTraffic: awaitShedding,
  traffic: (scene) => Promise.all([scene.send(), pause(ROUND_MS)]),
} satisfies Partial<RealFix>;

export const OVERLOAD_FIXES: readonly RealFix[] = [
  {
    name: 'traffic outgrows the replicas',
    follows: ['overloaded: If all replicas shed', 'answers-fail: internal_error with shed calls'],
    ...FLOODED,
    repair: async (scene) => {
      const { fleet } = scene;
      fleet.replicas.push(...(await Promise.all([SLOW, SLOW, SLOW].map(fleet.start))));
      await replaceEnvoy(scene);
    },
  },
  {
    name: 'a new replica stays idle behind a Service',
    follows: ['overloaded: If only some shed'],
    ...FLOODED,
    repair: async (scene) => {
      const { fleet, resources } = scene;
      const oldPort = fleet.a.service.ports.grpc;
      const balancer = resources.use(await startForwarder(oldPort));
      await replaceEnvoy(scene, callPorts(balancer.port));
      fleet.replicas.push(await fleet.start());
      await awaitShedding(scene);
      balancer.target = fleet.b.service.ports.grpc;
      await awaitShedding(scene);
      expect(await fleet.b.service.metricSum('weir_answers_total')).toBe(0);

      // Envoy returns to the old replica after the restart, so that only the setting can move its connections.
      balancer.target = oldPort;
      await scrape(scene);
      await fleet.restart(0, { env: { ...SLOW.env, GRPC_MAX_CONNECTION_AGE: '5s' } });
      await awaitCalls(scene, 0);
      balancer.target = fleet.b.service.ports.grpc;
      await awaitCalls(scene, 1);
    },
  },
  {
    name: 'a replica sheds calls at its CPU limit',
    follows: ['overloaded: If the status reports CPU throttling'],
    ...FLOODED,
    fleet: { env: SHEDDING },
    cause: async (scene) => {
      const cgroup = scene.resources.use(new CgroupFiles('0::/', { 'cpu.max': '25000 100000' }));
      const NODE_OPTIONS = [cgroup.buildEnv(), SLOW.env]
        .map((env) => env['NODE_OPTIONS'])
        .join(' ');
      await scene.fleet.restart(0, { env: { ...SLOW.env, NODE_OPTIONS } });
      startFlood(scene);
      await awaitShedding(scene);
      cgroup.setThrottledPeriods(1000);
    },
    problems: ['overloaded', 'cpu_throttled'],
    repair: ({ fleet }) => fleet.restart(0),
  },
  {
    name: 'one address floods the gateway',
    follows: ['overloaded: Against an attack'],
    ...FLOODED,
    repair: (scene) => replaceEnvoy(scene, { adapt: addLocalRateLimit }),
    announced: ['WeirCallsChanged'],
  },
];
