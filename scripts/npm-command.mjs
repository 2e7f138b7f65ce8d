/**
 * Starts npm from a script.
 * This file must run on Node 20 before `npm ci`, so it is JavaScript and imports no packages.
 */
import { existsSync } from 'node:fs';

/**
 * Returns the program and its arguments. Under npm, it reuses the running npm and Node instead of those on the PATH.
 *
 * @param {string[]} args
 * @returns {[string, string[]]}
 */
export function buildNpmCommand(args) {
  const npmScript = process.env.npm_execpath;
  if (npmScript === undefined || !/npm-cli\.[cm]?js$/.test(npmScript)) return ['npm', args];
  // `npm ci` removes the Node in node_modules, even while it is running.
  const node = existsSync(process.execPath) ? process.execPath : 'node';
  return [node, [npmScript, ...args]];
}
