/**
 * Compiles regular expressions in Go syntax, which differs from JavaScript's. The patterns run on stat names that
 * contain caller-supplied values. RE2 matches in linear time, so no value can block the event loop.
 */
import { createRequire } from 'node:module';
import type * as Engine from 're2js';

/** Throws if the pattern is invalid. The re2js package takes 4 MB of memory, so it is loaded on first use. */
export function compileGoPattern(text: string): Engine.RE2JS {
  const { RE2JS } = createRequire(import.meta.url)('re2js') as typeof Engine;
  return RE2JS.compile(text);
}
