/** Performance goals. A busy machine can miss them without a regression. */
import type { Result } from './measure.ts';
import { type Algorithm, BASELINE, type Group } from './scenario.ts';

interface Goal {
  readonly text: string;
  /** The maximum value that meets the goal. */
  readonly bound: number;
  readonly format: (value: number) => string;
  /** Returns NaN if the scenario was not measured. */
  readonly read: (results: readonly Result[]) => number;
}

const MEMORY_RATE = 'Weir, memory, 15,000 requests/s';
const REDIS_RATE = 'Weir, Redis, 15,000 requests/s';

const share = (value: number): string => `1/${(1 / value).toFixed(1)}`;
const times = (value: number): string => `${value.toFixed(2)} x`;
const ms = (value: number): string => `${value.toFixed(2)} ms`;
const percent = (value: number): string => `${(value * 100).toFixed(1)} %`;

const GOALS: readonly Goal[] = [
  {
    text: 'memory store, CPU relative to an empty grpc-js handler',
    bound: 1 / 15,
    format: share,
    read: (all) => compareWithBaseline(all, 'Weir, memory'),
  },
  {
    text: 'Redis store, CPU relative to an empty grpc-js handler',
    bound: 1 / 10,
    format: share,
    read: (all) => compareWithBaseline(all, 'Weir, Redis'),
  },
  { text: 'memory store, p99 at 15,000 requests/s', bound: 2, format: ms, read: p99(MEMORY_RATE) },
  { text: 'Redis store, p99 at 15,000 requests/s', bound: 3, format: ms, read: p99(REDIS_RATE) },
  {
    text: 'memory store, core usage at 15,000 requests/s',
    bound: 0.15,
    format: percent,
    read: cores(MEMORY_RATE),
  },
  {
    text: 'Redis store, core usage at 15,000 requests/s',
    bound: 0.25,
    format: percent,
    read: cores(REDIS_RATE),
  },
  {
    text: '8 descriptors vs. 1, at 15,000 requests/s',
    bound: 3,
    format: times,
    read: (all) =>
      cpuUs(all, 'rate', 'Weir, memory, 8 descriptors, 15,000 requests/s') /
      cpuUs(all, 'rate', MEMORY_RATE),
  },
  {
    text: '8 descriptors vs. 1, with 400 calls in flight',
    bound: 3,
    format: times,
    read: (all) =>
      cpuUs(all, 'matrix', 'memory, 1,000 keys, 8 descriptors') /
      cpuUs(all, 'matrix', 'memory, 1,000 keys, 1 descriptor'),
  },
  {
    text: 'memory store, token bucket vs. fixed window',
    bound: 1.5,
    format: times,
    read: compareWithFixedWindow('memory', 'token_bucket', 'cpuUs'),
  },
  {
    text: 'memory store, sliding window vs. fixed window',
    bound: 1.5,
    format: times,
    read: compareWithFixedWindow('memory', 'sliding_window', 'cpuUs'),
  },
  {
    text: 'Redis CPU, token bucket vs. fixed window',
    bound: 2,
    format: times,
    read: compareWithFixedWindow('Redis', 'token_bucket', 'redisCpuUs'),
  },
  {
    text: 'Redis CPU, sliding window vs. fixed window',
    bound: 2,
    format: times,
    read: compareWithFixedWindow('Redis', 'sliding_window', 'redisCpuUs'),
  },
  {
    text: '100,000 rules vs. 10',
    bound: 1.1,
    format: times,
    read: (all) =>
      cpuUs(all, 'rules', 'memory, 100,000 rules') / cpuUs(all, 'rules', 'memory, 10 rules'),
  },
];

export const GOAL_TITLES = ['goal', 'at most', 'measured', ''];

export function goalRows(results: readonly Result[]): string[][] {
  return GOALS.map(({ text, bound, format, read }) => {
    const value = read(results);
    if (!Number.isFinite(value)) return [text, format(bound), '–', ''];
    return [text, format(bound), format(value), value <= bound ? 'met' : 'missed'];
  });
}

function compareWithBaseline(results: readonly Result[], name: string): number {
  return cpuUs(results, 'sideBySide', name) / findBaselineUs(results);
}

/** Returns the baseline's CPU per request. Identical processes differ by up to a third, so the cheapest is used. */
export function findBaselineUs(results: readonly Result[]): number {
  const baselines = results.filter(
    ({ scenario: { server, load } }) => server === BASELINE.server && load === BASELINE.load,
  );
  return baselines.length === 0 ? Number.NaN : Math.min(...baselines.map((result) => result.cpuUs));
}

function p99(name: string): Goal['read'] {
  return (results) => find(results, 'rate', name)?.latency?.p99 ?? Number.NaN;
}

function cores(name: string): Goal['read'] {
  return (results) => find(results, 'rate', name)?.cores ?? Number.NaN;
}

function compareWithFixedWindow(
  store: 'memory' | 'Redis',
  algorithm: Algorithm,
  used: 'cpuUs' | 'redisCpuUs',
): Goal['read'] {
  const baselines = (results: readonly Result[], name: Algorithm): number =>
    find(results, 'algorithms', `${store}, ${name}`)?.[used] ?? Number.NaN;
  return (results) => baselines(results, algorithm) / baselines(results, 'fixed_window');
}

function cpuUs(results: readonly Result[], group: Group, name: string): number {
  return find(results, group, name)?.cpuUs ?? Number.NaN;
}

function find(results: readonly Result[], group: Group, name: string): Result | undefined {
  return results.find(({ scenario }) => scenario.group === group && scenario.name === name);
}
