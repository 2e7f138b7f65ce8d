/** Compares a bucket of packed records with a Map, for names with one-byte, two-byte and escaped characters. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import {
  CompressingTextBuilder,
  compressBucket,
} from '../../../src/customers/store/compression.ts';
import {
  changeRecord,
  createBucket,
  EMPTY_BUCKET,
  findRecord,
  formatRecordName,
  listDomainRecords,
  listRecords,
  packRecord,
} from '../../../src/customers/store/record-bucket.ts';
import { testRounds } from '../../support/runner/rounds.ts';
import { deriveSeed } from '../../support/seeded.ts';

// The low byte of č is a carriage return, which separates records, and 😀 sorts before ｚ only in UTF-16.
const text = fc.string({
  unit: fc.constantFrom('a', 'b', '%', '\t', '\r', 'é', 'č', 'ｚ', '😀'),
  maxLength: 3,
});
const record = fc.record({
  name: fc.tuple(fc.constantFrom('shop', 'shop2'), text).map((parts) => formatRecordName(...parts)),
  text,
  writeId: fc.constant('1.w'),
});

testRounds(
  'a bucket finds, lists and changes records as a Map does',
  { short: 10, long: 100 },
  async (numRuns) => {
    const property = fc.property(fc.array(record, { maxLength: 40, size: 'max' }), (changes) => {
      const model = new Map(changes.map((change) => [change.name, change]));
      const expected = [...model.values()].filter((entry) => entry.text !== '');
      const bucket = changes.reduce(changeRecord, EMPTY_BUCKET);
      for (const [name, entry] of model)
        expect(findRecord(bucket, name)).toEqual(entry.text === '' ? undefined : entry);
      const built = createBucket(expected.map(packRecord).join(''));
      expect([bucket.count, bucket.digest]).toEqual([expected.length, built.digest]);
      expect(listRecords(bucket)).toEqual(listRecords(built));
      expect(new Set(listDomainRecords(bucket, 'shop'))).toEqual(
        new Set(expected.filter(({ name }) => name.startsWith('shop\n'))),
      );
    });
    await fc.assert(property, { seed: deriveSeed(1), numRuns });
  },
);

test('a compressed bucket has the same records', () => {
  const records = Array.from({ length: 300 }, (_, index) => ({
    name: formatRecordName('shop', `customer=č${1000 + index}`),
    text: 'pro',
    writeId: '1.w',
  }));
  const bucket = compressBucket(createBucket(records.map(packRecord).join('')));
  expect(listRecords(bucket)).toEqual(records);
});

test('the compressing builder returns what was appended, whatever the lengths', async () => {
  const part = fc.tuple(text, fc.nat(1000)).map(([unit, count]) => unit.repeat(count));
  const property = fc.property(fc.array(fc.oneof(text, part), { maxLength: 20 }), (parts) => {
    const builder = new CompressingTextBuilder();
    for (const appended of parts) builder.append(appended);
    expect(builder.toString()).toBe(parts.join(''));
  });
  await fc.assert(property, { seed: deriveSeed(2), numRuns: 100 });
});
