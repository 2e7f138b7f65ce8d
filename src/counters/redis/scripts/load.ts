/** Loads the Lua scripts in this directory. */
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';

export interface Script {
  readonly text: string;
  /** The SHA-1 digest for EVALSHA. */
  readonly sha: string;
}

/** Throws if the file is missing, which means that the installation is broken. */
export function loadScript(
  name: 'charge' | 'add' | 'probe' | 'append-events' | 'usage-journal',
): Script {
  const text = readSource(name);
  if (name !== 'charge') return createScript(text);
  const meters = `local meters = ${loadAsExpression('meters')}meters.concurrent = ${loadAsExpression('in-flight')}`;
  return createScript(`local function newMeters()\n${meters}return meters\nend\n${text}`);
}

/** Wraps a Lua file in an expression that evaluates to its return value. */
function loadAsExpression(name: string): string {
  return `(function()\n${readSource(name)}end)()\n`;
}

function readSource(name: string): string {
  return readFileSync(new URL(`./${name}.lua`, import.meta.url), 'utf8');
}

/** Returns a variant of the script that discards its first key, which only routes the call. */
export function withRoutingKey({ text }: Script): Script {
  return createScript(`table.remove(KEYS, 1)\n${text}`);
}

function createScript(text: string): Script {
  return { text, sha: createHash('sha1').update(text).digest('hex') };
}
