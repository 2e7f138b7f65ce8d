/** Measures the `cpu-limit` row: the first requests of a new process in a cgroup with a CPU limit. It needs root. */
import { existsSync, mkdirSync, rmdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type CpuLimit, countThrottledPeriods } from '../../src/runtime/cgroup.ts';
import { LoadThread } from '../support/clients/load-thread.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import type { Session } from './measure.ts';
import { readCpuMs, readPrivateBytes } from './process-usage.ts';
import { type Program, startProgram } from './programs.ts';
import { COLUMNS, type Figures } from './rows.ts';
import { buildRequests } from './traffic.ts';

const CORES = 0.25;
/** The kernel's default, which Kubernetes keeps. */
const PERIOD_MS = 100;
/** The timeout is Envoy's default. */
const LOAD = { ratePerSecond: 100, durationMs: 30_000, connections: 4, timeoutMs: 20 };

export async function measureCpuLimit(session: Session): Promise<void> {
  const columns: Record<string, Figures[]> = {};
  await using redis = await startRedis();
  for (let round = 0; round < session.rounds; round += 1) {
    for (const column of COLUMNS) {
      const program = session.programs[column];
      if (program === undefined) continue;
      if (round === 0) {
        // The first start of an installation saves the bytecode that an image already has.
        await using _ = await startProgram(program, { redisPort: redis.port });
      }
      (columns[column] ??= []).push(await runRound(program, redis.port, session.values));
    }
  }
  session.onResults({ 'cpu-limit': columns });
}

async function runRound(program: Program, redisPort: number, values: number): Promise<Figures> {
  using cgroup = createCgroup();
  const enter = ['sh', '-c', 'echo $$ >"$0/cgroup.procs" && exec "$@"', cgroup.directory];
  const command = [...enter, ...program.command];
  const startedAt = performance.now();
  await using service = await startProgram({ ...program, command }, { redisPort });
  const seconds = (performance.now() - startedAt) / 1000;
  const { pid } = service.child;
  const requests = buildRequests(3, values);
  using load = await LoadThread.start({ ...LOAD, port: service.ports.grpc, requests });
  const throttledBefore = countThrottledPeriods(cgroup);
  const cpuMsBefore = readCpuMs(pid);
  const report = await load.done;
  const timely = Array.from({ length: report.due }, (_, call) => report.getResult(call)).filter(
    ({ outcome, sentMs, answeredMs }) => outcome === 'OK' && answeredMs - sentMs <= LOAD.timeoutMs,
  );
  return {
    seconds,
    latePercent: 100 * (1 - timely.length / report.due),
    throttledPeriods: countThrottledPeriods(cgroup) - throttledBefore,
    serviceUs: ((readCpuMs(pid) - cpuMsBefore) * 1000) / report.due,
    privateBytes: readPrivateBytes(pid),
  };
}

/** The cgroup has the highest weight, so that only its limit delays it. */
function createCgroup(): CpuLimit & Disposable {
  const isV2 = existsSync('/sys/fs/cgroup/cgroup.controllers');
  const directory = join('/sys/fs/cgroup', isV2 ? '' : 'cpu', `weir-bench-${process.pid}`);
  const quotaUs = CORES * PERIOD_MS * 1000;
  const files = isV2
    ? { 'cpu.max': quotaUs, 'cpu.weight': 10_000 }
    : { 'cpu.cfs_quota_us': quotaUs, 'cpu.shares': 262_144 };
  try {
    mkdirSync(directory);
    for (const [name, value] of Object.entries(files))
      writeFileSync(join(directory, name), String(value));
  } catch (cause) {
    if (existsSync(directory)) rmdirSync(directory);
    throw new Error(`cannot create a cgroup with a CPU limit (${String(cause)}): run as root`, {
      cause,
    });
  }
  return {
    directory,
    cores: CORES,
    periodMs: PERIOD_MS,
    [Symbol.dispose]: () => rmdirSync(directory),
  };
}
