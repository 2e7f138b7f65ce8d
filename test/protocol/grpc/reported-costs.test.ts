import { expect, test } from 'vitest';
import { hasReportedEntry, KEY_BYTES } from '../../../src/protocol/grpc/reported-costs.ts';

test('no byte occurs twice in the key, because the search infers its position from one byte', () => {
  expect(new Set(KEY_BYTES).size).toBe(KEY_BYTES.length);
});

test.each([
  ['weir_cost\x12\x08reported', true],
  ['weir_cost\x12\x09estimated', true],
  ['weir_cost\x12\x07upfront', false],
  ['weir_cost\x12\x08reporte', false],
])('searches for %j at every offset', (entry, isReported) => {
  for (let offset = 0; offset <= 20; offset++) {
    const bytes = Buffer.from(`head${'w'.repeat(offset)}${entry}d`);
    expect(hasReportedEntry(bytes, 4, bytes.length - 1), `offset ${offset}`).toBe(isReported);
  }
});
