/**
 * Recognizes a reported cost in an encoded request, without decoding it. Envoy reports a cost only once, so such a call
 * must not be shed. A false match only spares a call.
 */
import { COST_KEY } from '../../core/rules/cost-entry.ts';

/** The key of a `weir_cost` entry, and the tag of its value. */
export const KEY_BYTES = Buffer.from(`${COST_KEY}\u0012`);
/** The value's length and the value. */
const REPORTED_BYTES = Buffer.from('\u0008reported');
const ESTIMATED_BYTES = Buffer.from('\u0009estimated');
const DESCRIPTOR_COST_TAG = 0x1a;
const REQUEST_COST_TAG = 0x18;
/** A descriptor's `hits_addend` is a message with this one field. A cost of 0 omits it. */
const VALUE_TAG = 0x08;
/** The tag and a varint of up to 56 bits. */
const DESCRIPTOR_COST_BYTES_MAX = 9;

/** For each byte value, its index in KEY_BYTES or -1. No byte occurs twice in the key. */
const KEY_INDEXES = Int8Array.from({ length: 256 }, (_, byte) => KEY_BYTES.indexOf(byte));
const KEY_LENGTH = KEY_BYTES.length;

/**
 * This runs for every call of a flood, so it reads only one byte in KEY_LENGTH. Any occurrence of the key covers one of
 * those bytes.
 */
export function hasReportedEntry(bytes: Uint8Array, start: number, end: number): boolean {
  for (let offset = start + KEY_LENGTH - 1; offset < end; offset += KEY_LENGTH) {
    const index = KEY_INDEXES[bytes[offset] as number] as number;
    if (index < 0 || !startsWith(bytes, offset - index, end, KEY_BYTES)) continue;
    const valueStart = offset - index + KEY_LENGTH;
    if (startsWith(bytes, valueStart, end, REPORTED_BYTES)) return true;
    if (startsWith(bytes, valueStart, end, ESTIMATED_BYTES)) return true;
  }
  return false;
}

function startsWith(bytes: Uint8Array, start: number, end: number, prefix: Uint8Array): boolean {
  if (start + prefix.length > end) return false;
  for (let i = 0; i < prefix.length; i++) if (bytes[start + i] !== prefix[i]) return false;
  return true;
}

/** Whether a descriptor has a `hits_addend` above 0, or the request has one above 1. */
export function hasEncodedCost(bytes: Uint8Array, start: number, end: number): boolean {
  for (let offset = start; offset + 3 < end; offset++) {
    if (bytes[offset] !== DESCRIPTOR_COST_TAG || bytes[offset + 2] !== VALUE_TAG) continue;
    if ((bytes[offset + 1] as number) <= DESCRIPTOR_COST_BYTES_MAX) return true;
  }
  // The request's `hits_addend` is its last field. Every byte of a varint except the last has the high bit set.
  let valueStart = end - 1;
  while (valueStart > start && (bytes[valueStart - 1] as number) >= 0x80) valueStart--;
  return bytes[valueStart - 1] === REQUEST_COST_TAG && (bytes[valueStart] as number) > 1;
}
