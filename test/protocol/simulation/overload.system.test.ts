/** Compares the listener with and without overload control, on a simulated clock. */
import { describe, expect, it } from 'vitest';
import type { Outcomes } from './proxy-socket.ts';
import { CAPACITY_PER_MS, type Client, type Scenario, simulate } from './simulate.ts';

const STORE_MS = 1;
const POLITE: Client = { connections: 1, timeoutMs: 20, load: () => 0.01 };

const computeTimelyRatio = ({ timely, shed, late }: Outcomes): number =>
  timely / (timely + shed + late);

/** Each disturbance is sized by the timeout, so that it takes over half of it but makes no call late. */
const SURVIVABLE: Readonly<Record<string, (timeoutMs: number) => Scenario>> = {
  'background work': (timeoutMs) => ({
    clients: [{ connections: 2, timeoutMs, load: () => 0.2 }],
    backgroundMs: Math.min(timeoutMs / 5, 40),
    durationMs: 600,
  }),
  'a burst': (timeoutMs) => ({
    clients: [{ connections: 32, timeoutMs, load: (nowMs) => (nowMs < timeoutMs / 8 ? 2.5 : 0.2) }],
    durationMs: 100 + timeoutMs / 4,
  }),
  'a pause': (timeoutMs) => ({
    clients: [{ connections: 16, timeoutMs, load: () => 0.4 }],
    pausesAtMs: [50],
    pauseMs: timeoutMs * 0.5,
    durationMs: 200 + timeoutMs,
  }),
};

describe.each([
  ['plain', false],
  ['traced', true],
])('%s calls', (_, isTraced) => {
  describe.each([20, 100, 1000])('with a timeout of %i ms', (timeoutMs) => {
    it.each(Object.entries(SURVIVABLE))('are all answered during %s', (_name, build) => {
      const scenario = { ...build(timeoutMs), isTraced, storeMs: STORE_MS };
      const without = simulate(scenario, false);
      expect(without.outcomes).toMatchObject([{ shed: 0, late: 0 }]);
      expect(simulate(scenario)).toEqual(without);
    });

    it('are answered near capacity during a flood', () => {
      const flood = { connections: 4, timeoutMs, load: () => 4 };
      const { outcomes, isOverloaded } = simulate({
        clients: [flood, POLITE],
        isTraced,
        storeMs: STORE_MS,
        measuredFromMs: 700,
        durationMs: 1000,
      });
      const [flooding, polite] = outcomes as [Outcomes, Outcomes];
      expect(isOverloaded).toBe(true);
      // Trace headers must be decoded even for a shed call.
      expect(flooding.timely / 300 / CAPACITY_PER_MS).toBeGreaterThan(isTraced ? 0.6 : 0.8);
      // Calls with a timeout of 1 s are never shed, and so delay the other clients.
      if (timeoutMs === 1000) expect(flooding.shed).toBe(0);
      else expect(computeTimelyRatio(polite)).toBe(1);
    });
  });
});

it('sheds nothing if background work makes calls late', () => {
  const clients = [{ connections: 2, timeoutMs: 20, load: () => 0.2 }];
  const scenario = { clients, backgroundMs: 7, storeMs: STORE_MS, durationMs: 1000 };
  const without = simulate(scenario, false);
  expect(without.outcomes[0]?.late).toBeGreaterThan(1000);
  expect(simulate(scenario)).toEqual(without);
});

it("meets Envoy's per-try timeout during a flood", () => {
  const headers: [string, string][] = [
    ['grpc-timeout', '100m'],
    ['x-envoy-expected-rq-timeout-ms', '20'],
  ];
  const clients = [{ connections: 4, timeoutMs: 20, headers, load: () => 4 }];
  const scenario = { clients, storeMs: STORE_MS, measuredFromMs: 700, durationMs: 1000 };
  const [outcomes] = simulate(scenario).outcomes as [Outcomes];
  expect(outcomes.timely / 300 / CAPACITY_PER_MS).toBeGreaterThan(0.8);
});

