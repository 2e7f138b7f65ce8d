import { fileURLToPath } from 'node:url';

/** Returns the path of a test certificate or key in this folder (see make.sh). */
export function resolvePem(name: string): string {
  return fileURLToPath(new URL(`${name}.pem`, import.meta.url));
}
