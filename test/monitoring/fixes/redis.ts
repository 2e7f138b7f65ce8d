/** Incidents in which Redis fails. */
import { expect } from 'vitest';
import { startRedis } from '../../support/redis/redis-server.ts';
import type { RealFix, Step } from './run-fix.ts';
import { AMPLE, buildFile, CLIENTS } from './scene.ts';

const DEGRADED = ['WeirAnswersDegraded'];
const withFailureMode = (mode: string) => buildFile(AMPLE, `on_store_failure: ${mode}`);

const freeze: Step = async ({ fleet }) => fleet.server.freeze();
const thaw: Step = async ({ fleet }) => fleet.server.thaw();
const FROZEN = { fleet: { env: { REDIS_TIMEOUT: '1s' } }, cause: freeze, repair: thaw };

const setFailureMode =
  (mode: string, status: number): Step =>
  async (scene) => {
    await scene.fleet.edit(withFailureMode(mode));
    expect(await scene.send()).toEqual(Array(CLIENTS).fill(status));
  };

export const REDIS_FIXES: readonly RealFix[] = [
  {
    name: 'Redis hangs, and limits fail with errors',
    pages: ['WeirAnswersFail', 'WeirBypassed'],
    follows: ['answers-fail: store_error', 'bypassed: Calls reach Weir'],
    ...FROZEN,
    fleet: { ...FROZEN.fleet, limits: withFailureMode('error') },
    meanwhile: setFailureMode('local', 200),
    announced: DEGRADED,
  },
  {
    name: 'Redis hangs, and limits fail open meanwhile',
    pages: DEGRADED,
    follows: ['answers-degraded: unavailable', 'answers-degraded: If approximate limits'],
    ...FROZEN,
    meanwhile: setFailureMode('open', 200),
  },
  {
    name: 'Redis hangs, and limits fail closed meanwhile',
    pages: DEGRADED,
    follows: ['answers-degraded: If approximate limits'],
    ...FROZEN,
    meanwhile: setFailureMode('closed', 429),
  },
  {
    name: 'Redis crashes, and restarts empty',
    pages: DEGRADED,
    follows: ['answers-degraded: unavailable'],
    cause: ({ fleet }) => fleet.server.kill(),
    announced: ['WeirRedisForgot', 'WeirCountsLost'],
    repair: async ({ fleet, resources }) =>
      resources.use(await startRedis({ port: fleet.server.port })),
  },
  {
    name: 'Redis is full',
    pages: DEGRADED,
    follows: ['answers-degraded: refused'],
    cause: ({ fleet }) => fleet.redis.config('SET', 'maxmemory', 1),
    problems: ['redis_nearly_full'],
    repair: ({ fleet }) => fleet.redis.config('SET', 'maxmemory', '1gb'),
  },
  {
    name: 'too many requests wait for Redis',
    pages: DEGRADED,
    follows: ['answers-degraded: overloaded'],
    cause: async (scene) => {
      const redisPort = await scene.delay(scene.fleet.server.port, 100);
      await scene.fleet.restart(0, { redisPort, env: { REDIS_QUEUED_REQUESTS_MAX: '2' } });
    },
    repair: async (scene) =>
      scene.fleet.restart(0, { redisPort: await scene.delay(scene.fleet.server.port, 100) }),
  },
  {
    name: "Redis refuses a new replica's user, so that Envoy has no healthy replica",
    pages: ['WeirBypassed'],
    follows: ['gone: If Redis has refused', 'bypassed: failed_active_hc'],
    envoy: {
      cluster: {
        health_checks: [
          {
            timeout: '5s',
            interval: '1s',
            no_traffic_interval: '1s',
            unhealthy_threshold: 1,
            healthy_threshold: 1,
            grpc_health_check: { service_name: 'ratelimit' },
          },
        ],
        common_lb_config: { healthy_panic_threshold: { value: 0 } },
      },
    },
    cause: async ({ fleet, envoy }) => {
      await fleet.restart(0, { env: { REDIS_AUTH: 'weir:secret' }, isUnhealthy: true });
      await envoy.waitForStat('cluster.weir.membership_healthy', (healthy) => healthy === 0);
    },
    problems: ['not_ready'],
    repair: ({ fleet }) =>
      fleet.redis.call('ACL', 'SETUSER', 'weir', 'on', '>secret', '~*', '+@all'),
  },
];
