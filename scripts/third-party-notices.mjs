/**
 * Collects the license notices of the packages that a build bundles. The bundler strips comments, but some packages
 * have their notice only in a comment: @bufbuild/protobuf has no license file, and Google's BSD notice is a header in
 * one module.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

/** Captures the root of the innermost package that contains a file. */
const PACKAGE_ROOT = /^(.*[\\/]node_modules[\\/](?:@[^\\/]+[\\/])?[^\\/]+)[\\/]/;
const LICENSE_FILE = /^(?:licen[cs]e|copying|notice)(?![^]*\.(?:[cm]?[jt]s|map)$)/i;
/** Matches a block comment, or consecutive line comments, at the start of a line. */
const COMMENT = /^[ \t]*\/\*[^]*?\*\/|(?:^[ \t]*\/\/.*\r?\n)+/gm;
const LEGAL_TEXT = /copyright|@license/i;
/** Matches from a README's heading "License" to its end. */
const README_LICENSE = /^(?:#+ *)?licen[cs]e\s*$[^]*/im;
/** Weir's own LICENSE file has the full text of this license. */
const OWN_LICENSE = 'Apache-2.0';
const SEPARATOR = `\n\n${'='.repeat(80)}\n`;
const INTRODUCTION = `Third-party notices for Weir

The build generates this file. It covers the third-party code that is bundled into this directory.
Packages that Weir loads from node_modules are not bundled, and include their own notices.
The full text of the Apache License 2.0 is in ../LICENSE.`;

/**
 * Returns the text of the notices file. Throws if a package's license text cannot be found.
 *
 * @param {string[]} files Absolute paths of the bundled files. Files outside node_modules are Weir's own.
 * @returns {string}
 */
export function formatNotices(files) {
  const filesByPackage = new Map();
  for (const file of files.toSorted()) {
    const root = PACKAGE_ROOT.exec(file)?.[1];
    if (root === undefined) continue;
    if (!filesByPackage.has(root)) filesByPackage.set(root, []);
    filesByPackage.get(root).push(file);
  }
  const sections = new Set([...filesByPackage].map((entry) => formatPackage(...entry)));
  if (sections.size === 0) sections.add('This build bundles no third-party code.');
  return `${[INTRODUCTION, ...sections].join(SEPARATOR)}\n`;
}

function formatPackage(root, files) {
  const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  const { name, version, license = 'not declared' } = manifest;
  const texts = new Set([...readLicenseFiles(root, files), ...files.flatMap(readLegalComments)]);
  if (texts.size === 0 && license !== OWN_LICENSE) {
    const text = readReadmeLicense(root);
    if (text === null) {
      throw new Error(
        `cannot bundle ${name} ${version} (license: ${license}): it has no license file or copyright notice. ` +
          'Use a version that has one, or mark the package as external in scripts/build.mjs.',
      );
    }
    texts.add(text);
  }
  return [`${name} ${version}\nLicense: ${license}`, ...texts].join('\n\n');
}

/** Searches from each file up to the package root, because vendored code has its license in a subdirectory. */
function readLicenseFiles(root, files) {
  const directories = new Set([root]);
  for (const file of files) {
    for (let path = dirname(file); !directories.has(path); path = dirname(path)) {
      directories.add(path);
    }
  }
  return [...directories].flatMap((directory) =>
    readdirSync(directory, { withFileTypes: true })
      .filter((entry) => entry.isFile() && LICENSE_FILE.test(entry.name))
      .map(({ name }) => readFileSync(join(directory, name), 'utf8').trim()),
  );
}

/** Returns null unless the README has a license section with a copyright notice, as that of data-uri-to-buffer does. */
function readReadmeLicense(root) {
  const path = join(root, 'README.md');
  const [text = ''] = (existsSync(path) && README_LICENSE.exec(readFileSync(path, 'utf8'))) || [];
  return LEGAL_TEXT.test(text) ? text.trim() : null;
}

function readLegalComments(file) {
  const comments = readFileSync(file, 'utf8').match(COMMENT) ?? [];
  return comments.filter((comment) => LEGAL_TEXT.test(comment)).map((comment) => comment.trim());
}
