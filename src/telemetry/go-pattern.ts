/**
 * Compiles regular expressions in Go syntax, which differs from JavaScript's. They run on names that contain
 * caller-supplied values, so they use RE2, which matches in linear time.
 */
import { createRequire } from 'node:module';
import type * as Engine from 're2js';

/** Throws if the pattern is invalid. The re2js package takes 4 MB of memory, so it is loaded on first use. */
export function compileGoPattern(text: string): Engine.RE2JS {
  const { RE2JS } = createRequire(import.meta.url)('re2js') as typeof Engine;
  return RE2JS.compile(text);
}
