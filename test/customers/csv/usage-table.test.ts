import { fromJson } from '@bufbuild/protobuf';
import { expect, test } from 'vitest';
import { UsageSummary } from '../../../src/customers/csv/usage-table.ts';
import { ListUsageResponseSchema } from '../../../src/gen/weir/admin/v1/usage_pb.ts';

test('a small known loss does not read as the size of an unknown one', () => {
  const gaps = [
    { note: 'data_loss', endTime: '2028-02-20T12:00:00Z' },
    { note: 'data_loss', hits: 9 },
  ];
  const summary = new UsageSummary(() => ({ add: () => true }));
  summary.addPage(fromJson(ListUsageResponseSchema, { notes: ['data_loss'], gaps }));
  expect(summary.formatExtent('data_loss')).toBe(
    'an unknown number of hits until 2028-02-20T12:00:00Z; 9 hits',
  );
});
