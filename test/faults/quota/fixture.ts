/** The shared fixture of the quota group tests: Redis, the replicas and a load. */
import { pause } from '../../support/child.ts';
import { type RedisServer, startRedis } from '../../support/redis/redis-server.ts';
import { withRedis } from '../harness.ts';
import { PROFILE } from '../profile.ts';
import { Fleet, type FleetOptions, redisEnv } from './fleet.ts';
import { FleetLoad } from './fleet-load.ts';
import type { Network } from './network.ts';
import { GROUP_PROFILE } from './profile.ts';
import { buildLimitsFiles, type LeasedRule, Traffic } from './traffic.ts';

const { hotLimit, hotPerSecond, ampleLimit, amplePerSecond } = GROUP_PROFILE;

/** Demand exceeds this rule's limit. */
export const HOT: LeasedRule = {
  key: 'hot',
  unit: 'second',
  limit: hotLimit,
  wanted: hotPerSecond,
};
/** Demand is far below this rule's limit. */
export const AMPLE: LeasedRule = {
  key: 'ample',
  unit: 'second',
  limit: ampleLimit,
  wanted: amplePerSecond,
};
export const VOTERS = 3;
export const LESSEES = GROUP_PROFILE.lessees;
/** With the maximum timeout, a replica that still awaits its first share does not degrade on a busy machine. */
export const PATIENT_ENV = { QUOTA_TIMEOUT: '1s' };

export interface GroupFixtureOptions extends Partial<FleetOptions> {
  readonly rules: readonly LeasedRule[];
}

export class GroupFixture {
  readonly redis: RedisServer;
  readonly fleet: Fleet;
  readonly traffic: Traffic;

  private constructor(redis: RedisServer, fleet: Fleet, traffic: Traffic) {
    this.redis = redis;
    this.fleet = fleet;
    this.traffic = traffic;
  }

  static async start({
    rules,
    network,
    env,
    ...options
  }: GroupFixtureOptions): Promise<GroupFixture> {
    const { voters = VOTERS, lessees = LESSEES } = options;
    const hosts = listTestHosts(network, voters + lessees);
    const redis = await startRedis({
      args: ['--bind', ...new Set(['127.0.0.1', ...hosts]), '--protected-mode', 'no'],
    });
    try {
      const fleet = await Fleet.start({
        ...options,
        voters,
        lessees,
        files: buildLimitsFiles(rules),
        env: (index) => ({ ...redisEnv(hosts[index] as string, redis.port), ...env?.(index) }),
        ...(network === undefined ? {} : { network }),
      });
      return new GroupFixture(redis, fleet, new Traffic(rules));
    } catch (error) {
      await redis.stop();
      throw error;
    }
  }

  /** Resolves after the warm-up. */
  async startLoad(): Promise<FleetLoad> {
    const load = await FleetLoad.start({
      targets: this.fleet.targets,
      ratePerSecond: this.traffic.ratePerSecond,
      durationMs: GROUP_PROFILE.testMsMax,
      requests: this.traffic.requests,
    });
    await pause(PROFILE.warmUpMs);
    return load;
  }

  /** How often Redis has run these commands so far. */
  countCommandCalls(...names: readonly string[]): Promise<number> {
    return withRedis(this.redis.port, async (redis) => {
      const stats = await redis.info('commandstats');
      const calls = [
        ...stats.matchAll(new RegExp(`cmdstat_(?:${names.join('|')}):calls=(\\d+)`, 'g')),
      ];
      return calls.reduce((sum, [, count]) => sum + Number(count), 0);
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.fleet[Symbol.asyncDispose]();
    await this.redis.stop();
  }
}

/** Returns this host's address as each replica sees it. */
function listTestHosts(network: Network | undefined, replicas: number): string[] {
  return Array.from({ length: replicas }, (_, index) => network?.getTestHost(index) ?? '127.0.0.1');
}
