import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import packageJson from '../../package.json' with { type: 'json' };
import { build } from '../../scripts/build.mjs';
import { formatNotices } from '../../scripts/third-party-notices.mjs';

function createDirectory(files: Record<string, string> = {}): string {
  const root = mkdtempSync(join(tmpdir(), 'weir-notices-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
  }
  return root;
}

const formatManifest = (name: string): string =>
  JSON.stringify({ name, version: '1.0.0', license: 'MIT' });

test('the build has notices for direct and transitive dependencies and for the bundler runtime', {
  tags: 'slow',
}, async () => {
  const dist = createDirectory();
  await build({ dist });
  const notices = readFileSync(join(dist, 'THIRD_PARTY_NOTICES.txt'), 'utf8');
  const listed = Array.from(notices.matchAll(/^={80}\n(\S+) \d/gm), ([, name]) => name);
  // re2js is loaded from node_modules, where the image keeps its license file.
  const direct = Object.keys(packageJson.dependencies).filter((name) => name !== 're2js');
  expect(listed).toEqual(expect.arrayContaining([...direct, 'protobufjs', 'rolldown']));
  expect(notices).toMatch(/Copyright 2008 Google Inc\.[^=]+Redistributions in binary form/);
});

test('includes license files, vendored licenses and each distinct copyright comment once', () => {
  const files = {
    'src/own.js': '// Copyright Weir\n',
    'node_modules/@a/b/package.json': formatManifest('@a/b'),
    'node_modules/@a/b/LICENSE.md': 'Root license',
    'node_modules/@a/b/NOTICE': 'Root notice',
    'node_modules/@a/b/license.js': 'run();',
    'node_modules/@a/b/one.js': '/*! Copyright Ann */\n// An ordinary comment.\n',
    'node_modules/@a/b/vendor/COPYING': 'Vendored license',
    'node_modules/@a/b/vendor/lib/two.js': '/*! Copyright Ann */\n// Copyright Bob\n// Terms\n',
  };
  const root = createDirectory(files);
  const bundled = Object.keys(files).filter((path) => path.endsWith('.js'));
  const [, ...sections] = formatNotices(bundled.map((path) => join(root, path))).split(/^=+\n/m);
  expect(sections.map((section) => section.trim().split('\n\n'))).toEqual([
    [
      '@a/b 1.0.0\nLicense: MIT',
      'Root license',
      'Root notice',
      'Vendored license',
      '/*! Copyright Ann */',
      '// Copyright Bob\n// Terms',
    ],
  ]);
});

test('takes the license from the README if a package has it nowhere else', () => {
  const root = createDirectory({
    'node_modules/a/package.json': formatManifest('a'),
    'node_modules/a/README.md': '# Usage\n\nCall it.\n\nLicense\n---\n\nCopyright Ann\n',
    'node_modules/a/index.js': '',
  });
  expect(formatNotices([join(root, 'node_modules/a/index.js')])).toContain(
    'a 1.0.0\nLicense: MIT\n\nLicense\n---\n\nCopyright Ann\n',
  );
});

test('fails if a bundled package has no license text', () => {
  const root = createDirectory({
    'node_modules/bare/package.json': formatManifest('bare'),
    'node_modules/bare/README.md': '## License\n\nMIT\n',
    'node_modules/bare/index.js': '',
  });
  expect(() => formatNotices([join(root, 'node_modules/bare/index.js')])).toThrow(
    'cannot bundle bare 1.0.0 (license: MIT)',
  );
});
