/** Tests the decisions of overload control on a simulated clock. overload.test.ts tests them with real frames. */
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import type { UnaryPlan } from '../../../src/protocol/grpc/call-plan.ts';
import { NO_RESPONSE } from '../../../src/protocol/http2/frame-sender.ts';
import { CallBudget } from '../../../src/protocol/overload/call-budget.ts';
import {
  OverloadController,
  type OverloadOptions,
} from '../../../src/protocol/overload/overload-controller.ts';
import { SHED_RESPONSE, Shedder, TurnCalls } from '../../../src/protocol/overload/shedder.ts';
import { TurnMeter, type TurnTimes } from '../../../src/protocol/overload/turn-meter.ts';

beforeEach(() => void vi.useFakeTimers({ toFake: ['performance'] }));
afterEach(() => void vi.useRealTimers());

/** Requests with one descriptor. */
const REFUND = '\u0012\u0002\u0020\u0001';
const COST = '\u0012\u0004\u001a\u0002\u0008\u0005';
/** `start` is the request's offset in its socket read. */
const CALL = { text: 'a', start: 1025, timeoutMs: 100, queueDelayMs: 0, baseRttMs: 0, id: '' };

function send(shedder: Shedder, call: Partial<typeof CALL> = {}) {
  const { text, start, timeoutMs, id, ...delays } = { ...CALL, ...call };
  const caller = { ...delays, callsInTurn: new TurnCalls() };
  const plan = { attemptTimeoutMs: timeoutMs, requestId: id } as UnaryPlan;
  const bytes = Buffer.from(`${'x'.repeat(start)}${text}x`);
  const response = shedder.screen(caller, plan, bytes, start, bytes.length - 1);
  if (response === null) shedder.countServed(caller);
  response?.onSent?.();
  if (response === SHED_RESPONSE) return 'shed';
  return response === null ? 'served' : response === NO_RESPONSE ? 'dropped' : 'cached';
}

function cache(shedder: Shedder, text: string, ttlMs = 1000, onReused = (_times: number) => {}) {
  shedder.applyRepeatPolicy(Buffer.from(text), Buffer.from('no'), { ttlMs, onReused });
}

function createShedder(callsPerTurn: number) {
  const [turn, budget] = [{ number: 0, startMs: 0, ageMs: 0 }, new CallBudget()];
  budget.reset(callsPerTurn);
  return { turn, shedder: new Shedder(turn, budget) };
}

/** Only a probe admits a call that has queued for most of its timeout. */
const isProbing = (shedder: Shedder) => send(shedder, { queueDelayMs: 80 }) === 'served';
const LATE = { queueDelayMs: 51 };
const NO_BUDGET = { budget: 0 };

it.each<[string, string, Partial<typeof CALL & Record<'budget' | 'startMs' | 'ageMs', number>>]>([
  ['beyond the budget', 'shed', { ...NO_BUDGET, timeoutMs: 999 }],
  ['beyond the budget with a timeout of 1 s', 'served', { ...NO_BUDGET, timeoutMs: 1000 }],
  ['for a refund', 'served', { ...NO_BUDGET, ...LATE, text: REFUND }],
  ['with an upfront cost', 'shed', { ...NO_BUDGET, text: COST }],
  ['that has queued for half of its timeout', 'served', { queueDelayMs: 50 }],
  ['that has queued for longer', 'shed', LATE],
  ['that is late before any PING shows it', 'shed', { ageMs: 51 }],
  ['to which the network leaves less time', 'shed', { queueDelayMs: 50, baseRttMs: 49 }],
  ['whose client has given up', 'dropped', { queueDelayMs: 50, baseRttMs: 50 }],
  ['that is not queued, however distant', 'served', { baseRttMs: 200 }],
  ['that is late, but early in its read', 'served', { ...LATE, start: 1024 }],
  ['that is late, but has no timeout', 'served', { ...LATE, timeoutMs: 0 }],
  ['that is late for a timeout of 1 s', 'served', { queueDelayMs: 600, timeoutMs: 1000 }],
  ['that is repeated', 'cached', { ...NO_BUDGET, text: 'again', startMs: 99 }],
  ['that is repeated after 100 ms', 'served', { text: 'again', startMs: 100 }],
  ['that is repeated after its window has ended', 'served', { text: 'brief', startMs: 10 }],
  ['that is repeated and late', 'shed', { ...LATE, text: 'again' }],
  ['that is a retry', 'served', { text: 'again', id: 'r1' }],
  ['that is repeated and has 512 bytes', 'cached', { text: 'a'.repeat(512) }],
  ['that is repeated and has 513 bytes', 'served', { text: 'a'.repeat(513) }],
  ['that only ends like a repeated one', 'served', { text: `b${'a'.repeat(511)}` }],
  ['with priority', 'served', { ...NO_BUDGET, ...LATE, text: 'vital', startMs: 999 }],
  ['whose priority has expired', 'shed', { ...NO_BUDGET, text: 'vital', startMs: 1000 }],
])('a call %s is %s', (_, outcome, { budget = 1, startMs = 0, ageMs = 0, ...call }) => {
  const { turn, shedder } = createShedder(budget);
  for (const text of ['again', 'a'.repeat(512), 'a'.repeat(513)]) cache(shedder, text);
  cache(shedder, 'brief', 10);
  shedder.applyRepeatPolicy(Buffer.from('vital'), Buffer.from('yes'), 'priority');
  Object.assign(turn, { startMs, ageMs });
  expect(send(shedder, call)).toBe(outcome);
  expect(shedder.shedCount).toBe(['shed', 'dropped'].includes(outcome) ? 1 : 0);
});

