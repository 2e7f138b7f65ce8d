import { expect, test } from 'vitest';
import { UsageSummary } from '../../../src/customers/csv/usage-table.ts';

const gap = (seconds: bigint) => ({ note: 'data_loss', endTime: { seconds }, hits: 30 });

test.each([
  { name: 'a loss on two pages counts once', pages: [[gap(1n)], [], [gap(1n)]], hits: 30 },
  { name: 'losses at different times add up', pages: [[gap(1n)], [gap(2n), gap(1n)]], hits: 60 },
  { name: 'equal losses on one page add up', pages: [[gap(1n), gap(1n)]], hits: 60 },
])('$name', ({ pages, hits }) => {
  const summary = new UsageSummary(() => ({ add: () => true }));
  const page = { usages: [], nextPageToken: '', skipped: 0, notes: [], descriptorKeys: [] };
  for (const gaps of pages) summary.addPage({ ...page, gaps });
  expect(summary.countHits('data_loss')).toBe(hits);
});
