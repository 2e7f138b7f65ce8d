import { expect, test } from 'vitest';
import { findMissingPackages } from '../../scripts/install-packages.mjs';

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
