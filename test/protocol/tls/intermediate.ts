/** The certificates of make-intermediate.sh. `NAME-leaf` is issued by `NAME`, and every leaf has the key `leaf.key`. */
import { readPem, resolvePem } from './pems.ts';

export function findPem(name: string): string {
  return resolvePem(`intermediate/${name}`);
}

/** Concatenates the files of a space-separated list of names. */
export function readPems(names: string): Buffer {
  return Buffer.concat(names.split(' ').map((name) => readPem(`intermediate/${name}`)));
}
