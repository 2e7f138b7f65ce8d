/** Measures the calls that Envoy would allow uncounted, because they are late or shed while and after Redis stalls. */
import { setTimeout as sleep } from 'node:timers/promises';
import { type ClassReport, runFlood } from '../support/clients/flood.ts';
import { requestBytes } from '../support/clients/request-bytes.ts';
import { type RedisServer, startRedis } from '../support/redis/redis-server.ts';
import type { Service } from '../support/service.ts';
import { buildTarget } from './capacity.ts';
import { openClosedLoad } from './deployment.ts';
import type { Session } from './measure.ts';
import { readMainThreadCpuMs } from './process-usage.ts';
import { type Program, startProgram } from './programs.ts';
import type { Figures, StallRow } from './rows.ts';
import { buildCustomerRequests, buildRequests, formatLimits, KEYS } from './traffic.ts';

const STALLS_MS = [15, 30, 100, 300, 100];
const STALL_INTERVAL_MS = 2000;
/** No call of the warm-up times out, so the first stall meets code that only the startup has run. */
const WARM_UP_MS = 8000;
const WARM_UP_IN_FLIGHT = 400;
const CONNECTIONS = 4;
/** The sibling shares the first core with the generator and Redis, so it is niced, and gets only this fraction of the rate. */
const SIBLING_RATE_RATIO = 0.1;

export async function measureStalls(rows: readonly StallRow[], session: Session): Promise<void> {
  for (const row of rows) {
    const columns: Record<string, Figures[]> = {};
    for (let round = 0; round < session.rounds; round += 1) {
      for (const column of ['weir', 'baseline'] as const) {
        const program = session.programs[column];
        if (program === undefined) continue;
        const rounds = (columns[column] ??= []);
        await runRound(row, program, session).then(
          (figures) => rounds.push(figures),
          (error: unknown) => session.onFailure(`row ${row.id}, column ${column}: ${error}`),
        );
      }
    }
    session.onResults({ [row.id]: columns });
  }
}

async function runRound(row: StallRow, program: Program, session: Session): Promise<Figures> {
  await using redis = await startRedis();
  const options = { redisPort: redis.port, files: { 'limits.yaml': formatLimits(row.limits) } };
  await using service = await startProgram(program, options);
  await using sibling = row.hasSibling
    ? await startProgram(program, { ...options, commandPrefix: ['nice'] })
    : null;
  const requests = row.limits
    ? buildCustomerRequests(session.values)
    : buildRequests(KEYS.length, session.values);
  const messages = requests.map(requestBytes);
  const siblingRate = SIBLING_RATE_RATIO * row.perSecond;
  const [corePercent] = await Promise.all([
    warmUp(service, row.perSecond, messages, session),
    sibling && warmUp(sibling, siblingRate, messages, session),
  ]);
  const countDegraded = (): Promise<number> =>
    service.metricSum('weir_answers_total', 'degraded="true"');
  const degradedBefore = await countDegraded();
  const [{ due, ok }, stalledMs] = await Promise.all([
    sendCalls(service, row.perSecond, messages, session),
    stallRepeatedly(redis),
    sibling && sendCalls(sibling, siblingRate, messages, session),
  ]);
  const stalledCalls = (row.perSecond * stalledMs) / 1000;
  return {
    corePercent,
    latePercent: 100 * (1 - ok / due),
    degradedRatio: ((await countDegraded()) - degradedBefore) / stalledCalls,
  };
}

/** Returns the percentage of a core that the main thread used in the second half. */
async function warmUp(
  { ports, child }: Service,
  perSecond: number,
  messages: readonly Uint8Array[],
  { headers }: Session,
): Promise<number> {
  const shape = { connections: CONNECTIONS, inFlight: WARM_UP_IN_FLIGHT, perSecond };
  const target = { port: ports.grpc };
  const load = await openClosedLoad(
    target,
    { ...shape, headers: headers?.get('plain') },
    messages,
    () => {},
  );
  await load.run(WARM_UP_MS / 2);
  const beforeMs = readMainThreadCpuMs(child.pid);
  await load.run(WARM_UP_MS / 2);
  load.close();
  return (100 * (readMainThreadCpuMs(child.pid) - beforeMs)) / (WARM_UP_MS / 2);
}

async function sendCalls(
  service: Service,
  perSecond: number,
  requests: readonly Uint8Array[],
  session: Session,
): Promise<ClassReport> {
  const messages = requests.map((bytes) =>
    Buffer.concat([Buffer.of(0, 0, 0, 0, bytes.length), bytes]),
  );
  const target = { ...buildTarget(service, 'plain', session), messages };
  const seconds = ((STALLS_MS.length + 1) * STALL_INTERVAL_MS) / 1000;
  const { load } = await runFlood(target, seconds, `load,${perSecond},0,${CONNECTIONS},unused,1`);
  return load as ClassReport;
}

/** Returns the total time for which Redis was stopped. */
async function stallRepeatedly(redis: RedisServer): Promise<number> {
  const startMs = performance.now();
  let stalledMs = 0;
  for (const [index, stallMs] of STALLS_MS.entries()) {
    await sleep(startMs + (index + 1) * STALL_INTERVAL_MS - performance.now());
    const frozenAtMs = performance.now();
    redis.freeze();
    await sleep(stallMs);
    redis.thaw();
    stalledMs += performance.now() - frozenAtMs;
  }
  return stalledMs;
}
