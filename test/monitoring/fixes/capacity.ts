/** Incidents in which responses are late. */
import { createBugEnv, type SourceBug } from '../../support/planted-bug.ts';
import { until } from '../../support/waiting.ts';
import { runBeforeMatch } from './limiter-bug.ts';
import type { RealFix } from './run-fix.ts';
import type { Scene } from './scene.ts';

/** Stands in for a replica with little CPU: each decision blocks the event loop, without loading the machine. */
export const slowDown = (decisionMs: number, condition = "request.domain === 'shop'"): SourceBug =>
  runBeforeMatch(
    `if (${condition}) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ${decisionMs});`,
  );

export const SHEDDING = { GRPC_OVERLOAD_CONTROL: 'true' };
/** Weir sheds no call with a timeout of 1 s or more. */
export const TIMEOUT = { envoyTimeout: '0.9s' };

/** Weir stops waiting for Redis 2 ms before Envoy's deadline, so a whole round of responses can still be in time. */
async function sendUntilLate(scene: Scene): Promise<void> {
  const countLate = () => scene.fleet.a.service.metricSum('weir_answers_late_total');
  const before = await countLate();
  await until(
    () => scene.send().then(countLate),
    (late) => late > before,
  );
}

export const CAPACITY_FIXES: readonly RealFix[] = [
  {
    name: 'a replica with too little CPU responds late',
    pages: ['WeirAnswersSlow'],
    follows: ['answers-slow: If the event loop lag'],
    envoy: TIMEOUT,
    cause: ({ fleet }) =>
      fleet.restart(0, { env: { ...SHEDDING, ...createBugEnv(slowDown(100)) } }),
    repair: ({ fleet }) => fleet.restart(0),
  },
  {
    name: 'Redis is slower than a fixed REDIS_TIMEOUT allows',
    pages: ['WeirAnswersSlow'],
    follows: ['answers-slow: If both latency panels rise'],
    envoy: TIMEOUT,
    cause: async (scene) =>
      scene.fleet.restart(0, { redisPort: await scene.delay(scene.fleet.server.port, 1200) }),
    incidentTraffic: sendUntilLate,
    repair: ({ fleet }) => fleet.restart(0, { env: { REDIS_TIMEOUT: 'auto' } }),
  },
  {
    name: "Redis is too far away for Envoy's timeout",
    pages: ['WeirAnswersDegraded'],
    follows: ['answers-degraded: timeout'],
    cause: async (scene) => {
      const redisPort = await scene.delay(scene.fleet.server.port, 45);
      await scene.fleet.restart(0, { redisPort, env: { REDIS_TIMEOUT: 'auto' } });
      await scene.deployEnvoy({ envoyTimeout: '0.05s' });
    },
    repair: (scene) => scene.deployEnvoy(TIMEOUT),
  },
];
