/**
 * Recognizes a reported cost in an encoded request, without decoding it. Envoy reports a cost only once, so such a call
 * must not be shed. A false match only spares a call.
 */

/** The end of the entry `weir_cost=reported`: the key, the value's tag and length, and the value. */
const ENTRY_BYTES = Buffer.from('weir_cost\u0012\u0008reported');
const DESCRIPTOR_COST_TAG = 0x1a;
const REQUEST_COST_TAG = 0x18;
/** A descriptor's `hits_addend` is a message with this one field. A cost of 0 omits it. */
const VALUE_TAG = 0x08;
/** The tag and a varint of up to 56 bits. */
const DESCRIPTOR_COST_BYTES_MAX = 9;

export function hasReportedEntry(bytes: Uint8Array, start: number, end: number): boolean {
  const { length } = ENTRY_BYTES;
  for (let offset = start; offset + length <= end; offset++) {
    let matched = 0;
    while (matched < length && bytes[offset + matched] === ENTRY_BYTES[matched]) matched++;
    if (matched === length) return true;
  }
  return false;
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
