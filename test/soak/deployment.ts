/** Three voters, one other replica and a Redis Cluster, whose shared wall clock runs normally but can skip ahead. */
import { renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import type { WallMs } from '../../src/core/time.ts';
import { createLimitsDirectory } from '../config/support.ts';
import { Fleet, type Replica, waitForMetric } from '../faults/quota/fleet.ts';
import { runAdminCli } from '../support/admin-replica.ts';
import { freePort } from '../support/free-ports.ts';
import { startClusterFixture } from '../support/redis/cluster-fixture.ts';
import { createFakeClockEnv } from '../support/redis/fake-clock-redis.ts';
import type { RedisNode } from '../support/redis/redis-node.ts';
import { EVENT_MS_MAX, pause, until } from '../support/waiting.ts';
import type { Resources } from './probe.ts';

const REDIS_NODES = 9;
const READINGS = 3;
const READING_INTERVAL_MS = 2000;
const NO_EXPIRY = -1;
const SHORT_TTL_SECONDS_MAX = 3600;
const LIMITS_FILE = 'shop.yaml';
const LOADS_METRIC = 'ratelimit_service_config_load_success';

export class Deployment {
  readonly fleet: Fleet;
  readonly redisNodes: readonly RedisNode[];
  readonly #clockFile: string;
  readonly #adminPort: string;
  #limits = '';

  private constructor(
    fleet: Fleet,
    redisNodes: readonly RedisNode[],
    clockFile: string,
    adminPort: string,
  ) {
    this.fleet = fleet;
    this.redisNodes = redisNodes;
    this.#clockFile = clockFile;
    this.#adminPort = adminPort;
  }

  /** The deployment stops when the test finishes. `time` must be in the future. */
  static async start(faketime: string, time: WallMs, limits: string): Promise<Deployment> {
    const clockFile = join(createLimitsDirectory(), 'clock');
    writeClock(clockFile, time);
    const cluster = await startClusterFixture({
      primaries: REDIS_NODES,
      hasReplicas: false,
      args: ['--appendonly', 'yes'],
      env: createFakeClockEnv(faketime, {
        FAKETIME_TIMESTAMP_FILE: clockFile,
        FAKETIME_CACHE_DURATION: '1',
      }),
    });
    onTestFinished(() => cluster[Symbol.asyncDispose]());
    const nodes = cluster.nodes();
    const adminPort = String(await freePort());
    const env = {
      BACKEND_TYPE: 'redis',
      REDIS_TYPE: 'cluster',
      REDIS_SOCKET_TYPE: 'tcp',
      REDIS_URL: nodes.map(({ address }) => address).join(),
      REDIS_TIMEOUT: '5s',
      QUOTA_TIMEOUT: '1s',
      NODE_OPTIONS: `--expose-gc --import=${new URL('./probe.ts', import.meta.url)}`,
      SOAK_CLOCK_FILE: clockFile,
    };
    const fleet = await Fleet.start({
      voters: 3,
      lessees: 1,
      files: { [LIMITS_FILE]: limits },
      env: (index) => (index === 0 ? { ...env, ADMIN_PORT: adminPort } : env),
    });
    onTestFinished(() => fleet[Symbol.asyncDispose]());
    const deployment = new Deployment(fleet, nodes, clockFile, adminPort);
    deployment.#limits = limits;
    return deployment;
  }

  /** Runs a command that must succeed, and returns its output without the notes. */
  async weir(command: string): Promise<string> {
    const [code, ...lines] = await runAdminCli({ ADMIN_PORT: this.#adminPort }, command.split(' '));
    const notes = lines.filter((line) => line.startsWith('weir:'));
    expect(code, [`weir ${command}`, ...notes].join('\n')).toBe(0);
    return lines.filter((line) => !notes.includes(line)).join('\n');
  }

  async reload(limits: string): Promise<void> {
    this.#limits = limits;
    await Promise.all(
      this.fleet.replicas.map(async (replica) => {
        const before = await waitForMetric(
          replica,
          LOADS_METRIC,
          (loads) => loads > 0,
          EVENT_MS_MAX,
        );
        replica.write(LIMITS_FILE, limits);
        await waitForMetric(replica, LOADS_METRIC, (loads) => loads > before, EVENT_MS_MAX);
      }),
    );
  }

  /** Replaces the replica that is not a voter, as a Kubernetes Deployment replaces a pod. */
  async replaceLessee(id: string): Promise<void> {
    const lessee = this.fleet.replicas.at(-1) as Replica;
    await lessee.stop();
    await lessee.start({ env: { QUOTA_NODE_ID: id }, files: { [LIMITS_FILE]: this.#limits } });
  }

  /** Freezes the leader until it is replaced. A restart would free whatever the process has leaked. */
  async changeLeader(): Promise<void> {
    const leader = await this.fleet.leader();
    leader.freeze();
    await this.fleet.leader(this.fleet.voters.filter((voter) => voter !== leader));
    leader.thaw();
    await this.waitForSum('weir_quota_leader', 1);
  }

  async skipTo(time: WallMs): Promise<void> {
    writeClock(this.#clockFile, time);
    await Promise.all(this.fleet.replicas.map(probe));
    for (const node of this.redisNodes) {
      await until(
        () => node.call('TIME') as Promise<string[]>,
        ([seconds]) => Number(seconds) * 1000 >= time,
      );
    }
  }

  async waitForSum(metric: string, expected: number): Promise<void> {
    await expect
      .poll(() => this.fleet.sum(metric), { interval: 1000, message: metric })
      .toBe(expected);
  }

  /** Omits the keys that are about to expire, because their number depends on the machine's speed. */
  async countLastingKeys(): Promise<number> {
    let count = 0;
    for (const node of this.redisNodes) {
      const keys = (await node.call('KEYS', '*')) as string[];
      const ttls = (await Promise.all(keys.map((key) => node.call('TTL', key)))) as number[];
      count += ttls.filter((ttl) => ttl === NO_EXPIRY || ttl > SHORT_TTL_SECONDS_MAX).length;
    }
    return count;
  }
}

/** Returns the lowest of several readings, because scrapes and periodic calls briefly hold sockets and timers. */
export async function probeAtRest(replica: Replica): Promise<Resources> {
  const readings: Resources[] = [];
  while (readings.length < READINGS) {
    await pause(READING_INTERVAL_MS);
    readings.push(await probe(replica));
  }
  const findLowest = (name: keyof Resources): number =>
    Math.min(...readings.map((reading) => reading[name]));
  return {
    heapBytes: findLowest('heapBytes'),
    bufferBytes: findLowest('bufferBytes'),
    descriptors: findLowest('descriptors'),
    timers: findLowest('timers'),
  };
}

/** Makes the replica follow the clock file, and returns the resources that it holds. */
async function probe(replica: Replica): Promise<Resources> {
  const listReports = (): string[] => replica.log.match(/(?<=resources )\{.*?\}/g) ?? [];
  const before = listReports().length;
  process.kill(replica.pid, 'SIGUSR2');
  const reports = await until(listReports, ({ length }) => length > before);
  return JSON.parse(reports.at(-1) as string) as Resources;
}

/** Writes the clock's offset in libfaketime's format. The rename keeps readers from seeing a partial file. */
function writeClock(file: string, time: WallMs): void {
  writeFileSync(`${file}.next`, `+${Math.ceil((time - Date.now()) / 1000)}`);
  renameSync(`${file}.next`, file);
}
