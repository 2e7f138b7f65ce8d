/** The stages of `npm run test:release`: every suite and long form that `.ci/run` leaves out. */
import { globSync } from 'node:fs';
import { join } from 'node:path';

export interface Stage {
  /** The group of programs that scripts/fetch-programs.mjs fetches first, unless `command` does that itself. */
  readonly programs?: string;
  readonly env?: Readonly<Record<string, string>>;
  /** A shell command that passes further arguments to vitest. */
  readonly command: string;
}

/** These files are in the faults and extended suites. Only `quota-faults` runs them. */
const QUOTA_FAULTS = 'test/faults/quota-*.test.ts';
/** This file is in the extended suite. Only `releases` runs it. */
const ROUND_TRIP = 'test/integration/released/round-trip.extended.test.ts';
/** FAULTS=long adds no load or check to these files, and `.ci/run` or `extended` has run them. */
const WITHOUT_LONG_FORM =
  'test/faults/{allowed-over-limit,clock,flood,hostile-keys,known-counts,lost-calls}.*';

/** Lists the matching files as arguments, because vitest does not apply `--exclude` to projects. */
function listFiles(pattern: string, exclude: readonly string[]): string {
  return globSync(pattern, { cwd: join(import.meta.dirname, '../..'), exclude }).join(' ');
}

export const STAGES: Readonly<Record<string, Stage>> = {
  footprint: { command: 'npm run --silent test:footprint --' },
  kubernetes: { programs: 'kubernetes', command: 'vitest run --project=kubernetes' },
  'envoy-gateway': {
    programs: 'gateway',
    command: 'vitest run --project=gateway kubernetes/envoy-gateway/',
  },
  istio: { programs: 'gateway', command: 'vitest run --project=gateway kubernetes/istio/' },
  releases: { programs: 'releases', command: `vitest run ${ROUND_TRIP}` },
  interop: {
    programs: 'system',
    env: { INTEROP: 'all' },
    command: 'vitest run test/interop/clients.test.ts',
  },
  'oldest-envoy': { command: 'npm run --silent test:oldest-envoy --' },
  'prometheus-3': {
    programs: 'prometheus3',
    env: { PROMTOOL: '3' },
    command: `vitest run test/monitoring/situations/ ${listFiles('test/monitoring/{rules,schedules,panels}.*.test.ts', [])}`,
  },
  extended: {
    env: { EXACT_HITS: '1000000' },
    command: `npm run --silent test:extended -- ${listFiles('test/**/*.extended.test.ts', [QUOTA_FAULTS, ROUND_TRIP])}`,
  },
  seeds: {
    env: { ORACLE_REQUESTS: '24000', STORE_SEEDS: '50', ENVOY_ROUTES: '1000' },
    command: 'npm run --silent test:seeds --',
  },
  fuzz: { command: 'npm run --silent test:fuzz --' },
  combinations: { command: 'npm run --silent test:combinations --' },
  mutation: { programs: 'test', command: 'vitest run --project=mutation' },
  soak: { programs: 'test', command: 'vitest run --project=soak' },
  'quota-faults': {
    programs: 'faults',
    env: { FAULTS: 'long' },
    command: `vitest run ${listFiles(QUOTA_FAULTS, [])} test/integration/released/one-group`,
  },
  'redis-faults': {
    programs: 'faults',
    env: { FAULTS: 'long', STORE_FAULTS: 'all' },
    command: `vitest run ${listFiles('test/faults/*.test.ts', [QUOTA_FAULTS, WITHOUT_LONG_FORM])}`,
  },
};
