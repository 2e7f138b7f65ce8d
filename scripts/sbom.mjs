/**
 * `npm run -s sbom` prints the package's bill of materials as CycloneDX. `npm run -s sbom -- IMAGE` also lists the Node
 * version and Debian packages of an image built from this commit. That needs Docker or Podman.
 */
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { buildNpmCommand } from './npm-command.mjs';
import { fromPath } from './program-sources.mjs';

const ROOT = join(dirname(fileURLToPath(import.meta.url)), '..');
/** The commands that this script runs print a few hundred KB. */
const OUTPUT_BYTES_MAX = 64 * 2 ** 20;

/** A script that lists the installed packages. It runs inside the image, where Node is always available. */
const INVENTORY_SCRIPT = `
const { existsSync, readFileSync } = require('node:fs');
const read = (path) => existsSync(path) ? readFileSync(path, 'utf8') : '';
console.log(JSON.stringify({
  npm: JSON.parse(read('/app/node_modules/.package-lock.json')).packages,
  dpkg: read('/var/lib/dpkg/status'),
  node: process.versions.node,
}));`;

const readJson = (name) => JSON.parse(readFileSync(join(ROOT, name), 'utf8'));

function runForOutput(command, args, cwd = ROOT) {
  const options = { cwd, encoding: 'utf8', maxBuffer: OUTPUT_BYTES_MAX };
  const { status, stdout, stderr, error } = spawnSync(command, args, options);
  if (status === 0) return stdout;
  throw new Error(`${command} ${args[0]}: ${error?.message ?? `${stdout}${stderr}`.trim()}`);
}

/**
 * Lists the production packages with their licenses, hashes and dependencies. This code filters the lock file, because
 * `npm sbom --omit=dev` would also omit production packages that a development dependency uses.
 */
function buildPackageBom() {
  const { devDependencies: _, ...manifest } = readJson('package.json');
  const { packages, ...lock } = readJson('package-lock.json');
  const shipped = Object.entries(packages).filter(
    ([path, { dev, optional, devOptional }]) => path !== '' && !dev && !optional && !devOptional,
  );
  const temporary = mkdtempSync(join(tmpdir(), 'weir-sbom-'));
  // npm names the root component after its folder.
  const folder = join(temporary, manifest.name);
  try {
    mkdirSync(folder);
    writeFileSync(join(folder, 'package.json'), JSON.stringify(manifest));
    lock.packages = Object.fromEntries([['', manifest], ...shipped]);
    writeFileSync(join(folder, 'package-lock.json'), JSON.stringify(lock));
    const flags = ['--package-lock-only', '--sbom-format=cyclonedx', '--sbom-type=application'];
    const [command, args] = buildNpmCommand(['sbom', ...flags]);
    return JSON.parse(runForOutput(command, args, folder));
  } finally {
    rmSync(temporary, { recursive: true });
  }
}

function addImage(bom, image) {
  const run = ['run', '--rm', '--network=none', '--entrypoint=node', image, '-e', INVENTORY_SCRIPT];
  const { npm, dpkg, node } = JSON.parse(runForOutput(fromPath('docker', 'podman'), run));
  const lockedPackageUrls = new Set(bom.components.map(({ purl }) => purl));
  const differing = [
    ...lockedPackageUrls.symmetricDifference(new Set(Object.entries(npm).map(toPackageUrl))),
  ];
  if (differing.length > 0) {
    throw new Error(
      `${image} was built from a different package-lock.json: ${differing.join(', ')}`,
    );
  }
  bom.metadata.component.type = 'container';
  bom.components.push(buildComponent('application', 'node', node, `pkg:generic/node@${node}`));
  for (const entry of dpkg.split('\n\n')) {
    const field = (name) => new RegExp(`^${name}: (.*)$`, 'm').exec(entry)?.[1] ?? '';
    if (!field('Status').endsWith(' installed')) continue;
    const [name, version] = [field('Package'), field('Version')];
    const purl = `pkg:deb/debian/${name}@${encodeURIComponent(version)}?arch=${field('Architecture')}`;
    bom.components.push(buildComponent('library', name, version, purl));
  }
}

/** Returns the package URL of a lock file entry. */
function toPackageUrl([path, { version }]) {
  const name = path.slice(path.lastIndexOf('node_modules/') + 'node_modules/'.length);
  return `pkg:npm/${name.replace('@', '%40')}@${version}`;
}

function buildComponent(type, name, version, purl) {
  return { 'bom-ref': purl, type, name, version, purl };
}

try {
  const bom = buildPackageBom();
  const [image] = process.argv.slice(2);
  if (image !== undefined) addImage(bom, image);
  console.log(JSON.stringify(bom, null, 2));
} catch (error) {
  console.error(`weir: ${error.message}`);
  process.exitCode = 1;
}
