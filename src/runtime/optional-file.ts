import { readFileSync } from 'node:fs';

/** Returns '' if the file is missing or unreadable, as `/proc` is on systems other than Linux. Blocks while it reads. */
export function readOptionalFile(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return '';
  }
}
