import { expect, test } from 'vitest';
import { HOURLY_LIMIT } from '../../../src/counters/groups.ts';
import { Completeness } from '../../../src/customers/usage/completeness.ts';
import { PeriodSelector } from '../../../src/customers/usage/period-selector.ts';
import { parseWindowId } from '../../../src/customers/usage/usage-keys.ts';
import type { Period } from '../../../src/customers/usage/usage-rows.ts';
import { compileDomain } from '../../support/rules.ts';

const HOUR_MS = 3_600_000;
const NOW = 10.5 * HOUR_MS;

function createPeriod(hour: number): Period {
  const windowId = HOURLY_LIMIT.window.id;
  const times = { start: hour * HOUR_MS, end: (hour + 1) * HOUR_MS, isOpen: hour === 10 };
  return {
    ...parseWindowId(windowId)!,
    ...times,
    windowId,
    keyPrefix: '',
    scope: 's',
    descriptorKeys: [],
  };
}

test('lists unrecorded hits only of the selected period and limits', () => {
  const periods = new Map([
    ['selected', createPeriod(10)],
    ['earlier', createPeriod(9)],
  ]);
  const gap = { kind: 'unrecorded_hits', from: NOW - 1, to: NOW } as const;
  const completeness = new Completeness({
    entries: ['selected', 'earlier', 'of another limit'].map((id, index) => ({
      ...gap,
      id,
      hits: index + 1,
    })),
    selector: new PeriodSelector({ periodsAgo: 0, month: '' }, NOW),
    rules: compileDomain('d', [{ key: 'user', limit: '5/hour' }]).rules,
    isWanted: () => true,
    parsePeriod: (id) => periods.get(id) ?? null,
  });
  expect(completeness.listGaps()).toMatchObject([{ note: 'unrecorded_hits', hits: 1 }]);
});
