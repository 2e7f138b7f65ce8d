/** Builds and starts the program of each column. Weir runs as `weir serve` from its package. */
import { execFileSync } from 'node:child_process';
import { cpSync, existsSync, readdirSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { readPrograms } from '../support/programs.ts';
import { type Service, type ServiceOptions, startService } from '../support/service.ts';
import { PIN } from './one-core.ts';
import type { Column } from './rows.ts';
import { formatLimits } from './traffic.ts';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
export const PREVIOUS = { version: '0.17.0', part: 'weir017' } as const;
const NOT_COPIED = new Set(['.cache', '.git', 'dist', 'node_modules', 'test', 'tools']);

export interface Program {
  readonly command: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
}

/** A column without a program is omitted. */
export type Programs = Readonly<Partial<Record<Column, Program>>>;

export const FLOOR: Program = {
  command: [process.execPath, join(ROOT, 'test/bench/floor-server.cjs')],
};

/** `baseline` is the directory of another checkout, or `none`. It defaults to the previous release. */
export function buildPrograms(
  peerCommand: readonly string[] | undefined,
  baseline: string | undefined,
): Programs {
  const own = { ...buildBaseline(baseline), weir: buildWeir(ROOT), floor: FLOOR };
  if (peerCommand === undefined) return own;
  // This is the peer's default.
  const peer = { command: peerCommand, env: { REDIS_TIMEOUT: '10s' } };
  // The peer's README recommends 150us to 500us.
  const pipelined = { ...peer, env: { ...peer.env, REDIS_PIPELINE_WINDOW: '150us' } };
  return { ...own, peer, pipelined };
}

function buildBaseline(directory: string | undefined): Programs {
  if (directory === 'none') return {};
  if (directory === undefined) return { baseline: buildWeir(copyCheckout(findPrevious())) };
  if (!existsSync(join(directory, 'src/cli/weir.ts')))
    throw new Error(`invalid --baseline '${directory}': expected a checkout of Weir, or 'none'`);
  const baseline = buildWeir(copyCheckout(directory));
  return { baseline, twin: baseline };
}

function buildWeir(root: string): Program {
  execFileSync(process.execPath, [join(root, 'scripts/build.mjs')], { stdio: 'inherit' });
  // An empty value selects each release's own default.
  const env = { REDIS_TIMEOUT: '' };
  return { command: [process.execPath, join(root, 'dist/cli/weir.js'), 'serve'], env };
}

function findPrevious(): string {
  const part = readPrograms()[PREVIOUS.part];
  if (part.kind === 'absent') throw new Error(part.reason);
  return join(part.path, '../..');
}

/** The fetched release has no bundler, so the copy uses this tree's packages. */
function copyCheckout(directory: string): string {
  const copy = join(ROOT, '.cache/bench-baseline');
  rmSync(copy, { recursive: true, force: true });
  for (const name of readdirSync(directory)) {
    if (!NOT_COPIED.has(name)) cpSync(join(directory, name), join(copy, name), { recursive: true });
  }
  symlinkSync(join(ROOT, 'node_modules'), join(copy, 'node_modules'));
  return copy;
}

export function withNodeOption(
  { command: [node, ...args], ...rest }: Program,
  option: string,
): Program {
  return { ...rest, command: [node as string, option, ...args] };
}

/** Restores the defaults that `startService` relaxes for tests. The timeout also sets how often Weir's timers run. */
const PRODUCTION = {
  REDIS_TIMEOUT: '10ms',
  GRPC_OVERLOAD_CONTROL: 'true',
  STATS_FLUSH_INTERVAL: '10s',
  NODE_COMPILE_CACHE: '',
};

export function startProgram(
  { command, env }: Program,
  options: Pick<ServiceOptions, 'redisPort' | 'env' | 'files' | 'commandPrefix'>,
): Promise<Service> {
  return startService({
    files: { 'limits.yaml': formatLimits() },
    commandPrefix: PIN,
    ...options,
    env: { ...PRODUCTION, ...env, ...options.env },
    command,
  });
}
