/**
 * Builds a base image from the local machine's essential Debian packages, Node and npm. Tests use it instead of the
 * Dockerfile's base, so they need no image registry.
 */
import { execFileSync } from 'node:child_process';
import {
  copyFileSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { findNpmFolder } from './machine-npm.ts';
import type { Podman } from './podman.ts';

/** Node needs these in addition to the essential packages. */
const EXTRA_PACKAGES = ['libstdc++6', 'libatomic1'];
const EXCLUDED_PATHS = /^\/usr\/share\/(doc|info|locale|man|zoneinfo)\//;
/** `dpkg -L` prints thousands of paths. */
const OUTPUT_BYTES_MAX = 64 * 2 ** 20;
/** The package managers' commands, and their targets in the official Node image. */
const PACKAGE_MANAGERS = {
  npm: '/usr/local/lib/node_modules/npm/bin/npm-cli.js',
  npx: '/usr/local/lib/node_modules/npm/bin/npx-cli.js',
  corepack: '/usr/local/lib/node_modules/corepack/dist/corepack.js',
  yarn: '/opt/yarn-v1.22.22/bin/yarn',
  yarnpkg: '/opt/yarn-v1.22.22/bin/yarnpkg',
};

/** Builds the image if it does not exist, and returns its name. */
export async function ensureBaseImage(podman: Podman): Promise<string> {
  const name = `localhost/node-with-package-managers:${process.version}`;
  if ((await podman.try('image', 'exists', name)).code === 0) return name;
  const folder = mkdtempSync(join(tmpdir(), 'weir-base-'));
  try {
    const list = join(folder, 'files');
    const packages = listEssentialPackages();
    writeFileSync(list, listPackageFiles(packages).join('\n'));
    const root = join(folder, 'root');
    mkdirSync(root);
    const tar = join(folder, 'base.tar');
    execFileSync('tar', ['-C', '/', '-cf', tar, '--no-recursion', '-T', list]);
    execFileSync('tar', ['-C', root, '-xf', tar]);
    // Official Debian images list their packages in this file.
    const status = join(root, 'var/lib/dpkg/status');
    writeFileSync(status, readOutputLines('dpkg-query', ['--status', ...packages]).join('\n'));
    addNode(root);
    execFileSync('tar', ['-C', root, '-cf', tar, '.']);
    await podman.run('import', '--quiet', tar, name);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
  return name;
}

/** Returns paths relative to `/`. */
function listPackageFiles(packages: readonly string[]): string[] {
  const paths = readOutputLines('dpkg', ['-L', ...packages])
    .filter((path) => path.startsWith('/') && path !== '/.' && !EXCLUDED_PATHS.test(path))
    // Resolves folder symlinks, because a package may list /bin/sh while /bin is a link to /usr/bin.
    .map((path) => join(resolveFolder(dirname(path)), path.slice(dirname(path).length)))
    .filter((path) => existsSync(path))
    // A link can lead out of its package, as it does after a newer GCC has installed its own libstdc++.
    .flatMap((path) => [path, realpathSync(path)]);
  return [...new Set(['/bin', '/lib', '/lib64', '/sbin', ...paths])]
    .filter((path) => existsSync(path))
    .map((path) => path.slice(1));
}

function resolveFolder(path: string): string {
  return existsSync(path) ? realpathSync(path) : path;
}

/** Includes transitive dependencies. */
function listEssentialPackages(): string[] {
  const format = '${Package}\t${binary:Package}\t${Essential}\t${Pre-Depends}, ${Depends}\n';
  const rows = readOutputLines('dpkg-query', ['-W', `-f=${format}`]).map((line) =>
    line.split('\t'),
  );
  const installed = new Map(rows.map(([name = '', ...rest]) => [name, rest]));
  const wanted = new Set(EXTRA_PACKAGES);
  for (const [name, , essential] of rows) if (essential === 'yes') wanted.add(name as string);
  // Iterating a Set also visits the items added along the way.
  for (const name of wanted) {
    for (const word of installed.get(name)?.[2]?.split(/[,|]/) ?? []) {
      const needed = /[\w.+-]+/.exec(word)?.[0];
      if (needed !== undefined && installed.has(needed)) wanted.add(needed);
    }
  }
  return [...wanted].flatMap((name) => installed.get(name)?.[0] ?? []);
}

function addNode(root: string): void {
  const bin = join(root, 'usr/local/bin');
  const modules = join(root, 'usr/local/lib/node_modules');
  for (const folder of [bin, modules, join(root, 'etc')]) mkdirSync(folder, { recursive: true });
  copyFileSync(process.execPath, join(bin, 'node'));
  cpSync(findNpmFolder(), join(modules, 'npm'), { recursive: true });
  for (const [command, target] of Object.entries(PACKAGE_MANAGERS)) {
    const path = join(root, target);
    // Empty files stand in for Corepack and Yarn, which the Dockerfile only deletes.
    mkdirSync(dirname(path), { recursive: true });
    if (!existsSync(path)) writeFileSync(path, '');
    symlinkSync(target, join(bin, command));
  }
  writeFileSync(join(root, 'etc/passwd'), 'root:x:0:0:root:/root:/bin/sh\n');
  writeFileSync(join(root, 'etc/group'), 'root:x:0:\n');
}

function readOutputLines(command: string, args: readonly string[]): string[] {
  const output = execFileSync(command, args, { encoding: 'utf8', maxBuffer: OUTPUT_BYTES_MAX });
  return output.split('\n');
}