it('caches many clients at once, tells them from longer names, and reports every hit', () => {
  const { shedder } = createShedder(1);
  const names = Array.from({ length: 2000 }, (_, n) => `u${n}`);
  let reused = 0;
  for (const name of names.slice(0, 10)) cache(shedder, name, 50, (times) => (reused += times));
  const cached = names.filter((text) => send(shedder, { text, start: 0 }) === 'cached');
  shedder.clearCache();
  expect([cached, reused]).toEqual([names.slice(0, 10), 10]);
});

it.each([
  [1, true],
  [2, false],
])('with 1 call served and %i shed, a due probe starts: %s', (shed, expected) => {
  const { shedder } = createShedder(1);
  for (const call of [{}, LATE, LATE].slice(0, 1 + shed)) send(shedder, call);
  expect(shedder.endTurn({ elapsedMs: 2500, waitMs: 1, serviceMs: 0 })).toBe(shed);
  expect(isProbing(shedder)).toBe(expected);
});

it('a turn lasts for all reads, its wait leaves out idle time, and its service time is a mean', async () => {
  const turns: TurnTimes[] = [];
  let idleMs = 100;
  const meter = new TurnMeter(
    () => idleMs,
    (times) => turns.push(times),
  );
  meter.restart(0);
  for (const responses of [[2, 4], []]) {
    idleMs += 5;
    vi.advanceTimersByTime(5);
    meter.enterTurn(performance.now());
    for (const serviceMs of responses) {
      meter.measureResponse(serviceMs);
      vi.advanceTimersByTime(1);
    }
    meter.enterTurn(performance.now());
    expect(meter.turn).toMatchObject({ number: turns.length, ageMs: responses.length });
    await new Promise(setImmediate);
  }
  expect(meter.spent).toEqual({ readMs: 0, respondMs: 2 });
  expect(turns).toEqual([
    { elapsedMs: 7, waitMs: 2, serviceMs: 3 },
    { elapsedMs: 5, waitMs: 0, serviceMs: 3 },
  ]);
});

/** One turn, in which a quarter of the calls time out. */
const TURN = { calls: 2000, canceled: 500, turnMs: 10, idleMs: 0, serviceMs: 0 };
const FLOOD = { ...TURN, queueDelayMs: 50, timeoutMs: 50, baseRttMs: 0, text: 'a' };
type Load = Partial<typeof FLOOD>;
const [FEW, TIMELY, IDLE] = [{ canceled: 300 }, { canceled: 0 }, { canceled: 0, idleMs: 10 }];

function createProcess(options: Partial<OverloadOptions> = {}) {
  const log = { idleMs: 0, changes: [] as [boolean, number][], shed: [] as number[] };
  const overload = new OverloadController({
    readIdleMs: () => log.idleMs,
    onChange: (isActive) => log.changes.push([isActive, performance.now()]),
    onShed: (calls) => log.shed.push(calls),
    ...options,
  });
  const { counters, meter, shedder } = overload;
  const run = async (ms: number, changes: Load = {}): Promise<void> => {
    const load = { ...FLOOD, ...changes };
    for (const endMs = performance.now() + ms; performance.now() < endMs;) {
      log.idleMs += load.idleMs;
      vi.advanceTimersByTime(load.idleMs);
      counters.streamsOpened += load.calls;
      counters.streamsAbandoned += load.canceled;
      overload.poll(performance.now());
      if (overload.isMeasuring) overload.measureCall(load.timeoutMs, load);
      if (overload.isMeasuring) meter.measureResponse(load.serviceMs);
      cache(shedder, 'again');
      if (overload.isActive) send(shedder, { text: load.text });
      meter.measureRead(load.turnMs / 2);
      // The responses end here, so that they take no time.
      await Promise.resolve();
      vi.advanceTimersByTime(load.turnMs);
      await new Promise(setImmediate);
    }
  };
  return { overload, meter, shedder, run, ...log };
}

const afterTask = (ms: number): Partial<OverloadOptions> => ({
  hasLongTaskSince: (sinceMs) => performance.now() - ms > sinceMs,
});

