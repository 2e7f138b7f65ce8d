/** Tests the Go sources with a fake `go` that logs its arguments, and the Git history source. */
import { execFileSync } from 'node:child_process';
import {
  chmodSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';

interface ProgramSources {
  readonly fromGo: (requirement: string, packagePath: string, path: string) => string;
  readonly findGoBuild: (requirement: string, path: string) => string;
  readonly fromGoFolder: (folder: string, path: string) => string;
  readonly hashFolder: (folder: string) => string;
  readonly fromHistory: (
    commit: string,
    repository: string,
    folder: string,
    program: string,
  ) => string;
}

const MODULE = new URL('../../scripts/program-sources.mjs', import.meta.url).href;
const { findGoBuild, fromGo, fromGoFolder, fromHistory, hashFolder } = (await import(
  MODULE
)) as ProgramSources;

/** Like a real build, this writes a program named after its package, with the module and version embedded. */
const BUILDS = `#!/bin/sh
echo "$*" >> "$0.asked"
printf '#!/bin/sh\\n#\\tmod\\texample.org/a\\t%s\\th1:x\\n' "\${2##*@}" > "$GOBIN/server"
chmod +x "$GOBIN/server"
`;
/** `go build -C folder -o path .` */
const BUILDS_FOLDER = `#!/bin/sh
echo "$*" >> "$0.asked"
printf '#!/bin/sh\\n' > "$5"
chmod +x "$5"
`;
const FAILS = `#!/bin/sh
echo 'no such module' >&2
exit 1
`;

const pathBefore = process.env['PATH'];
let folder = '';

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'weir-programs-'));
});
afterEach(() => {
  process.env['PATH'] = pathBefore;
  rmSync(folder, { recursive: true, force: true });
});

/** Puts the script on the PATH as `go`. */
function installGo(text: string): void {
  const go = join(folder, 'go');
  writeFileSync(go, text);
  chmodSync(go, 0o755);
  process.env['PATH'] = `${folder}${delimiter}${pathBefore}`;
}

function build(version: string): string {
  return fromGo(`example.org/a@${version}`, 'cmd/server', join(folder, 'bin', 'a-server'));
}

function readGoCalls(): string[] {
  return readFileSync(join(folder, 'go.asked'), 'utf8').trim().split('\n');
}

test('builds a program once, at the requested path', () => {
  installGo(BUILDS);
  expect(build('v1.0.0')).toBe(join(folder, 'bin', 'a-server'));
  build('v1.0.0');
  expect(readGoCalls()).toEqual(['install example.org/a/cmd/server@v1.0.0']);
  expect(readdirSync(join(folder, 'bin'))).toEqual(['a-server']);
});

test('rebuilds a program that has another version', () => {
  installGo(BUILDS);
  for (const version of ['v1.0.0', 'v1.0.1', 'v1.0.1', 'v1.0.10']) build(version);
  expect(readGoCalls().map((line) => line.split('@')[1])).toEqual(['v1.0.0', 'v1.0.1', 'v1.0.10']);
});

test('does not need Go for a program that is already built', () => {
  installGo(BUILDS);
  build('v1.0.0');
  process.env['PATH'] = '';
  expect(build('v1.0.0')).toBe(join(folder, 'bin', 'a-server'));
});

test('a failed build reports the cause and leaves no files behind', () => {
  installGo(FAILS);
  expect(() => build('v1.0.0')).toThrow('go install: no such module');
  expect(readdirSync(join(folder, 'bin'))).toEqual([]);
});

test('reports that Go is missing', () => {
  process.env['PATH'] = folder;
  expect(() => build('v1.0.0')).toThrow('no go on the PATH');
  expect(existsSync(join(folder, 'bin'))).toBe(false);
});

test('findGoBuild returns an existing build but never builds', () => {
  const path = join(folder, 'bin', 'a-server');
  expect(() => findGoBuild('example.org/a@v1.0.0', path)).toThrow('has not been built here');
  installGo(BUILDS);
  build('v1.0.0');
  expect(findGoBuild('example.org/a@v1.0.0', path)).toBe(path);
  expect(() => findGoBuild('example.org/a@v1.0.1', path)).toThrow('has not been built here');
});

test('rebuilds a local module only when its files change', () => {
  installGo(BUILDS_FOLDER);
  const sources = mkdtempSync(join(folder, 'sources-'));
  const buildAll = (): string => fromGoFolder(sources, join(folder, 'bin', hashFolder(sources)));
  writeFileSync(join(sources, 'main.go'), 'package main');
  const first = buildAll();
  expect(buildAll()).toBe(first);
  writeFileSync(join(sources, 'main.go'), 'package main // changed');
  const second = buildAll();
  expect(readGoCalls()).toEqual(
    [first, second].map((path) => `build -C ${sources} -o ${path}.new .`),
  );
});

function git(repository: string, ...args: readonly string[]): string {
  const author = ['-c', 'user.name=w', '-c', 'user.email=w@localhost'];
  return execFileSync('git', ['-C', repository, ...author, ...args], { encoding: 'utf8' }).trim();
}

test('installs an earlier commit from the history, or from the origin of a shallow clone', {
  tags: 'slow',
}, () => {
  const origin = mkdtempSync(join(folder, 'origin-'));
  const manifest = { name: 'w', version: '1.0.0' };
  const lock = { ...manifest, lockfileVersion: 3, requires: true, packages: { '': manifest } };
  writeFileSync(join(origin, 'package.json'), JSON.stringify(manifest));
  writeFileSync(join(origin, 'package-lock.json'), JSON.stringify(lock));
  git(origin, 'init', '--quiet');
  for (const text of ['first', 'second']) {
    writeFileSync(join(origin, 'main.ts'), text);
    git(origin, 'add', '--all');
    git(origin, 'commit', '--quiet', '--message', text);
  }
  const first = git(origin, 'rev-parse', 'HEAD~1');
  const clone = join(folder, 'clone');
  git(folder, 'clone', '--quiet', '--depth=1', `file://${origin}`, clone);

  for (const repository of [origin, clone]) {
    const path = fromHistory(first, repository, join(repository, '.cache/w-first'), 'main.ts');
    expect(readFileSync(path, 'utf8')).toBe('first');
    expect(readdirSync(join(repository, '.cache'))).toEqual(['w-first']);
  }
  const missing = () => fromHistory('f'.repeat(40), clone, join(folder, 'w-none'), 'main.ts');
  expect(missing).toThrow(/^git fetch: /);
});
