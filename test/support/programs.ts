/**
 * Locates the external programs that `scripts/fetch-programs.mjs` installed. Declare tests that need one with
 * `describeWithEnvoy` or a similar function, whose `body` receives the program's path. If the program is missing, the
 * tests are skipped locally and fail in CI.
 */
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, test } from 'vitest';
import { MISSING_PROGRAM } from './runner/missing-program.ts';
import { forbidInUnitSuite } from './runner/suites.ts';

const RECORD = fileURLToPath(new URL('../../.cache/programs.json', import.meta.url));

/** The path of a program, or the reason why it is missing. */
export type ProgramLocation =
  | { readonly kind: 'program'; readonly path: string }
  | { readonly kind: 'absent'; readonly reason: string };

/** Display names for messages. */
const NAMES = {
  redis: 'Redis',
  /** Specific server versions. `redis` is whichever server was found first. */
  redis6: 'Redis 6.2',
  redis8: 'Redis 8',
  valkey: 'Valkey 9',
  envoy: 'Envoy',
  envoy136: 'Envoy 1.36',
  envoy138: 'Envoy 1.38',
  h2spec: 'h2spec',
  toxiproxy: 'toxiproxy',
  h2load: 'h2load',
  nutcracker: 'twemproxy',
  /** Used to locate libfaketime. */
  faketime: 'faketime',
  goClient: 'the grpc-go client',
  /** The Node in `node_modules` of a copy of test/interop/old-grpc-js. */
  oldGrpcJs: 'grpc-js 1.9 on Node 20',
  flood: 'the flood generator',
  controlPlane: 'go-control-plane',
  ghz: 'ghz',
  grpcurl: 'grpcurl',
  /** promtool is in the same directory. */
  prometheus: 'Prometheus',
  promtool3: "Prometheus 3's promtool",
  /** amtool is in the same directory. */
  alertmanager: 'Alertmanager',
  chromium: 'Chromium',
  /** The previous release's `dist/main.js`. */
  weir017: 'Weir 0.17.0',
} as const;
type ProgramKey = keyof typeof NAMES;
export type Programs = Readonly<Record<ProgramKey, ProgramLocation>>;

/** A value is a path, null if fetching failed, or absent if fetching was not attempted. */
type ProgramsRecord = { readonly [key in ProgramKey]?: string | null } & {
  readonly missing: { readonly [key in ProgramKey]?: string };
};

/** A program that is not in the record is `absent`, with instructions for fetching it. */
export function readPrograms(path: string = RECORD): Programs {
  const record: ProgramsRecord = existsSync(path)
    ? JSON.parse(readFileSync(path, 'utf8'))
    : { missing: {} };
  const toProgram = ([key, name]: readonly [string, string]): readonly [
    string,
    ProgramLocation,
  ] => {
    const location = record[key as ProgramKey];
    if (typeof location === 'string') return [key, { kind: 'program', path: location }];
    const advice = 'has not been fetched: run `node scripts/fetch-programs.mjs`';
    const reason = record.missing[key as ProgramKey] ?? `${name} ${advice}`;
    return [key, { kind: 'absent', reason }];
  };
  return Object.fromEntries(Object.entries(NAMES).map(toProgram)) as Programs;
}

/** Returns the fetched Redis server, or the one on the PATH. */
export function findRedisProgram(): string {
  const { redis } = readPrograms();
  return redis.kind === 'program' ? redis.path : 'redis-server';
}

/** These servers differ in scripting, error messages and ACLs, so the store is tested against each. */
export const REDIS_VERSIONS = ['redis6', 'redis', 'valkey'] as const;

export function describeWithRedis(
  version: (typeof REDIS_VERSIONS)[number] | 'redis8',
  name: string,
  body: (path: string) => void,
): void {
  const versions = { ...NAMES, redis: 'default Redis' };
  describeWith(version, `${name} (${versions[version]})`, body);
}

/** The version that the tests use, and the minimum versions in docs/reference/versions.md. */
const ENVOYS = { '1.40': 'envoy', '1.38': 'envoy138', '1.36': 'envoy136' } as const;
export type EnvoyVersion = keyof typeof ENVOYS;

