/** Compares the output of CommandWriter with that of ioredis. */
import { Command } from 'ioredis';
import { expect, test } from 'vitest';
import { CommandWriter } from '../../../../src/counters/redis/connection/command-writer.ts';
import { fc } from '../../../support/seeded.ts';

const writer = new CommandWriter();

/** Returns the encoded size without the array header. */
function countArgumentBytes(parts: readonly string[]): number {
  return Buffer.byteLength(encodeWithIoredis(parts)) - `*${parts.length}\r\n`.length;
}

function encodeWithIoredis(parts: readonly string[]): string {
  const [name = '', ...args] = parts;
  const command = new Command(name, args);
  // ioredis rejects a name such as `constructor` in its transformer lookup, but still serializes the command.
  command.promise.catch(() => {});
  return String(command.toWritable({}));
}

function encodeWithWriter(pieces: readonly (readonly [string, string])[]): string {
  writer.start();
  for (const [first, second] of pieces) writer.text(first, second);
  return writer.finish().toString();
}

const text = fc.oneof(
  fc.string({ unit: 'binary', maxLength: 40 }),
  fc.string({ unit: 'binary-ascii', maxLength: 120 }),
);

test('encodes any two-piece argument as ioredis does', async () => {
  await fc.assert(
    fc.property(fc.array(fc.tuple(text, text), { minLength: 1, maxLength: 12 }), (pieces) => {
      const parts = pieces.map(([first, second]) => first + second);
      expect(encodeWithWriter(pieces)).toBe(encodeWithIoredis(parts));
      expect([writer.count, writer.size]).toEqual([parts.length, countArgumentBytes(parts)]);
    }),
  );
});

test('joins a surrogate pair that is split across the pieces', () => {
  const [high, low] = ['\ud83d', '\ude00'];
  expect(encodeWithWriter([[high, low]])).toBe(encodeWithIoredis(['😀']));
  expect(encodeWithWriter([[`a${high}`, 'b']])).toBe(encodeWithIoredis(['a\ufffdb']));
});

test('encodes integers as text', { tags: 'slow' }, async () => {
  const powers = Array.from({ length: 16 }, (_, digits) => 10 ** digits);
  const edges = [...powers, ...powers.map((power) => power - 1), -1, Number.MAX_SAFE_INTEGER, 1e21];
  const values = fc.array(fc.maxSafeInteger(), { size: 'large' });
  await fc.assert(
    fc.property(values, (randomValues) => {
      const all = [...edges, ...randomValues];
      writer.start();
      for (const value of all) writer.integer(value);
      expect(writer.finish().toString()).toBe(encodeWithIoredis(all.map(String)));
    }),
  );
});

test('grows the buffer for long arguments, and resets it for the next command', () => {
  const long = 'k'.repeat(50_000);
  const pieces: [string, string][] = [
    ['é', long],
    [long, long],
    [long, 'é'],
  ];
  expect(encodeWithWriter(pieces)).toBe(
    encodeWithIoredis(pieces.map(([first, second]) => first + second)),
  );
  expect(encodeWithWriter([['a', 'b']])).toBe(encodeWithIoredis(['ab']));
});

test('leaves a finished command unchanged when the next one is written', () => {
  writer.start();
  writer.text('one');
  const command = writer.finish();
  encodeWithWriter([['two', 'three']]);
  expect(command.toString()).toBe(encodeWithIoredis(['one']));
});

test.each([1, 400])('reuses %i encoded arguments in another command', (count) => {
  const parts = Array.from({ length: count }, (_, index) => `argument ${index} is 'é'`);
  writer.start();
  writer.text('evalsha');
  const { size } = writer;
  for (const part of parts) writer.text(part);
  const bytes = writer.finish();
  const argumentBytes = writer.size - size;
  writer.start();
  const script = 'a script'.repeat(9000);
  for (const part of ['eval', script]) writer.text(part);
  writer.appendEncoded(count, bytes.subarray(-argumentBytes));
  expect(writer.finish().toString()).toBe(encodeWithIoredis(['eval', script, ...parts]));
});
