/** Declares a test per recorded case, backend and listener. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { type ClusterFixture, startClusterFixture } from '../support/redis/cluster-fixture.ts';
import { type RedisServer, startRedis } from '../support/redis/redis-server.ts';
import { type Case, readCases } from './recording.ts';
import { type ReplayOptions, replay } from './replay.ts';

/** Later differences usually follow from the first ones. */
const SHOWN_MAX = 3;

export interface Suite {
  /** The 0-based steps of each case that differ on purpose. See docs/reference/compatibility.md. */
  readonly different?: ReadonlyMap<string, readonly number[]>;
  /** Skips Redis Cluster, which other recordings cover. */
  readonly isShort?: true;
}

export function conformance(file: string, { different, isShort }: Suite = {}): void {
  const cases = readCases(file);
  const portableCases = cases.filter((recorded) => !dependsOnRedis(recorded));

  async function check(recorded: Case, stage: ReplayOptions): Promise<void> {
    const differences = await replay(recorded, stage);
    const known = different?.get(recorded.name) ?? [];
    const unknown = differences.filter(({ step }) => !known.includes(step));
    expect(unknown.slice(0, SHOWN_MAX)).toEqual([]);
    // A difference that no longer exists must be removed from the list and the docs.
    expect(differences.map(({ step }) => step)).toEqual(known);
  }

  describe(`${file} with Redis`, () => {
    let redis: RedisServer;
    beforeAll(async () => {
      redis = await startRedis();
    });
    afterAll(() => redis[Symbol.asyncDispose]());

    test.concurrent.for(cases)('$name', (recorded) => check(recorded, { redisPort: redis.port }));
  });

  if (isShort !== true) clusterCases(file, portableCases, check);

  // Every case runs on each store and each listener, but not on every combination.
  describe(`${file} in memory, over the grpc-js listener`, () => {
    test.concurrent.for(portableCases)('$name', (recorded) =>
      check(recorded, { listener: 'grpc-js' }),
    );
  });
}

type Check = (recorded: Case, stage: ReplayOptions) => Promise<void>;

function clusterCases(file: string, cases: readonly Case[], check: Check): void {
  describe(`${file} with a cluster`, () => {
    let servers: ClusterFixture;
    beforeAll(async () => {
      servers = await startClusterFixture();
    });
    afterAll(() => servers[Symbol.asyncDispose]());

    test.concurrent.for(cases)('$name', (recorded) => {
      const nodes = servers.nodes().map(({ address }) => address);
      const redisEnv = { REDIS_TYPE: 'CLUSTER', REDIS_URL: nodes.join() };
      return check(recorded, { redisPort: servers.nodes()[0]?.port as number, redisEnv });
    });
  });
}

/** Whether a case inspects Redis or configures the Redis connection. */
function dependsOnRedis({ env = {}, redisArgs, steps }: Case): boolean {
  const isSet = Object.keys(env).some((name) => name === 'KEY_FORMAT' || name.startsWith('REDIS_'));
  return isSet || redisArgs !== undefined || steps.some(({ counters }) => counters !== undefined);
}
