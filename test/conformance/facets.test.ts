/** Replays handwritten cases recorded from envoyproxy/ratelimit, one behavior each. */
import { conformance } from './conformance.ts';

// For an invalid POST /json, Weir adds a second line with the reason.
const different = new Map([['json', [3, 4, 5]]]);

conformance('facets.json', { different });
