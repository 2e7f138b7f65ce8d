/** The test certificates and keys in this folder (see make.sh). */
import { readFileSync } from 'node:fs';
import { PEMS } from '../../support/docs/certificates.ts';

export const resolvePem = (name: string): string => `${PEMS}${name}.pem`;
export const readPem = (name: string): Buffer => readFileSync(resolvePem(name));

/** `readPems` concatenates the files of a space-separated list of names. */
export const openPemFolder = (folder: string) => ({
  findPem: (name: string) => resolvePem(`${folder}/${name}`),
  readPems: (names: string) =>
    Buffer.concat(names.split(' ').map((name) => readPem(`${folder}/${name}`))),
});
