/**
 * Starts npm from a script.
 * This file must run on Node 20 before `npm ci`, so it is JavaScript and imports no packages.
 */
import { existsSync } from 'node:fs';

/**
 * Returns the program and its arguments. Inside an npm script, reuses that script's npm and Node, ignoring the PATH.
 *
 * @param {string[]} args
 * @returns {[string, string[]]}
 */
export function buildNpmCommand(args) {
  const npmScript = process.env.npm_execpath;
  if (npmScript === undefined || !/npm-cli\.[cm]?js$/.test(npmScript)) return ['npm', args];
  // The running Node's binary may be gone: if it was in node_modules, `npm ci` deletes it.
  const node = existsSync(process.execPath) ? process.execPath : 'node';
  return [node, [npmScript, ...args]];
}
