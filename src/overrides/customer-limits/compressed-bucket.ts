import { deflateRawSync, inflateRawSync } from 'node:zlib';
import type { Bucket } from './record-bucket.ts';

/** Buckets this short add up to only 8 MiB. */
const UNCOMPRESSED_LENGTH_MAX = 2048;

/**
 * For the input of a large change, which is read only once or twice. The heap of a 512 MiB container has room for the
 * current and the next million records, but not for a third million.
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
