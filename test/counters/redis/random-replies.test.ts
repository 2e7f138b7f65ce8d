/** Any reply must either be rejected or yield valid counts. */
import { expect, test } from 'vitest';
import { ChargeBatch } from '../../../src/counters/redis/charge-batch.ts';
import type { Charge, ChargeGroup } from '../../../src/limiter/counter-store.ts';
import { allOrNothingGroup, group } from '../../contract/charges.ts';
import { fc } from '../../support/seeded.ts';
import { packIntegers } from './fake-redis.ts';

const HEADER = [Date.now(), 0, 9, 8, 7, 0, 0, 0, 0, 0, 77];
const VALID = packIntegers([...HEADER, 300, 70_000, 1, 2 ** 40, 2 ** 40 + 1, 0, 1]);

/** Parses and distributes a reply. Returns null if it is rejected. */
function parseReadings(reply: unknown): number[] | null {
  const groups: ChargeGroup[] = [
    group({ key: 'a' }, { key: 'b', hits: 0 }),
    group({ key: 'c', isRefund: true }),
    allOrNothingGroup({ key: 'd' }, { key: 'e' }),
  ];
  const batch = new ChargeBatch({ format: 'exact', prefix: '', tag: '', clock: Date.now });
  for (const chargeGroup of groups) batch.add(chargeGroup);
  const outcome = batch.read(reply);
  if (outcome === null) return null;
  const numbers = [outcome.clock, ...outcome.appliedCalls, batch.hitsAdded];
  if (outcome.kind !== 'applied') return numbers;
  for (const chargeGroup of groups) batch.distribute(chargeGroup, false);
  const toReading = ({ before, after, resetMs }: Charge) => [before, after, resetMs];
  return [...numbers, ...groups.flatMap(({ charges }) => charges.flatMap(toReading))];
}

function expectNumbers(reply: unknown): void {
  for (const number of parseReadings(reply) ?? []) {
    expect(Number.isSafeInteger(number) && number >= 0).toBe(true);
  }
}

test('accepts the valid reply that the other tests mutate', () => {
  expect(parseReadings([VALID])).toContain(2 ** 40 + 1);
});

test('rejects arbitrary values', async () => {
  const values = fc.anything({ withNullPrototype: true });
  await fc.assert(
    fc.property(values, (reply) => {
      expect(parseReadings(reply)).toBeNull();
      expect(parseReadings([VALID, reply])).toBeNull();
    }),
  );
});

const bytes = fc.uint8Array({ maxLength: 120 });

test('rejects arbitrary bytes or parses them to valid counts', async () => {
  const texts = fc.array(fc.oneof(bytes, fc.anything()), { maxLength: 3 });
  await fc.assert(fc.property(bytes, texts, (list, more) => expectNumbers([list, ...more])));
  const withValidStart = bytes.map((rest) => Buffer.concat([VALID.subarray(0, 12), rest]));
  await fc.assert(
    fc.property(withValidStart, texts, (list, more) => expectNumbers([list, ...more])),
  );
});

test('rejects a mutated or truncated reply, or parses it to valid counts', async () => {
  const change = fc.tuple(fc.nat(VALID.length - 1), fc.nat(255));
  const changes = fc.array(change, { minLength: 1, maxLength: 4 });
  await fc.assert(
    fc.property(changes, fc.nat(VALID.length), bytes, (mutations, length, text) => {
      const list = Buffer.from(VALID);
      for (const [offset, byte] of mutations) list[offset] = byte;
      expectNumbers([list]);
      expectNumbers([list, text]);
      if (length < VALID.length) expect(parseReadings([VALID.subarray(0, length)])).toBeNull();
    }),
  );
});
