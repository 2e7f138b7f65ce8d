import { expect, test } from 'vitest';
import { intern } from '../../src/core/intern.ts';

test.each(['', 'shop', '__proto__', 'constructor', '0', '007', '-0', '4294967295', 'ö\0\ud800'])(
  'interning %j returns an equal string',
  (text) => expect(intern(text)).toBe(text),
);