/** Loads that leave no idle time and can be served in time, some of them only just. */
describe.each([
  { timeoutMs: 20, connections: 2, load: 0.4, backgroundMs: 3, storeMs: 1 },
  { timeoutMs: 20, connections: 2, load: 0.58, backgroundMs: 2, storeMs: 1, isTraced: true },
  { timeoutMs: 20, connections: 16, load: 0.55, backgroundMs: 2, restMs: 2, storeMs: 0.3 },
  { timeoutMs: 50, connections: 4, load: 0.77, backgroundMs: 3, isTraced: true },
  { timeoutMs: 100, connections: 64, load: 0.76, backgroundMs: 3, storeMs: 3, isTraced: true },
  { timeoutMs: 900, connections: 64, load: 0.4, backgroundMs: 10, storeMs: 1 },
])('$load of the capacity with a timeout of $timeoutMs ms, beside background work', (row) => {
  const { timeoutMs, connections, load, ...server } = row;
  const headers: [string, string][] = [['grpc-timeout', `${timeoutMs}m`]];
  const hangingUp = { connections: 1, timeoutMs: 2, headers, load: () => 0.01 };

  it('is no overload if some clients hang up', () => {
    const clients = [{ connections, timeoutMs, load: () => load }, hangingUp];
    const result = simulate({ ...server, clients, durationMs: 1000 });
    expect(result).toMatchObject({ wasOverloaded: false, outcomes: [{ shed: 0, late: 0 }, {}] });
    expect(result.outcomes[1]?.late).toBeGreaterThan(200);
  });

  it('is served in full again after a flood', () => {
    const floodMs = Math.max(300, 2 * timeoutMs);
    const afterFlood = (nowMs: number): number => (nowMs < floodMs ? 3 : load);
    const clients = [{ connections, timeoutMs, load: afterFlood }, hangingUp];
    // The backlog must drain, and the next probe must succeed.
    const measuredFromMs = floodMs + 1000 + 25 * Math.min(timeoutMs, 100);
    const times = { measuredFromMs, durationMs: measuredFromMs + 300 };
    expect(simulate({ ...server, ...times, clients })).toMatchObject({
      wasOverloaded: true,
      isOverloaded: false,
      outcomes: [{ shed: 0, late: 0 }, { shed: 0 }],
    });
  });
});

it('is no overload if a few clients hang up while calls are only just in time', () => {
  const headers: [string, string][] = [['grpc-timeout', '20m']];
  const clients = [
    { connections: 2, timeoutMs: 20, load: () => 0.86 },
    { connections: 1, timeoutMs: 2, headers, load: () => 0.005 },
  ];
  expect(simulate({ clients, backgroundMs: 3, restMs: 2, durationMs: 1000 })).toMatchObject({
    wasOverloaded: false,
    outcomes: [{ shed: 0, late: 0 }, { shed: 0 }],
  });
});

it.each([undefined, STORE_MS])(
  'serves a quiet client during a mild overload (store: %s ms)',
  (storeMs) => {
    const clients = [{ connections: 4, timeoutMs: 20, load: () => 1.2 }, POLITE];
    const scenario = {
      clients,
      ...(storeMs && { storeMs }),
      measuredFromMs: 500,
      durationMs: 2000,
    };
    const [flooding, polite] = simulate(scenario).outcomes as [Outcomes, Outcomes];
    expect(flooding.timely / 1500 / CAPACITY_PER_MS).toBeGreaterThan(0.85);
    expect(computeTimelyRatio(polite)).toBeGreaterThan(0.95);
  },
);

it.each([
  { timeoutMs: 20, rttMs: 6, connections: 32, load: 0.84 },
  { timeoutMs: 20, rttMs: 6, connections: 4, load: 0.82, backgroundMs: 1 },
  { timeoutMs: 15, rttMs: 0, connections: 32, load: 0.85 },
  { timeoutMs: 12, rttMs: 0, connections: 16, load: 0.9 },
])('sheds near capacity for a timeout of $timeoutMs ms and a round trip of $rttMs ms', (row) => {
  const { load, backgroundMs = 0, ...client } = row;
  const clients = [{ ...client, load: (nowMs: number) => (nowMs < 50 ? 0 : load) }];
  const scenario = {
    clients,
    backgroundMs,
    storeMs: STORE_MS,
    measuredFromMs: 1000,
    durationMs: 2000,
  };
  expect(computeTimelyRatio(simulate(scenario, false).outcomes[0] as Outcomes)).toBeLessThan(0.6);
  expect(computeTimelyRatio(simulate(scenario).outcomes[0] as Outcomes)).toBeGreaterThan(0.8);
});

/** Reading from and writing to 400 connections takes 13 ms per turn, which leaves no room for the store in 20 ms. */
it.each([
  { connections: 32, timeoutMs: 20, load: 4, share: 0.35, storeMs: STORE_MS, isTraced: true },
  { connections: 64, timeoutMs: 20, load: 4, share: 0.3, storeMs: STORE_MS },
  { connections: 400, timeoutMs: 20, load: 2, share: 0.2 },
  { connections: 400, timeoutMs: 100, load: 4, share: 0.2, storeMs: STORE_MS },
])('decides calls within $timeoutMs ms during a flood on $connections connections', (row) => {
  const { connections, timeoutMs, load, share, ...server } = row;
  const clients = [{ connections, timeoutMs, load: () => load }];
  const { outcomes } = simulate({ ...server, clients, measuredFromMs: 1200, durationMs: 1500 });
  expect((outcomes[0]?.timely ?? 0) / 300 / CAPACITY_PER_MS).toBeGreaterThan(share);
});

