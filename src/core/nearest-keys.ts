import { editDistance } from './edit-distance.ts';

/** Edit distance is quadratic, so it only breaks ties among the best candidates. */
const TIES_MAX = 100;
const COMPARED_LENGTH_MAX = 80;
/** The service searches on the event loop. */
const CANDIDATES_MAX = 2000;

/**
 * Returns the candidate that is most like a comma-separated list of keys, or a single name. The candidate that shares
 * the most whole keys wins, whatever their case and order. Among those, the closest spelling wins.
 */
export function findNearestKeys(sent: string, candidates: readonly string[]): string | null {
  if (candidates.includes(sent)) return sent;
  const keys = new Set(splitKeys(sent));
  const compared = toCompared(sent);
  const ranked = candidates
    .slice(0, CANDIDATES_MAX)
    .map((text) => ({ text, shared: splitKeys(text).filter((key) => keys.has(key)).length }))
    .toSorted((a, b) => b.shared - a.shared)
    .slice(0, TIES_MAX)
    .map(({ text, shared }) => ({
      text,
      shared,
      distance: editDistance(compared, toCompared(text)),
    }))
    .toSorted((a, b) => b.shared - a.shared || a.distance - b.distance);
  return ranked[0]?.text ?? null;
}

function splitKeys(text: string): string[] {
  return text.toLowerCase().split(',').toSorted();
}

/** Generated names share their beginning, so their ends are compared. */
function toCompared(text: string): string {
  return splitKeys(text).join().slice(-COMPARED_LENGTH_MAX);
}
