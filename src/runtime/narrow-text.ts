import { isStringOneByteRepresentation } from 'node:v8';
import { measureTextBytes } from '../core/kept-text.ts';

/** Returns an equal string with 1 byte per character, if that is enough. A slice keeps the width of its source. */
export function narrowText(text: string): string {
  if (isStringOneByteRepresentation(text) || measureTextBytes(text) > text.length) return text;
  return Buffer.from(text, 'latin1').toString('latin1');
}
