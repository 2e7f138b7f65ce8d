/** An empty project directory in which a user installs Weir. */
import { execFile } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readdirSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import packageJson from '../../package.json' with { type: 'json' };
import { withFileLock } from '../../scripts/exclusive.mjs';
import { findNpmFolder } from '../../scripts/image/machine-npm.ts';
import { Child } from '../support/child.ts';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
/** Long enough for an install from a slow registry. */
const COMMAND_MS_MAX = 8 * 60_000;
/** Variables set by `npm run`, other than registry settings, must not leak into another npm. */
const NPM_RUN_VARIABLE = /^npm_(?!config_(registry|cafile|userconfig|globalconfig)$)/;

export class UserProject implements Disposable {
  readonly folder = realpathSync(mkdtempSync(join(tmpdir(), 'weir-user-')));

  /** Runs a program in the project with `node` first on the PATH, and returns its stdout. */
  async run(node: string, ...command: readonly string[]): Promise<string> {
    const [program = '', ...args] = command;
    const options = { cwd: this.folder, env: buildUserEnv(node), timeout: COMMAND_MS_MAX };
    return (await promisify(execFile)(program, args, options)).stdout;
  }

  npm(node: string, ...command: readonly string[]): Promise<string> {
    return this.run(node, node, join(findNpmFolder(), 'bin/npm-cli.js'), ...command);
  }

  /**
   * Runs `npx weir serve` under `timeout`, which forwards signals to the whole process group. npx exits before its
   * children.
   */
  serve(node: string, env: NodeJS.ProcessEnv): Child {
    const command = [
      'timeout',
      '300',
      node,
      join(findNpmFolder(), 'bin/npx-cli.js'),
      'weir',
      'serve',
    ];
    return new Child({ command, env: { ...buildUserEnv(node), ...env }, cwd: this.folder });
  }

  /** Runs `npm start` in a clone, with time to install dependencies. */
  start(node: string, clone: string, env: NodeJS.ProcessEnv): Child {
    const command = ['timeout', '900', node, join(findNpmFolder(), 'bin/npm-cli.js'), 'start'];
    return new Child({ command, env: { ...buildUserEnv(node), ...env }, cwd: clone });
  }

  [Symbol.dispose](): void {
    rmSync(this.folder, { recursive: true, force: true });
  }
}

/** Copies the working tree into a new Git repository. */
export async function copyAsRepository(folder: string): Promise<void> {
  const copy =
    'git ls-files -z --cached --others --exclude-standard | tar --null -T - -cf - | tar -xf - -C "$1"';
  const commit =
    'git init -q && git config core.compression 0 && git config pack.window 0 && git add -A && git -c user.name=w -c user.email=w@localhost commit -qm all';
  mkdirSync(folder);
  const run = promisify(execFile);
  await run('sh', ['-c', copy, 'sh', folder], { cwd: ROOT });
  await run('sh', ['-c', commit], { cwd: folder });
}

/** Installs exactly the minimum Node version of package.json. */
export function installOldestNode(project: UserProject): Promise<string> {
  return installNode(project, packageJson.engines.node.replace('>=', ''));
}

/** Installs a Node version once per clone, and returns the path of its binary. */
export async function installNode(project: UserProject, version: string): Promise<string> {
  const name = `node-${process.platform}-${process.arch}`;
  const folder = join(ROOT, `.cache/node-${version}`);
  await withFileLock(`${folder}.lock`, async () => {
    // npm writes this file last.
    if (existsSync(join(folder, 'node_modules/.package-lock.json'))) return;
    await project.npm(process.execPath, 'install', '--prefix', folder, `${name}@${version}`);
  });
  return join(folder, 'node_modules', name, 'bin/node');
}

/** Lists a directory under node_modules. */
export function listInstalled(project: UserProject, folder: string): string[] {
  return readdirSync(join(project.folder, 'node_modules', folder)).toSorted();
}

/** Returns a clean shell environment with `node` first on the PATH. */
export function buildUserEnv(node: string): NodeJS.ProcessEnv {
  const kept = Object.entries(process.env).filter(([name]) => !NPM_RUN_VARIABLE.test(name));
  const own = join(ROOT, 'node_modules/.bin');
  const path = (process.env['PATH'] ?? '').split(delimiter).filter((folder) => folder !== own);
  return {
    ...Object.fromEntries(kept),
    PATH: [dirname(node), ...path].join(delimiter),
    // Installing this checkout has already put the packages in npm's cache.
    npm_config_prefer_offline: 'true',
  };
}
