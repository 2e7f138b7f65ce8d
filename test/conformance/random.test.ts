/** Replays random rule trees recorded from envoyproxy/ratelimit. */
import { conformance } from './conformance.ts';

/**
 * Recorded at f2fb157. Since then, a quota that is named twice forms one group, which is over the limit if either
 * member is. And a limit of 0 counts nothing, and rejects a zero-hit check.
 */
const different = new Map([
  ['random-11-0', [21, 23]],
  ['random-11-1', [67]],
  ['random-11-2', [50, 123]],
]);

conformance('random-11.json', { different, isShort: true });
