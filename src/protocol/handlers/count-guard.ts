/**
 * Counts a request's descriptors and entries before they are decoded, and fails the request if there are too many. A
 * message within the size limit can contain two million empty descriptors. Decoding them would block the process for
 * 0.4 s to 3 s and use 230 MB.
 */
import type { JsonValue } from '@bufbuild/protobuf';
import type { RequestBounds } from '../../core/rules/request-bounds.ts';
import { WireReader } from '../rls/wire-reader.ts';
import { createTooLargeError, type GrpcError } from './grpc-errors.ts';

/** Shorter messages are decoded without counting, because they cannot produce many objects. */
export const PRECHECK_BYTES_MIN = 4096;

/** Protobuf tags: field number << 3 | wire type. */
const DESCRIPTORS_TAG = 0x12;
const ENTRIES_TAG = 0x0a;

/** Counting is synchronous, so all requests can share one reader. */
const reader = new WireReader();

/** Returns an error if the message has too many descriptors or entries, otherwise null. */
export function checkMessageCounts(bytes: Uint8Array, bounds: RequestBounds): GrpcError | null {
  if (bytes.length < PRECHECK_BYTES_MIN) return null;
  try {
    reader.open(bytes);
    const error = checkDescriptorCount(countFields(DESCRIPTORS_TAG), bounds);
    if (error !== null) return error;
    reader.open(bytes);
    return checkAllEntryCounts(bounds);
  } finally {
    reader.close();
  }
}

/** Like {@link checkMessageCounts}, for a JSON body. The protobuf parser checks later that the fields are arrays. */
export function checkJsonCounts(json: JsonValue, bounds: RequestBounds): GrpcError | null {
  const descriptors = getArrayField(json, 'descriptors');
  const error = checkDescriptorCount(descriptors.length, bounds);
  if (error !== null) return error;
  for (const [index, descriptor] of descriptors.entries()) {
    const entriesError = checkEntryCount(
      index,
      getArrayField(descriptor, 'entries').length,
      bounds,
    );
    if (entriesError !== null) return entriesError;
  }
  return null;
}

export function checkDescriptorCount(count: number, bounds: RequestBounds): GrpcError | null {
  const max = bounds.descriptorsMax;
  if (count <= max) return null;
  return createTooLargeError('descriptors', `${count}`, max, 'REQUEST_DESCRIPTORS_MAX');
}

export function checkEntryCount(
  index: number,
  count: number,
  bounds: RequestBounds,
): GrpcError | null {
  const max = bounds.entriesMax;
  if (count <= max) return null;
  return createTooLargeError(
    `descriptors[${index}].entries`,
    `${count}`,
    max,
    'REQUEST_ENTRIES_MAX',
  );
}

function checkAllEntryCounts(bounds: RequestBounds): GrpcError | null {
  let index = 0;
  while (!reader.isAtEnd) {
    const tag = reader.tag();
    if (tag !== DESCRIPTORS_TAG) {
      reader.skip(tag);
      continue;
    }
    const outerEnd = reader.enter();
    const error = checkEntryCount(index, countFields(ENTRIES_TAG), bounds);
    if (error !== null) return error;
    reader.leave(outerEnd);
    index += 1;
  }
  return null;
}

function countFields(wantedTag: number): number {
  let count = 0;
  while (!reader.isAtEnd) {
    const tag = reader.tag();
    if (tag === wantedTag) count += 1;
    reader.skip(tag);
  }
  return count;
}

function getArrayField(json: JsonValue | undefined, name: string): readonly JsonValue[] {
  if (typeof json !== 'object' || json === null || Array.isArray(json)) return [];
  const list = json[name];
  return Array.isArray(list) ? list : [];
}
