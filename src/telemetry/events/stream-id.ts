/** Stream entry IDs, such as `1795000000000-0`: milliseconds on the Redis clock and a sequence number. */

/** Sorts before every entry. */
export const FIRST_ID = '0-0';
const SEQUENCE_MAX = '18446744073709551615';
const ID = /^(\d{1,15})(?:-(\d{1,15}))?$/;
const TIME = /^\d{4}-\d{2}-\d{2}(?:T\d{2}:\d{2}(?::\d{2}(?:\.\d{1,3})?)?(?:Z|[+-]\d{2}:\d{2}))?$/;

/** Accepts an ID, a millisecond timestamp or a time such as 2026-11-24T10:00Z. Returns null for anything else. */
export function parseId(text: string): string | null {
  const [, ms, sequence = '0'] = ID.exec(text) ?? [];
  if (ms !== undefined) return `${Number(ms)}-${Number(sequence)}`;
  const time = TIME.test(text) ? Date.parse(text) : Number.NaN;
  return time >= 0 ? `${time}-0` : null;
}

/** Returns the ID just before `id`. XREAD starts after the ID that it is given, so this makes a read include `id`. */
export function getPreviousId(id: string): string {
  const [ms, sequence] = splitId(id);
  if (sequence > 0) return `${ms}-${sequence - 1}`;
  return ms > 0 ? `${ms - 1}-${SEQUENCE_MAX}` : FIRST_ID;
}

export function rewindId(id: string, ms: number): string {
  return `${Math.max(0, getIdTimeMs(id) - ms)}-0`;
}

/** Returns when the entry was written, on the Redis clock. */
export function getIdTimeMs(id: string): number {
  return splitId(id)[0];
}

export function maxId(a: string, b: string): string {
  const [msA, sequenceA] = splitId(a);
  const [msB, sequenceB] = splitId(b);
  return msA > msB || (msA === msB && sequenceA >= sequenceB) ? a : b;
}

/** Loses precision above 2^53, which real entries never reach. */
function splitId(id: string): [ms: number, sequence: number] {
  const [ms = '', sequence = ''] = id.split('-');
  return [Number(ms) || 0, Number(sequence) || 0];
}
