/**
 * Starts npm from a script.
 * This file runs before `npm ci`, so it imports no packages.
 */

/**
 * Returns the program and its arguments. Inside an npm script, reuses that script's npm and Node, ignoring the PATH.
 *
 * @param {string[]} args
 * @returns {[string, string[]]}
 */
export function buildNpmCommand(args) {
  const npmScript = process.env.npm_execpath;
  if (npmScript === undefined || !/npm-cli\.[cm]?js$/.test(npmScript)) return ['npm', args];
  return [process.execPath, [npmScript, ...args]];
}
