/** Checks that failures to recover during an epoch's calm phase are detected. */
import { expect, test } from 'vitest';
import { CALM_MS } from '../fault-schedule.ts';
import { HOUR_MS } from '../scenario.ts';
import { Simulation } from '../simulation.ts';

/** Long enough to elect a leader and open sessions. */
const CALM_AT = 12_000;
/** Allows for a busy machine. */
const TEST_MS_MAX = 60_000;
/** This seed has three voters. The tests disable its scheduled faults. */
const SEED = 7;

function runCalm(injectFault: (simulation: Simulation) => void | Promise<void>): Promise<void> {
  const hours = (CALM_AT + CALM_MS) / HOUR_MS;
  const simulation = new Simulation({ seed: SEED, hours, bugs: [], keep: [] });
  expect(simulation.scenario.voters).toBe(3);
  simulation.queue.at(CALM_AT + 1, () => injectFault(simulation));
  return simulation.run();
}

function cutOff({ network, machines }: Simulation, target: number): void {
  for (const { index } of machines) {
    network.cut(target, index, CALM_MS);
    network.cut(index, target, CALM_MS);
  }
}

test('passes without faults', { timeout: TEST_MS_MAX }, async () => {
  await runCalm(() => undefined);
});

test.each<[string, string, (simulation: Simulation) => void | Promise<void>]>([
  [
    'a missing leader',
    'liveness: there is no leader 10 election timeouts after healing',
    (simulation) => {
      for (const target of [0, 1]) cutOff(simulation, target);
    },
  ],
  ['a replica that is cut off', 'liveness: m3 has no lease', (simulation) => cutOff(simulation, 3)],
  [
    'an underused rate',
    'of the rate is used',
    (simulation) => void Object.defineProperty(simulation, 'presentReplicas', { value: 100 }),
  ],
  [
    'an underused window',
    '1000 of 3000 of a window is used',
    ({ leaseChecks }) => void Object.assign(leaseChecks, { hitsOf: () => 1000 }),
  ],
  [
    'a starved replica',
    'liveness: m3 received no share of the rate',
    ({ replicas }) => {
      Object.defineProperty(replicas[3], 'measured', { get: () => 0, set() {} });
    },
  ],
])('detects %s', { timeout: TEST_MS_MAX }, async (_name, problem, injectFault) => {
  await expect(runCalm(injectFault)).rejects.toThrow(problem);
});
