// @module-tag slow
import { execFileSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { beforeAll, expect, test } from 'vitest';

const PROGRAM = fileURLToPath(new URL('./bytes-per-key.ts', import.meta.url));

/** Per unit of `keysMax`. The documentation says about 200, and measurements give 100 to 210. */
const BYTES_MAX = 230;

type Measurements = Readonly<Record<string, { room: number; keys: number; bytes: number }>>;
let measurements: Measurements;
beforeAll(() => {
  const program = ['--expose-gc', PROGRAM];
  measurements = JSON.parse(
    execFileSync(process.execPath, program, { encoding: 'utf8' }),
  ) as Measurements;
});

test.each([
  ['fixed_window', 1],
  ['token_bucket', 0.49],
  ['sliding_window', 0.49],
  ['concurrent', 0.32],
])('a store full of %s counters stays within its memory budget', (kind, minFill) => {
  const { room = 0, keys = 0, bytes = 0 } = measurements[kind] ?? {};
  expect(keys / room).toBeGreaterThanOrEqual(minFill);
  expect(bytes / keys).toBeGreaterThan(40);
  expect(bytes / room).toBeLessThanOrEqual(BYTES_MAX);
});

test('an ASCII key takes 1 byte per character, even if the rest of its request needs 2', () => {
  const { keys = 0, bytes = 0 } = measurements['long_ascii'] ?? {};
  expect(bytes / keys).toBeGreaterThan(160);
  expect(bytes / keys).toBeLessThan(2 * 160);
});

// An entry in a set takes at least 16 bytes, and a set of every client blocks the event loop whenever it grows.
test.each(['fixed_window', 'token_bucket', 'sliding_window'])(
  'a %s counter with the assumed hits of other replicas takes at most one more field',
  (kind) => {
    const { keys = 0, bytes = 0 } = measurements[`guessed ${kind}`] ?? {};
    expect(keys).toBeGreaterThan(0);
    expect((bytes - (measurements[kind]?.bytes ?? 0)) / keys).toBeLessThan(12);
  },
);
