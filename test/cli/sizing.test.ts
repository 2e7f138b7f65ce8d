/** Compares the sizing model with the sizing guide and with a simulated fleet. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import {
  estimate,
  type FleetLoad,
  recommendReplicas,
  UTILIZATION_MAX,
} from '../../src/cli/sizing.ts';
import { runLeasedFleet } from '../simulation/leased-fleet.ts';
import { weir } from './run-weir.ts';

const FLEET: FleetLoad = {
  requestsPerSecond: 50_000,
  descriptors: 2,
  leased: 0,
  keys: 1000,
  replicas: 10,
  connections: 100,
};
const page = readFileSync(new URL('../../docs/guides/sizing.md', import.meta.url), 'utf8');

test('the example in the sizing guide recommends enough for its weir plan command', () => {
  const args = /^weir (plan .*)$/m.exec(page)?.[1]?.split(' ') ?? [];
  expect(weir(args).printed.join('\n')).toMatch(/\b4 replicas/);

  const option = (name: string): number => Number.parseInt(args[args.indexOf(name) + 1] ?? '', 10);
  const load = {
    ...FLEET,
    requestsPerSecond: option('--requests'),
    descriptors: option('--descriptors'),
    keys: option('--keys'),
  };
  const replicas = recommendReplicas(load);
  expect(page).toContain(`| Weir, including the spare | ${replicas} |`);
  const { replica, redis } = estimate({ ...load, replicas });
  expect(redis?.servers).toBe(1);
  expect(1.5 * Math.max(replica.bytes, redis?.bytes ?? 0)).toBeLessThanOrEqual(256 * 2 ** 20);
});

test('recommends the fewest replicas within the utilization limit, plus one spare', () => {
  const enough = recommendReplicas(FLEET);
  const coresOf = (replicas: number): number => estimate({ ...FLEET, replicas }).replica.cores;
  expect(coresOf(enough - 1)).toBeLessThanOrEqual(UTILIZATION_MAX);
  expect(coresOf(enough - 2)).toBeGreaterThan(UTILIZATION_MAX);
});

test('an overloaded Redis becomes a cluster in which no server is overloaded', () => {
  const small = estimate({ ...FLEET, requestsPerSecond: 10_000 }).redis;
  expect(small?.servers).toBe(1);
  expect(small?.cores).toBeLessThanOrEqual(UTILIZATION_MAX);
  const { servers = 0, cores = 0 } = estimate({ ...FLEET, requestsPerSecond: 500_000 }).redis ?? {};
  expect(servers).toBeGreaterThan(3);
  expect(cores / servers).toBeLessThanOrEqual(UTILIZATION_MAX);
});

test('leased limits need no Redis and less replica CPU', () => {
  const [none, some, all] = [0, 1, 2].map((leased) => estimate({ ...FLEET, leased }));
  expect(some?.redis?.cores).toBeLessThan(none?.redis?.cores ?? 0);
  expect(all?.redis).toBeNull();
  expect(all?.replica.cores).toBeLessThan(none?.replica.cores ?? 0);
});

test.each([
  [100, 1000],
  [1000, 10_000],
])('%d replicas call the leader as often as in the simulation', (replicas, envoys) => {
  const load = { requestsPerSecond: replicas * 25, limitPerMinute: replicas * 3000 };
  const seen = runLeasedFleet({ envoys, replicas, ...load });
  const planned = estimate({ ...FLEET, replicas, leased: 1 }).leaderCallsPerSecond;
  expect(seen.leaderCallsPerSecond / planned).toBeGreaterThan(0.8);
  expect(seen.leaderCallsPerSecond / planned).toBeLessThan(1.25);
  expect(seen.decidedAlone).toBeGreaterThan(0.98);
});
