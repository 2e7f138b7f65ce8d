/** Replays cases whose behavior changed in the newest envoyproxy/ratelimit. */
import { conformance } from './conformance.ts';

/** In Weir, a refund clears the over-limit cache entry. */
const different = new Map([
  ['a refund does not clear the over-limit cache', [2]],
  // In Weir, an empty variable means the default.
  ['an empty weekday', [0]],
]);

conformance('facets-2026b.json', { different, isShort: true });
