/** Builds and starts the program of each column. Weir runs as `weir serve` from its package. */
import { execFileSync } from 'node:child_process';
import { cpSync, rmSync, symlinkSync } from 'node:fs';
import { basename, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { readParts } from '../support/parts.ts';
import { type Service, type ServiceOptions, startService } from '../support/service.ts';
import { PIN } from './one-core.ts';
import type { Column } from './rows.ts';
import { LIMITS } from './traffic.ts';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
export const PREVIOUS = { version: '0.5.0', part: 'weir05' } as const;

export interface Program {
  readonly command: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
}

/** A column without a program stays empty. */
export type Programs = Readonly<Partial<Record<Column, Program>>>;

export const BARE: Program = {
  command: [process.execPath, join(ROOT, 'test/bench/bare-server.cjs')],
};

export function buildPrograms(peerCommand: readonly string[] | undefined): Programs {
  const own = { weir: buildWeir(ROOT), previous: buildWeir(copyPrevious()), bare: BARE };
  if (peerCommand === undefined) return own;
  // The peer's README recommends 150us to 500us.
  const pipelined = { command: peerCommand, env: { REDIS_PIPELINE_WINDOW: '150us' } };
  return { ...own, peer: { command: peerCommand }, pipelined };
}

function buildWeir(root: string): Program {
  execFileSync(process.execPath, [join(root, 'scripts/build.mjs')], { stdio: 'inherit' });
  // An empty value selects each release's own default.
  const env = { REDIS_TIMEOUT: '' };
  return { command: [process.execPath, join(root, 'dist/cli/weir.js'), 'serve'], env };
}

/** The fetched release has no bundler, so the copy uses this tree's packages. */
function copyPrevious(): string {
  const part = readParts()[PREVIOUS.part];
  if (part.kind === 'absent') throw new Error(part.reason);
  const copy = join(ROOT, '.cache/bench-previous');
  rmSync(copy, { recursive: true, force: true });
  const filter = (path: string): boolean => !['node_modules', 'test'].includes(basename(path));
  cpSync(join(part.path, '../..'), copy, { recursive: true, filter });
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
  options: Pick<ServiceOptions, 'redisPort' | 'env' | 'files'>,
): Promise<Service> {
  return startService({
    files: { 'limits.yaml': LIMITS },
    ...options,
    env: { ...PRODUCTION, ...env, ...options.env },
    command,
    commandPrefix: PIN,
  });
}