it.each<[string, number | null, Load, Partial<OverloadOptions>?]>([
  ['the queue and the store use up the timeout', 60, { queueDelayMs: 30, serviceMs: 20 }],
  ['the queue and the network use it up', 60, { queueDelayMs: 30, baseRttMs: 20 }],
  ['long turns use it up', 60, { queueDelayMs: 0, turnMs: 20, timeoutMs: 20 }],
  ['calls are canceled within their timeout', null, { queueDelayMs: 49 }],
  ['few calls are canceled, at 1.5× the timeout', 500, { ...FEW, queueDelayMs: 75 }],
  ['few calls are canceled, near the timeout', null, { ...FEW, queueDelayMs: 74 }],
  ['only a timeout below 10 ms is missed', null, { queueDelayMs: 9, turnMs: 9, timeoutMs: 1 }],
  ['only the network makes calls late', null, { queueDelayMs: 9, turnMs: 9, baseRttMs: 100 }],
  ["calls without a timeout meet Envoy's default", null, { queueDelayMs: 19, timeoutMs: 0 }],
  ['they miss it', 60, { queueDelayMs: 20, timeoutMs: 0 }],
  ['a long task has just run', 500, {}, afterTask(499)],
  ['a long task ran 500 ms ago', 60, {}, afterTask(500)],
  ['overload control is disabled', null, {}, { isEnabled: false }],
])('if %s, overload starts after %s ms', async (_, afterMs, load, options = {}) => {
  const { run, changes } = createProcess(options);
  await run(1000, load);
  // The first sample takes 20 ms.
  expect(changes).toEqual(afterMs === null ? [] : [[true, 20 + afterMs]]);
});

it('samples the load once in 1,024 calls, and measures turns only while it is busy', async () => {
  const { overload, meter, run } = createProcess();
  const runTurn = async (calls: number, load: Load) => {
    await run(1, { ...load, calls });
    return [overload.isMeasuring, meter.turn.number, meter.estimateLatency(0)];
  };
  vi.advanceTimersByTime(1000);
  expect(await runTurn(1023, TIMELY)).toEqual([false, 0, 0]);
  expect(await runTurn(1, TIMELY)).toEqual([true, 1, 10]);
  expect(await runTurn(1023, IDLE)).toEqual([true, 2, 10]);
  expect(await runTurn(1, IDLE)).toEqual([false, 2, 10]);
});

it('asks for no PING until calls are canceled, and starts overload with the measured latency', async () => {
  const { overload, meter, run } = createProcess();
  await run(100, { ...TIMELY, serviceMs: 5 });
  const caller = { queueDelayMs: 0, baseRttMs: 0 };
  overload.measureCall(50, Object.defineProperty(caller, 'queueDelayMs', { get: expect.fail }));
  overload.begin(100);
  expect(meter.estimateLatency(0)).toBe(15);
});

it.each<[string, boolean, Load[]]>([
  ['many timeouts', false, [{}]],
  ['few timeouts', true, [{ ...FEW, queueDelayMs: 75 }]],
  ['many hang-ups', true, [{ queueDelayMs: 0 }]],
  ['timeouts, and then timely calls', false, [{}, TIMELY]],
  ['timeouts, and then time to spare', true, [{}, IDLE]],
])('after %s, the budget probes: %s', async (_, expected, loads) => {
  const { overload, shedder, run } = createProcess();
  overload.begin(0);
  for (const load of loads) await run(80, load);
  expect(isProbing(shedder)).toBe(expected);
});

it.each<[string, number | null, Load]>([
  ['calls are shed', null, TIMELY],
  ['calls get cached responses', null, { ...TIMELY, text: 'again' }],
  ['every call is served in time', 200, { ...TIMELY, text: REFUND }],
  ['there is idle time', 200, IDLE],
])('if %s, overload ends after %s ms', async (_, afterMs, load) => {
  const { overload, shedder, run, changes } = createProcess();
  shedder.applyRepeatPolicy(Buffer.from('vital'), Buffer.from('yes'), 'priority');
  overload.begin(0, 0);
  await run(400, load);
  expect(changes.slice(1)).toEqual(afterMs === null ? [] : [[false, 20 + afterMs]]);
  expect(overload.lastTurnMs).toBe(afterMs === null ? 10 : 0);
  expect(send(shedder, { text: 'vital' })).toBe(afterMs === null ? 'served' : 'shed');
});

it('reports the turns that shed calls, and spares costs as soon as a reload declares them', async () => {
  let isReported = false;
  const { overload, meter, run, shed } = createProcess({ hasReportedRules: () => isReported });
  vi.advanceTimersByTime(1000);
  overload.begin(1000, 0);
  await run(10, { text: COST });
  expect(meter.estimateLatency(0)).toBe(10);
  isReported = true;
  await run(30, { text: COST });
  expect([shed, overload.shedder.shedCount]).toEqual([[1, 1], 2]);
});
