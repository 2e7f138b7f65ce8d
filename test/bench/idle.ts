/** Measures the `idle` row: the CPU time of a start, the cost of an idle process, and the memory of a connection. */
import { pause } from '../support/child.ts';
import { requestBytes } from '../support/clients/request-bytes.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import type { Service } from '../support/service.ts';
import { openClosedLoad, SEQUENTIAL } from './deployment.ts';
import type { Session } from './measure.ts';
import { readCpuMs, readPrivateBytes } from './process-usage.ts';
import { startProgram } from './programs.ts';
import { COLUMNS, type Column, type Figures } from './rows.ts';
import { buildRequests } from './traffic.ts';

/** V8 releases memory only after several idle seconds. */
const SETTLE_ROUNDS = 10;
/** Covers the polls that run every 5 and 10 seconds. */
const REST_ROUNDS = 7;
/** Enough that one-time allocations are a small part of the growth. */
const CONNECTIONS = 1000;

export async function measureIdle(session: Session): Promise<void> {
  await using resources = new AsyncDisposableStack();
  const redis = resources.use(await startRedis());
  const started: { column: Column; service: Service; startMs: number }[] = [];
  // The first round is discarded, because it reads the programs from disk.
  for (let round = 0; round <= session.rounds; round += 1) {
    for (const column of COLUMNS) {
      const program = session.programs[column];
      if (program === undefined) continue;
      const service = resources.use(await startProgram(program, { redisPort: redis.port }));
      const startMs = readCpuMs(service.child.pid);
      await service.get('metrics', '/metrics');
      if (round === 0) await service.stop('SIGKILL');
      else started.push({ column, service, startMs });
    }
  }
  await pause(SETTLE_ROUNDS * session.roundMs);
  const readCpu = () => started.map(({ service }) => readCpuMs(service.child.pid));
  const [before, restMs] = [readCpu(), REST_ROUNDS * session.roundMs];
  await pause(restMs);
  const idleMs = readCpu().map((cpuMs, index) => cpuMs - (before[index] as number));
  const idleBytes = started.map(({ service }) => readPrivateBytes(service.child.pid));
  const idle: Record<string, Figures[]> = {};
  for (const [index, { column, service, startMs }] of started.entries()) {
    (idle[column] ??= []).push({
      startMs,
      idlePercent: (100 * (idleMs[index] as number)) / restMs,
      privateBytes: idleBytes[index] as number,
      ...(column === 'weir' && { connectionBytes: await measureConnection(service) }),
    });
  }
  session.onResults({ idle });
}

/** Each connection makes a few calls, and then stays open. */
async function measureConnection(service: Service): Promise<number> {
  const messages = buildRequests(1, 1).map(requestBytes);
  const before = readPrivateBytes(service.child.pid);
  using connections = new DisposableStack();
  for (let count = 0; count < CONNECTIONS; count += 1) {
    const load = await openClosedLoad({ port: service.ports.grpc }, SEQUENTIAL, messages, () => {});
    connections.defer(() => load.close());
    await load.run(0, 1);
  }
  return (readPrivateBytes(service.child.pid) - before) / CONNECTIONS;
}
