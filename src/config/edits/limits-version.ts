/**
 * A domain's parsed descriptors in a compact form. A replica keeps the active version to compare it with the next one,
 * and stores it in Redis for the pods of the next rollout. Later releases must be able to read it, so a new descriptor
 * field must be optional.
 */
import { createHash } from 'node:crypto';
import { deflateRawSync, inflateRawSync } from 'node:zlib';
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

/** Yields `slices` unchanged, and passes their version to `onEnd`. */
export async function* captureVersion(
  slices: AsyncIterable<DescriptorSlice> | Iterable<DescriptorSlice>,
  onEnd: (version: LimitsVersion) => void,
): AsyncGenerator<DescriptorSlice> {
  const hash = createHash('sha256');
  const compressed: string[] = [];
  for await (const slice of slices) {
    const json = JSON.stringify({ ...slice, settingsIndexes: [...slice.settingsIndexes] });
    hash.update(json);
    compressed.push(deflateRawSync(json, { level: 1 }).toString('base64'));
    yield slice;
  }
  onEnd({ fingerprint: hash.digest('hex').slice(0, FINGERPRINT_DIGITS), slices: compressed });
}

export function* readSlices({ slices }: LimitsVersion): Generator<DescriptorSlice> {
  for (const text of slices) {
    const json = inflateRawSync(Buffer.from(text, 'base64')).toString();
    const slice = JSON.parse(json) as DescriptorSlice;
    yield { ...slice, settingsIndexes: Uint32Array.from(slice.settingsIndexes) };
  }
}