it('detects a flood on one connection, whose turns stay short', () => {
  const clients = [{ connections: 1, timeoutMs: 20, load: () => 3 }];
  const { outcomes } = simulate({ clients, isTraced: true, measuredFromMs: 700, durationMs: 1000 });
  expect((outcomes[0]?.timely ?? 0) / 300 / CAPACITY_PER_MS).toBeGreaterThan(0.7);
});

it.each([1.3, 4])(
  'sheds %f times the capacity if most of the work follows the store call',
  (factor) => {
    const capacity = 0.2;
    const responseMs = (1 / capacity - 1) / CAPACITY_PER_MS;
    const clients = [{ connections: 4, timeoutMs: 20, load: () => factor * capacity }];
    const scenario = {
      clients,
      responseMs,
      storeMs: STORE_MS,
      measuredFromMs: 1500,
      durationMs: 3000,
    };
    const [outcomes] = simulate(scenario).outcomes as [Outcomes];
    expect(outcomes.timely / 1500 / CAPACITY_PER_MS).toBeGreaterThan(0.8 * capacity);
  },
);

it('uses a long timeout to wait for a distant store during a flood', () => {
  const clients = [{ connections: 16, timeoutMs: 100, load: () => 2 }];
  const { outcomes } = simulate({ clients, storeMs: 25, measuredFromMs: 1500, durationMs: 2000 });
  expect((outcomes[0]?.timely ?? 0) / 500 / CAPACITY_PER_MS).toBeGreaterThan(0.8);
});

it('stops shedding before the overload ends, if an import leaves time for all calls', () => {
  const clients = [
    { connections: 4, timeoutMs: 20, load: (nowMs: number) => (nowMs < 800 ? 2 : 0.2) },
  ];
  const scenario = { clients, backgroundMs: 6, restMs: 2, measuredFromMs: 940, durationMs: 1300 };
  expect(simulate(scenario)).toMatchObject({
    wasOverloaded: true,
    outcomes: [{ shed: 0, late: 0 }],
  });
});

it('sheds nothing after a slow step of an import that has left no idle time', () => {
  const clients = [{ connections: 4, timeoutMs: 20, load: () => 0.5 }];
  const scenario = { clients, backgroundMs: 2, restMs: 2, pausesAtMs: [800], pauseMs: 80 };
  const { wasOverloaded, outcomes } = simulate({ ...scenario, durationMs: 1400 });
  expect(outcomes[0]?.late).toBeGreaterThan(0);
  expect(wasOverloaded).toBe(false);
});

it('sheds nothing of the 10,000 calls that a pause leaves', () => {
  const clients = [{ connections: 4, timeoutMs: 100, load: () => 0.1 }];
  const scenario = { clients, storeMs: STORE_MS, pausesAtMs: [300], pauseMs: 2000 };
  const { wasOverloaded, outcomes } = simulate({ ...scenario, durationMs: 3500 });
  expect(outcomes[0]?.late).toBeGreaterThan(9000);
  expect(wasOverloaded).toBe(false);
});

it('sheds a flood that begins during a pause', () => {
  const clients = [
    { connections: 4, timeoutMs: 20, load: (nowMs: number) => (nowMs < 2000 ? 0.05 : 2) },
  ];
  const scenario = { clients, storeMs: STORE_MS, pausesAtMs: [100], pauseMs: 2000 };
  const { outcomes } = simulate({ ...scenario, measuredFromMs: 3200, durationMs: 3500 });
  expect((outcomes[0]?.timely ?? 0) / 300 / CAPACITY_PER_MS).toBeGreaterThan(0.7);
});

it('ends the overload after a flood, although background work continues', () => {
  const load = (nowMs: number): number => (nowMs < 300 ? 4 : 0.2);
  const clients = [{ connections: 4, timeoutMs: 20, load }];
  expect(
    simulate({ clients, backgroundMs: 2, measuredFromMs: 600, durationMs: 1000 }),
  ).toMatchObject({
    wasOverloaded: true,
    isOverloaded: false,
    outcomes: [{ shed: 0, late: 0 }],
  });
});
