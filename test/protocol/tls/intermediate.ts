/** The certificates of make-intermediate.sh. `NAME-leaf` is issued by `NAME`, and every leaf has the key `leaf.key`. */
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

export function findPem(name: string): string {
  return fileURLToPath(new URL(`intermediate/${name}.pem`, import.meta.url));
}

/** Concatenates the files of a space-separated list of names. */
export function readPems(names: string): Buffer {
  return Buffer.concat(names.split(' ').map((name) => readFileSync(findPem(name))));
}
