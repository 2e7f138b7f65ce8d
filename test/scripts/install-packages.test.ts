import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { findMissingPackages } from '../../scripts/install-packages.mjs';
import { hasTypeScriptNode, runsTypeScript } from '../../scripts/node-for-clone.mjs';

const LOCK = {
  packages: {
    '': { name: 'weir' },
    'node_modules/yaml': { version: '2.0.0' },
    'node_modules/vitest': { version: '5.0.0', dev: true },
    'node_modules/tsc-linux-x64': { version: '7.0.0', dev: true, optional: true },
    'node_modules/fsevents': { version: '2.0.0', dev: true, optional: true },
  },
};

test.each([
  ['nothing is installed', null, false, ['node_modules/yaml', 'node_modules/vitest']],
  ['nothing is installed, with --runtime', null, true, ['node_modules/yaml']],
  ['only optional packages are missing', { yaml: '2.0.0', vitest: '5.0.0' }, false, []],
  ['an older version', { yaml: '1.9.9', vitest: '5.0.0' }, false, ['node_modules/yaml']],
  ['runtime packages only', { yaml: '2.0.0' }, false, ['node_modules/vitest']],
  ['runtime packages only, with --runtime', { yaml: '2.0.0' }, true, []],
])('finds the missing packages: %s', (_name, versions, runtimeOnly, missing) => {
  const entries = Object.entries(versions ?? {}).map(
    ([name, version]) => [`node_modules/${name}`, { version }] as const,
  );
  const installed = versions === null ? null : { packages: Object.fromEntries(entries) };
  expect(findMissingPackages(LOCK, installed, { runtimeOnly })).toEqual(missing);
});

test.each([
  ['v20.20.2', false],
  ['v22.17.1', false],
  ['v22.18.0', true],
  ['v23.5.0', false],
  ['v23.6.0', true],
  ['v24.0.0', true],
  ['26.1.0', true],
])('Node %s runs TypeScript without a flag: %s', (version, expected) => {
  expect(runsTypeScript(version)).toBe(expected);
});

test('the Node in node_modules does not count after an install has removed it', () => {
  const localNode = fileURLToPath(new URL('../../node_modules/own-node/bin/node', import.meta.url));
  expect(hasTypeScriptNode({ version: 'v24.1.0', execPath: localNode }, false)).toBe(false);
  expect(hasTypeScriptNode({ version: 'v24.1.0', execPath: localNode }, true)).toBe(true);
  expect(hasTypeScriptNode({ version: 'v24.1.0', execPath: '/usr/bin/node' }, false)).toBe(true);
  expect(hasTypeScriptNode({ version: 'v20.20.2', execPath: '/usr/bin/node' }, false)).toBe(false);
});

test('the tests run on a Node that runs TypeScript', () => {
  expect(runsTypeScript(process.version)).toBe(true);
});
