/**
 * Builds dist/, which is not in the repository. npm runs this script before packing Weir or installing it from a Git
 * URL, and after `npm ci` in a clone. With `--omit=dev`, the bundler is missing and the build is skipped.
 * After `npm ci`, the script also fetches a newer Node if needed. Fetching it when Weir first starts could fail,
 * because the npm registry may be unreachable by then.
 */
import { build, hasBundler } from './build.mjs';
import { installBundlerBinding } from './bundler-binding.mjs';
import { installPackages } from './install-packages.mjs';
import { fetchNode, hasTypeScriptNode } from './node-for-clone.mjs';

const isPacking = ['pack', 'publish'].includes(process.env.npm_command ?? '');

try {
  if (isPacking) await installPackages();
  installBundlerBinding();
  if (hasBundler()) await build();
} catch (error) {
  console.error(`weir: ${error.message}`);
  process.exitCode = 1;
}

if (process.env.npm_command === 'ci' && !hasTypeScriptNode()) {
  try {
    fetchNode();
  } catch (error) {
    console.error(`weir: ${error.message}`);
  }
}
