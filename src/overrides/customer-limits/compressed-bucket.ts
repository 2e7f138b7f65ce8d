import { deflateRawSync, inflateRawSync } from 'node:zlib';
import type { Bucket } from './record-bucket.ts';

/** Shorter buckets are not worth compressing: all 4,096 of them together take at most 8 MiB. */
const UNCOMPRESSED_LENGTH_MAX = 2048;

/**
 * Compresses a bucket of records that is read only once or twice, such as the rows of an import. The heap of a 512 MiB
 * container fits two sets of a million records, the current one and the next, but not a third uncompressed set.
 */
export function compressBucket(bucket: Bucket): Bucket {
  if (bucket.packed.length <= UNCOMPRESSED_LENGTH_MAX) return bucket;
  // The returned buffer is a view of a much larger one, so the bytes are kept as a string.
  const bytes = deflateRawSync(bucket.packed, { level: 1 }).toString('latin1');
  return {
    count: bucket.count,
    digest: bucket.digest,
    get packed() {
      return inflateRawSync(Buffer.from(bytes, 'latin1')).toString();
    },
  };
}