/** `npm run test:oldest-envoy` sets ENVOY_VERSION=1.36. */
export function selectEnvoyVersion(): EnvoyVersion {
  const selection = process.env['ENVOY_VERSION'] ?? '1.40';
  if (Object.hasOwn(ENVOYS, selection)) return selection as EnvoyVersion;
  throw new Error(`invalid ENVOY_VERSION '${selection}': use ${Object.keys(ENVOYS).join(', ')}`);
}

export const describeWithEnvoy = createDescribe(ENVOYS[selectEnvoyVersion()]);

export function describeWithEnvoyVersion(
  version: EnvoyVersion,
  name: string,
  body: (path: string) => void,
): void {
  describeWith(ENVOYS[version], `${name} (Envoy ${version})`, body);
}

/** Start the proxy with `startToxiproxy`. */
export const describeWithToxiproxy = createDescribe('toxiproxy');

export const describeWithTwemproxy = createDescribe('nutcracker');

/** For tests that control the Redis clock (see fake-clock-redis.ts). `body` receives the path of faketime. */
export const describeWithMovedClock = createDescribe('faketime');

export const describeWithPrometheus = createDescribe('prometheus');

/** `npm run test:release` sets PROMTOOL=3. Otherwise, this is the promtool beside the Prometheus server. */
export function findPromtool(): string {
  const selection = process.env['PROMTOOL'];
  if (selection !== undefined && selection !== '3')
    throw new Error(`invalid PROMTOOL '${selection}': use 3, or unset it`);
  const program = readPrograms()[selection === '3' ? 'promtool3' : 'prometheus'];
  if (program.kind === 'absent') throw new Error(program.reason);
  return join(dirname(program.path), 'promtool');
}

export const describeWithAlertmanager = createDescribe('alertmanager');

export const describeWithH2spec = createDescribe('h2spec');

export const describeWithChromium = createDescribe('chromium');

const RELEASES = { '0.17.0': 'weir017' } as const;
export const PREVIOUS_RELEASE = '0.17.0';

/** `body` receives the path of the release's entry point, for `startService`. */
export function describeWithReleased(
  release: keyof typeof RELEASES,
  name: string,
  body: (main: string) => void,
): void {
  describeWith(RELEASES[release], `${name} (${release})`, body);
}

export const describeWithControlPlane = createDescribe('controlPlane');

/** For overload tests. `body` receives the path of the load generator. */
export const describeWithFlood = createDescribe('flood');

/** Third-party clients. */
export type ClientProgram = 'h2load' | 'goClient' | 'oldGrpcJs' | 'ghz' | 'grpcurl';
/** These clients take minutes to build, so their tests are declared only if they are installed, or with INTEROP=all. */
const OPTIONAL_CLIENTS: readonly ClientProgram[] = ['ghz', 'grpcurl'];

export function describeWithClient(
  client: ClientProgram,
  name: string,
  body: (path: string) => void,
): void {
  const isRequired = !OPTIONAL_CLIENTS.includes(client) || process.env['INTEROP'] === 'all';
  if (isRequired || readPrograms()[client].kind === 'program') describeWith(client, name, body);
}

function createDescribe(key: ProgramKey): (name: string, body: (path: string) => void) => void {
  return (name, body) => describeWith(key, name, body);
}

/** The programs that `npm test -- FILE` fetches. */
const UNIT_PROGRAMS: readonly ProgramKey[] = [...REDIS_VERSIONS, 'redis8', 'faketime'];

function describeWith(key: ProgramKey, name: string, body: (path: string) => void): void {
  if (!UNIT_PROGRAMS.includes(key)) forbidInUnitSuite(`use ${NAMES[key]}`);
  const program = readPrograms()[key];
  // Without the slow tests, `npm test` fetches only the default Redis.
  const tags = key === 'redis' ? [] : ['slow'];
  if (program.kind === 'absent') describeAbsent(name, program.reason, tags);
  else describe(name, { tags }, () => body(program.path));
}

/** Declares a placeholder test, which fails in CI and is skipped elsewhere. */
function describeAbsent(name: string, reason: string, tags: string[]): void {
  describe(name, { tags, skip: process.env['CI'] !== 'true' }, () => {
    test(MISSING_PROGRAM + reason, () => {
      throw new Error(reason);
    });
  });
}
