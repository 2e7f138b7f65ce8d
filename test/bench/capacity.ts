/** Finds how many calls per second a warm process decides within Envoy's default timeout. */
import { type ClassReport, type FloodTarget, runFlood } from '../support/clients/flood.ts';
import { readPrograms } from '../support/programs.ts';
import type { Service } from '../support/service.ts';
import { withDefaultTimeout } from './envoy-headers.ts';
import type { Session } from './measure.ts';
import type { Tracing } from './rows.ts';

const CONNECTIONS = 32;
/** A client that is over its limit sends 200 calls/s on its own connection, so that V8 also compiles the rejections. */
const POLITE = `polite,200,${CONNECTIONS},1,polite,1`;
/** The capacity is the highest rate at which this fraction of the calls is decided in time. */
const TIMELY_FRACTION_MIN = 0.95;
const FIRST_RATE = 7500;
/** On a slow core, V8 needs this long to compile the request path. */
const WARM_UP_S = 6;
const STEP_FACTOR = 1.15;
const STEP_S = 0.5;
/**
 * A step can also fail because the host is busy, or because V8 is recompiling the request path after the first backlog,
 * which takes seconds. The first step gets four times as many.
 */
const STEP_ATTEMPTS_MAX = 12;

/** The service must have FLOOD_LIMITS. */
export function buildTarget(service: Service, tracing: Tracing, session: Session): FloodTarget {
  const { flood: generator } = readPrograms();
  if (generator.kind === 'absent') throw new Error(generator.reason);
  const recorded = session.headers?.get(tracing);
  const headers = recorded && withDefaultTimeout(recorded);
  return { program: generator.path, port: service.ports.grpc, headers };
}

/** Returns the fraction of the calls that were decided in time. */
type SendLoad = (target: FloodTarget, rate: number, seconds: number) => Promise<number>;

const sendAllowedCalls: SendLoad = async (target, rate, seconds) => {
  const { step } = await runFlood(
    target,
    seconds,
    `step,${rate},0,${CONNECTIONS},free,1000`,
    POLITE,
  );
  return (step as ClassReport).ok / (rate * seconds);
};

/** Raises the rate in steps, and returns the timely decisions per second of the last step that passed. */
export async function findCapacity(
  target: FloodTarget,
  sendLoad = sendAllowedCalls,
): Promise<number> {
  await sendLoad(target, FIRST_RATE / 2, WARM_UP_S);
  let capacity = 0;
  for (
    let rate = FIRST_RATE, failures = 0;
    failures < (capacity > 0 ? 1 : 4) * STEP_ATTEMPTS_MAX;
  ) {
    const timelyRate = rate * (await sendLoad(target, rate, STEP_S));
    if (timelyRate < TIMELY_FRACTION_MIN * rate) failures += 1;
    else [capacity, rate, failures] = [timelyRate, rate * STEP_FACTOR, 0];
  }
  if (capacity === 0) throw new Error(`the service cannot decide ${FIRST_RATE} calls/s in time`);
  return capacity;
}
