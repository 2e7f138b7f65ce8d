/** Saved bytecode, in child processes that load a small CommonJS program. */
import { execFileSync } from 'node:child_process';
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';

const PROGRAM = `
import { createRequire } from 'node:module';
import { saveBytecode, useBytecode } from '${new URL('../../src/runtime/bytecode.ts', import.meta.url)}';
useBytecode(process.cwd());
console.log(await createRequire(process.cwd() + '/')('./app.js').run());
saveBytecode();`;

let folder: string;
let cache: string;
const write = (name: string, text: string): void => writeFileSync(join(folder, name), text);
const start = (...flags: string[]): string =>
  execFileSync(process.execPath, [...flags, '--input-type=module', '--eval', PROGRAM], {
    cwd: folder,
    encoding: 'utf8',
  }).trim();

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'weir-bytecode-'));
  cache = join(folder, 'bytecode.cache');
  write('app.js', "exports.run = () => 'first';");
});
afterEach(() => rmSync(folder, { recursive: true }));

test('is saved once, and again when V8 flags change', { tags: 'slow' }, () => {
  expect(start()).toBe('first');
  const { ino } = statSync(cache);
  expect(start()).toBe('first');
  expect(statSync(cache).ino).toBe(ino);
  expect(start('--no-opt')).toBe('first');
  expect(statSync(cache).ino).not.toBe(ino);
});

test('is not used for other source of the same length, nor when it is damaged', {
  tags: 'slow',
}, () => {
  start();
  write('app.js', "exports.run = () => 'quoll';");
  expect(start()).toBe('quoll');
  const bytes = readFileSync(cache, 'latin1');
  for (const damaged of [bytes.replace('quoll', 'wrong'), bytes.slice(0, 100)]) {
    expect(damaged).not.toBe(bytes);
    writeFileSync(cache, damaged, 'latin1');
    expect(start()).toBe('quoll');
  }
});

test('a failure to save leaves nothing behind', { tags: 'slow' }, () => {
  mkdirSync(cache);
  expect(start()).toBe('first');
  expect(readdirSync(folder)).toEqual(['app.js', 'bytecode.cache']);
});

test('leaves ES modules and dynamic imports to Node', () => {
  write('module.js', "export const name = 'module';");
  write(
    'app.js',
    "exports.run = async () => require('./module.js').name + (await import('node:path')).sep;",
  );
  expect(start()).toBe('module/');
});

test('stack traces show the current path and line after the folder has moved', {
  tags: 'slow',
}, () => {
  write('app.js', '\nexports.run = () => new Error().stack;');
  start();
  renameSync(folder, `${folder}-moved`);
  folder += '-moved';
  expect(start()).toContain(`${join(folder, 'app.js')}:2:`);
});
