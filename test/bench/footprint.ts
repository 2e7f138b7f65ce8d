/**
 * Measures the startup and idle cost of a replica against a bare Node.js HTTP server. It uses the bundle, so run `npm
 * run build` first.
 */
import { fileURLToPath } from 'node:url';
import { Child, pause } from '../support/child.ts';
import { freePort } from '../support/free-ports.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import { startService } from '../support/service.ts';
import { median } from './median.ts';
import { readCpuMs, readPrivateBytes, readWakeUps } from './process-usage.ts';
import { formatLimits } from './traffic.ts';

export const MAIN = fileURLToPath(new URL('../../dist/main.js', import.meta.url));
const BARE = `require('node:http').createServer((_, response) => response.end()).listen(process.argv[1])`;
const FILES = { 'limits.yaml': formatLimits() };
/** A shipped start has only its own bytecode, not the tests' compile cache. */
const NO_CACHE = { NODE_COMPILE_CACHE: '' };

export const SERVER_NAMES = ['bare Node server', 'Weir, memory', 'Weir, Redis'] as const;
export type ServerName = (typeof SERVER_NAMES)[number];

export interface Footprint {
  /** CPU time until the first successful health check. */
  readonly startMs: number;
  readonly ownBytes: number;
  /**
   * The smallest of the rounds. About half of the processes keep 10 to 20 MiB more for good, in every release, so the
   * median of a few rounds jumps between two values.
   */
  readonly lowestOwnBytes: number;
  /** CPU time per idle second. */
  readonly idleMs: number;
  /** Wake-ups of all threads per idle second. */
  readonly wakeUps: number;
}

export interface FootprintEffort {
  /** The result is the median of the rounds. */
  readonly rounds: number;
  /** V8 releases memory only after several idle seconds. */
  readonly settleMs: number;
  /** Extends the wait, for at most SETTLE_MS_MAX, until it returns true for the lowest memory of each kind of process. */
  readonly isSettled?: (ownBytes: (name: ServerName) => number) => boolean;
  readonly restMs: number;
}

/** On a busy machine V8 may postpone its memory-reducing collection until its 100 s watchdog fires. */
const SETTLE_MS_MAX = 130_000;
const SETTLE_POLL_MS = 1000;

interface Started extends AsyncDisposable {
  readonly pid: number;
  readonly startMs: number;
}

export async function measureFootprint(
  effort: FootprintEffort,
): Promise<Record<ServerName, Footprint>> {
  await using resources = new AsyncDisposableStack();
  const redis = resources.use(await startRedis());
  const start = {
    'bare Node server': startBare,
    'Weir, memory': () => startWeir(undefined),
    'Weir, Redis': () => startWeir(redis.port),
  } satisfies Record<ServerName, () => Promise<Started>>;
  const started: { readonly name: ServerName; readonly instance: Started }[] = [];
  for (let round = 0; round < effort.rounds; round += 1) {
    for (const name of SERVER_NAMES)
      started.push({ name, instance: resources.use(await start[name]()) });
  }
  const deadline = performance.now() + SETTLE_MS_MAX;
  const lowestOwnBytes = (name: ServerName): number =>
    Math.min(
      ...started
        .filter((entry) => entry.name === name)
        .map(({ instance }) => readPrivateBytes(instance.pid)),
    );
  await pause(effort.settleMs);
  while (effort.isSettled?.(lowestOwnBytes) === false && performance.now() < deadline) {
    await pause(SETTLE_POLL_MS);
  }
  const initial = started.map(({ instance }) => readUsage(instance.pid));
  const since = performance.now();
  await pause(effort.restMs);
  const seconds = (performance.now() - since) / 1000;
  const rows = started.map(({ name, instance }, index) => {
    const [now, previous] = [
      readUsage(instance.pid),
      initial[index] as ReturnType<typeof readUsage>,
    ];
    return {
      name,
      startMs: instance.startMs,
      ownBytes: readPrivateBytes(instance.pid),
      idleMs: (now.cpuMs - previous.cpuMs) / seconds,
      wakeUps: (now.wakeUps - previous.wakeUps) / seconds,
    };
  });
  const summarize = (name: ServerName): Footprint => {
    const instance = rows.filter((row) => row.name === name);
    const middle = (field: Exclude<keyof Footprint, 'lowestOwnBytes'>): number =>
      median(instance.map((row) => row[field]));
    return {
      startMs: middle('startMs'),
      ownBytes: middle('ownBytes'),
      lowestOwnBytes: lowestOwnBytes(name),
      idleMs: middle('idleMs'),
      wakeUps: middle('wakeUps'),
    };
  };
  return {
    'bare Node server': summarize('bare Node server'),
    'Weir, memory': summarize('Weir, memory'),
    'Weir, Redis': summarize('Weir, Redis'),
  };
}

function readUsage(pid: number) {
  return { cpuMs: readCpuMs(pid), wakeUps: readWakeUps(pid) };
}

async function startBare(): Promise<Started> {
  const port = await freePort();
  const child = new Child({ command: [process.execPath, '-e', BARE, `${port}`], env: {} });
  await child.ready(async () => (await fetch(`http://127.0.0.1:${port}`)).ok);
  const stop = async (): Promise<void> => {
    await child.stop('SIGKILL');
  };
  return { pid: child.pid, startMs: readCpuMs(child.pid), [Symbol.asyncDispose]: stop };
}

export async function startWeir(
  redisPort: number | undefined,
  initial: readonly string[] = [],
): Promise<Started> {
  const service = await startService({
    main: MAIN,
    files: FILES,
    redisPort,
    env: NO_CACHE,
    commandPrefix: initial,
  });
  const { pid } = service.child;
  const startMs = readCpuMs(pid);
  // Simulates one Prometheus scrape.
  await service.get('metrics', '/metrics');
  return { pid, startMs, [Symbol.asyncDispose]: () => service[Symbol.asyncDispose]() };
}
