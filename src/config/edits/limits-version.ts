/**
 * A domain's parsed descriptors in a compact form. A replica keeps the active version to compare it with the next one,
 * and stores it in Redis for the pods of the next rollout. Later releases must be able to read it, so a new descriptor
 * field must be optional.
 */
import { createHash } from 'node:crypto';
import { promisify } from 'node:util';
import { deflateRaw, deflateRawSync, inflateRawSync } from 'node:zlib';
import { pace } from '../../runtime/pacer.ts';
import type { DescriptorSlice } from '../reload/descriptor-slice.ts';

export interface LimitsVersion {
  /** Independent of comments, formatting and file names. */
  readonly fingerprint: string;
  /** Each slice as compressed JSON, in base64. */
  readonly slices: readonly string[];
}

/** Stands for a domain that does not exist. */
export const NO_VERSION: LimitsVersion = { fingerprint: '', slices: [] };

const FINGERPRINT_DIGITS = 24;
const COMPRESSION = { level: 1 } as const;
/** A slice whose lists have this many values takes about 1 ms to capture. A longer one is compressed in the thread pool. */
const INLINE_VALUES_MAX = 2000;

/** Yields `slices` unchanged, and passes their version to `onEnd`. */
export async function* captureVersion(
  slices: AsyncIterable<DescriptorSlice> | Iterable<DescriptorSlice>,
  onEnd: (version: LimitsVersion) => void,
): AsyncGenerator<DescriptorSlice> {
  const hash = createHash('sha256');
  const compressed: string[] = [];
  for await (const slice of slices) {
    // Receiving, serializing and hashing a blocklist take milliseconds each, and compressing it takes 20 ms or more.
    const isLong = countListedValues(slice) > INLINE_VALUES_MAX;
    if (isLong) await pace();
    const json = JSON.stringify({ ...slice, settingsIndexes: [...slice.settingsIndexes] });
    if (isLong) await pace();
    hash.update(json);
    const bytes = isLong
      ? await promisify(deflateRaw)(json, COMPRESSION)
      : deflateRawSync(json, COMPRESSION);
    compressed.push(bytes.toString('base64'));
    yield slice;
  }
  onEnd({ fingerprint: hash.digest('hex').slice(0, FINGERPRINT_DIGITS), slices: compressed });
}

function countListedValues({ settings }: DescriptorSlice): number {
  return settings.reduce((sum, { cidr, values = cidr }) => sum + (values?.length ?? 0), 0);
}

export function* readSlices({ slices }: LimitsVersion): Generator<DescriptorSlice> {
  for (const text of slices) {
    const json = inflateRawSync(Buffer.from(text, 'base64')).toString();
    const slice = JSON.parse(json) as DescriptorSlice;
    yield { ...slice, settingsIndexes: Uint32Array.from(slice.settingsIndexes) };
  }
}
