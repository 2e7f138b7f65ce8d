/**
 * Decodes seeded, mutated requests. The decoder must agree with a naive decoder, and the count check must agree with
 * the decoded request.
 */
// @module-tag slow
import { describe, expect, it } from 'vitest';
import {
  checkMessageCounts,
  PRECHECK_BYTES_MIN,
} from '../../../src/protocol/handlers/count-guard.ts';
import { decodeRateLimitRequest } from '../../../src/protocol/rls/decode-request.ts';
import { MalformedMessageError } from '../../../src/protocol/rls/wire-reader.ts';
import { DEFAULT_REQUEST_BOUNDS } from '../../support/request-bounds.ts';
import { SEED } from '../../support/seeded.ts';
import {
  computeFuzzTimeoutMs,
  createRandomInt,
  fuzz,
  getFuzzRuns,
  mutateBytes,
  type RandomInt,
} from '../fuzzing.ts';
import { decodeNaively } from './naive-decoder.ts';
import { bytesField, concat, numberField, tag, textField } from './wire-bytes.ts';

const RUNS = getFuzzRuns(5000);
const TEXTS = ['', 'user', 'ann', '/checkout', 'größer', '\u{1f600}', 'x'.repeat(40)];

function randomText(pick: RandomInt): string {
  return TEXTS[pick(TEXTS.length)] as string;
}

function randomEntry(pick: RandomInt): Uint8Array {
  return bytesField(
    1,
    concat(textField(1, randomText(pick)), textField(2, randomText(pick), pick(3))),
  );
}

function randomDescriptorField(pick: RandomInt): Uint8Array {
  const choices = [
    () => randomEntry(pick),
    () => randomEntry(pick),
    () => bytesField(2, concat(numberField(1, pick(9)), numberField(2, pick(9)))),
    () => bytesField(3, numberField(1, pick(2 ** 32), pick(4))),
    // Includes 2^32, whose low 32 bits are 0 but which still means true.
    () => numberField(4, pick(3) * 2 ** 31),
    () => concat(tag(9, 3), numberField(1, 5), tag(9, 4)),
  ];
  return (choices[pick(choices.length)] as () => Uint8Array)();
}

function concatMany(count: number, make: () => Uint8Array): Uint8Array {
  return concat(...Array.from({ length: count }, make));
}

function randomRequest(pick: RandomInt): Buffer {
  const descriptor = (): Uint8Array =>
    bytesField(
      2,
      concatMany(pick(5), () => randomDescriptorField(pick)),
      pick(2),
    );
  const parts = [textField(1, randomText(pick)), concatMany(1 + pick(4), descriptor)];
  if (pick(2) === 0) parts.push(numberField(3, pick(2 ** 32)));
  if (pick(100) === 0) parts.push(concatMany(pick(1000), () => bytesField(2, randomEntry(pick))));
  return Buffer.from(concat(...parts));
}

/** Returns null if the bytes are malformed. Other errors are thrown. */
function nullIfMalformed<T>(read: () => T): T | null {
  try {
    return read();
  } catch (error) {
    if (error instanceof MalformedMessageError) return null;
    throw error;
  }
}

function checkMutatedRequest(seed: number): void {
  const pick = createRandomInt(seed);
  const bytes = mutateBytes(randomRequest(pick), pick);
  const request = nullIfMalformed(() => decodeRateLimitRequest(bytes));
  expect(request).toEqual(decodeNaively(bytes));
  const countError = nullIfMalformed(() => checkMessageCounts(bytes, DEFAULT_REQUEST_BOUNDS));
  if (request === null) return;
  const { descriptorsMax, entriesMax } = DEFAULT_REQUEST_BOUNDS;
  const { descriptors } = request;
  const exceedsLimits =
    descriptors.length > descriptorsMax ||
    descriptors.some(({ entries }) => entries.length > entriesMax);
  expect(countError !== null, countError?.text).toBe(
    exceedsLimits && bytes.length >= PRECHECK_BYTES_MIN,
  );
}

describe('the request decoder with mutated messages', () => {
  it(
    `agrees with the naive decoder on ${RUNS} messages from seed ${SEED}`,
    () => fuzz('message', RUNS, checkMutatedRequest),
    computeFuzzTimeoutMs(RUNS),
  );
});
