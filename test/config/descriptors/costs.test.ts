import { expect, test } from 'vitest';
import { parseLimits } from '../../../src/config/parse-limits.ts';
import { mergeDomainSettings } from '../../../src/config/parsed-limits.ts';

test.each([
  ['', 'costs: reported', 1],
  ['costs: reported', '', 1],
  ['', 'charge: all', 1],
  ['costs: reported', 'costs: upfront', 0],
  ['costs: upfront', 'charge: all', 0],
  ['', '', 0],
])(
  "a leased limit with '%s' in the file and '%s' in the rule gets %i warnings",
  (top, own, count) => {
    const text = `domain: shop
descriptors:
  - key: tokens
    value: all
    rate_limit: { unit: day, requests_per_unit: 5500, quota: leased }
    ${own}
${top}
`;
    const warning = {
      severity: 'warning',
      line: 5,
      message: expect.stringContaining('does not suit reported costs'),
    };
    expect(parseLimits('a.yaml', text).problems).toMatchObject(
      Array.from({ length: count }, () => warning),
    );
  },
);

test.each([
  [['costs: reported', ''], 'reported'],
  [['costs: reported', 'costs: upfront'], undefined],
])('merged files with %j give unmatched request-supplied limits the costs %s', (keys, costs) => {
  const files = keys.map((key) => parseLimits('a.yaml', `domain: shop\n${key}\n`));
  expect(mergeDomainSettings(files).costs).toBe(costs);
});
