import { expect, test } from 'vitest';
import { hasReportedEntry } from '../../../src/wire/grpc/reported-costs.ts';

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
