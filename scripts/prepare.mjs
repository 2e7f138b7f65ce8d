/**
 * Builds dist/, which is not in the repository. npm runs this script before packing Weir or installing it from a Git
 * URL, and after `npm ci` in a clone. With `--omit=dev`, the bundler is missing and the build is skipped.
 */
import { build, hasBundler } from './build.mjs';
import { checkNodeVersion, installPackages } from './install-packages.mjs';

const isPacking = ['pack', 'publish'].includes(process.env.npm_command ?? '');

try {
  checkNodeVersion();
  if (isPacking) await installPackages();
  if (hasBundler()) await build();
} catch (error) {
  console.error(`weir: ${error.message}`);
  process.exitCode = 1;
}
