/**
 * Caches decoded literal fields by their encoded bytes, for all connections.
 *
 * Envoy spells out `:path` in every call. With tracing, it also repeats its other fields every 20 to 40 calls, because
 * trace IDs evict them from the HPACK table. A repeated literal yields the same HeaderField object, so its request can
 * share the previous RequestHead.
 *
 * Each literal hashes to one slot and replaces the entry in that slot.
 */
import type { HeaderField } from './header-field.ts';

/** Envoy repeats about ten literals. */
const SLOTS = 128;
/** Enough for every method name of Weir. */
const LITERAL_BYTES_MAX = 96;

const literals = new Uint8Array(SLOTS * LITERAL_BYTES_MAX);
const lengths = new Uint8Array(SLOTS);
const fields = new Array<HeaderField | null>(SLOTS).fill(null);

/** Returns the field whose complete representation is bytes[start, end), or null. */
export function findLiteral(bytes: Uint8Array, start: number, end: number): HeaderField | null {
  const slot = computeSlot(bytes, start, end);
  if (lengths[slot] !== end - start) return null;
  const shift = slot * LITERAL_BYTES_MAX - start;
  for (let i = start; i < end; i++) if (literals[shift + i] !== bytes[i]) return null;
  return fields[slot] as HeaderField;
}

/** The literal must not take its name from a dynamic table, where the same index can mean another name later. */
export function rememberLiteral(
  bytes: Uint8Array,
  start: number,
  end: number,
  field: HeaderField,
): void {
  if (end - start > LITERAL_BYTES_MAX) return;
  const slot = computeSlot(bytes, start, end);
  literals.set(bytes.subarray(start, end), slot * LITERAL_BYTES_MAX);
  lengths[slot] = end - start;
  fields[slot] = field;
}

/** Hashes the length, the first byte, the middle byte and the last byte. */
function computeSlot(bytes: Uint8Array, start: number, end: number): number {
  const first = bytes[start] as number;
  const middle = bytes[(start + end) >>> 1] as number;
  const last = bytes[end - 1] as number;
  return (end - start + first * 3 + middle * 7 + last * 31) & (SLOTS - 1);
}
