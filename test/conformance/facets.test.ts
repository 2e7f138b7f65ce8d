/** Replays handwritten cases recorded from envoyproxy/ratelimit, one behavior each. */
import { conformance } from './conformance.ts';

const different = new Map([
  // For an invalid POST /json, Weir adds a second line with the reason.
  ['json', [3, 4, 5]],
  // These responses are for the rule m2 alone, but have the `level` that an earlier request merged in from m1.
  ['metadata', [4, 6]],
]);

conformance('facets.json', { different });
