/** Validation and compilation of `quota: leased`. */
import { describe, expect, test } from 'vitest';
import { formatRuleLines } from '../../../src/admin/inspect/rule-lines.ts';
import { CheckedLimits } from '../../../src/config/check-limits.ts';
import { parseLimits } from '../../../src/config/parse-limits.ts';
import { mergeDomainSettings } from '../../../src/config/parsed-limits.ts';
import { formatProblem } from '../../../src/config/problem.ts';
import { compileDomain } from '../../../src/config/reload/compile-domain.ts';
import { encodeSlice } from '../../../src/config/reload/descriptor-slice.ts';
import { PLACES_MAX } from '../../../src/core/rules/leased/bounds.ts';
import type { DescriptorConfig } from '../../../src/core/rules/limits-file.ts';
import { Unit } from '../../../src/core/rules/unit.ts';
import { Check } from '../../../src/core/verdict/check.ts';
import { fc } from '../../support/seeded.ts';
import { buildLimitsFile, compileOptions } from '../build-limits-file.ts';
import { listProblems } from '../parse-text.ts';

/** Builds a file with one descriptor, `k=v`, whose limit has these fields. */
function fileWithLimit(fields: string): string {
  return `domain: d\ndescriptors:\n  - key: k\n    value: v\n    rate_limit:\n      ${fields}\n`;
}

const HOUR = 'unit: hour, requests_per_unit: 7';
const LEASED = `rate_limit: {${HOUR}, quota: leased}`;

/** Lists the descriptors' keys, with `!` after the leased ones. */
function summarizeLeased(descriptors: Iterable<DescriptorConfig>): string {
  return Array.from(descriptors, ({ key, limit }) => {
    expect(limit !== null && 'isLeased' in limit).toBe(limit?.isLeased === true);
    return `${key}${limit?.isLeased === true ? '!' : ''}`;
  }).join(' ');
}

describe('quota: leased', () => {
  test.each(['leased', 'LEASED', 'Leased', '"leased"', '!!str leased'])(
    'can be written as %s',
    (word) => {
      const text = fileWithLimit(`{${HOUR}, quota: ${word}}`);
      expect(listProblems(text)).toEqual([]);
      expect(summarizeLeased(parseLimits('f', text).config?.descriptors ?? [])).toBe('k!');
    },
  );

  test.each(['second', 'minute', 'hour', 'day', 'week', 'month', 'year'])(
    'is allowed with unit %s',
    (unit) => {
      const text = fileWithLimit(`{unit: ${unit}, requests_per_unit: 0, quota: leased}`);
      expect(listProblems(text)).toEqual([]);
    },
  );

  test('is not inherited by nested descriptors', () => {
    const text = `domain: d
descriptors:
  - key: a
    value: v
    ${LEASED}
    descriptors:
      - {key: b, value: v, rate_limit: {${HOUR}}}
      - {key: c, value: v, ${LEASED}}
      - {key: e, value: v}
`;
    expect(listProblems(text)).toEqual([]);
    expect(summarizeLeased(parseLimits('f', text).config?.descriptors ?? [])).toBe('a! b c! e');
  });
});

describe('a limit without quota', () => {
  test('has no additional fields', () => {
    const [descriptor] = parseLimits('f', buildLimitsFile('d', 'k=v')).config?.descriptors ?? [];
    expect(descriptor?.limit).toStrictEqual({
      requestsPerUnit: 1,
      unit: descriptor?.limit?.unit,
      unlimited: false,
      name: '',
      replaces: [],
    });
  });
});

describe('an invalid quota', () => {
  test.each([
    ['raft', "'raft'"],
    ['"leased "', "'leased '"],
    ['leases', "'leases'"],
    ['""', "''"],
    ['', 'null'],
    ['true', 'true'],
    ['1', '1'],
    ['[]', 'a list'],
    ['{key: leased}', 'a map'],
  ])('rejects %j with one error at its position', (written, shown) => {
    const text = fileWithLimit(`unit: hour\n      requests_per_unit: 1\n      quota: ${written}`);
    const { config, problems } = parseLimits('f', text);
    const errors = problems.filter(({ severity }) => severity === 'error');
    const message = `quota must be leased, not ${shown}`;
    expect(errors.map(formatProblem)).toEqual([
      `f:8:14 descriptors[0].rate_limit.quota ${message}`,
    ]);
    expect(errors[0]?.reference).toBe(message);
    expect(config).toBeNull();
  });

  test('is any word other than leased', { tags: 'slow' }, async () => {
    await fc.assert(
      fc.property(fc.stringMatching(/^[a-zA-Z_ ]{0,9}$/), (word) => {
        const errors = listProblems(fileWithLimit(`{${HOUR}, quota: "${word}"}`));
        expect(errors.length).toBe(word.toLowerCase() === 'leased' ? 0 : 1);
      }),
    );
  });
});

describe('a misplaced quota', () => {
  test('is an error with unlimited', () => {
    expect(listProblems(fileWithLimit('{unlimited: true, quota: leased}'))).toEqual([
      '6:32 descriptors[0].rate_limit.quota quota: leased cannot be combined with unlimited. Remove one of them',
    ]);
    expect(listProblems(fileWithLimit('{unlimited: false, quota: leased, unit: day}'))).toEqual([
      '6:7 descriptors[0].rate_limit.requests_per_unit warning: requests_per_unit is missing and defaults to 0, which rejects every request',
    ]);
  });

  test('is ignored with a warning outside a limit', () => {
    const text = `domain: d
quota: leased
descriptors:
  - key: k
    quota: leased
    rate_limit: {${HOUR}}
`;
    const warning = "quota warning: 'quota' has no effect here: it belongs in rate_limit";
    expect(listProblems(text)).toEqual([`2:1 ${warning}`, `5:5 descriptors[0].${warning}`]);
    expect(summarizeLeased(parseLimits('f', text).config?.descriptors ?? [])).toBe('k');
  });
});

describe('a leased limit', () => {
  const perValueWarning = (name: string): string =>
    `'${name}' has a counter for each value, but Weir leases only about ${PLACES_MAX} counters`;

  test.each<[string, string | null]>([
    [`{key: k, value: v, ${LEASED}}`, null],
    [`{key: k, ${LEASED}}`, 'k'],
    [`{key: k, value: '', ${LEASED}}`, 'k'],
    [`{key: k, value: 'v*', ${LEASED}}`, 'k_v*'],
    [`{key: k, value: 'v*', share_threshold: true, ${LEASED}}`, null],
    [`{key: 'k*', value: v, ${LEASED}}`, 'k*_v'],
    [`{key: 'k*', share_threshold: true, ${LEASED}}`, null],
    [`{key: a, descriptors: [{key: k, value: v, ${LEASED}}]}`, 'a'],
    [`{key: a, value: b, descriptors: [{key: k, value: v, ${LEASED}}]}`, null],
    [`{key: a, value: 'b*', descriptors: [{key: k, ${LEASED}}]}`, 'k'],
    [
      `{key: a, descriptors: [{key: b, value: v}, {key: c, value: v, rate_limit: {${HOUR}}}]}`,
      null,
    ],
  ])('warns if it has a counter per value: %s: %j', (descriptor, name) => {
    const text = `domain: d\ndescriptors:\n  - ${descriptor}\n`;
    const column = descriptor.indexOf('leased') + 5;
    const path = `descriptors[0].${descriptor.includes('a,') ? 'descriptors[0].' : ''}rate_limit.quota`;
    const expected = name === null ? [] : [`3:${column} ${path} warning: ${perValueWarning(name)}`];
    expect(listProblems(text)).toEqual(expected);
    expect(parseLimits('f', text).config).not.toBeNull();
  });

  test('is an error if a setting aligns its unit to the calendar', () => {
    const text = `domain: d
descriptors:
  - {key: a, value: a, rate_limit: {unit: month, requests_per_unit: 1, quota: leased}}
  - {key: b, value: b, rate_limit: {unit: week, requests_per_unit: 1, quota: leased}}
  - {key: c, value: c, rate_limit: {unit: month, requests_per_unit: 1}}
`;
    const problems = parseLimits('f', text, [Unit.MONTH, Unit.YEAR]).problems.map(formatProblem);
    expect(problems).toEqual([
      'f:3:79 descriptors[0].rate_limit.quota quota: leased cannot be used with unit: month while USE_CALENDAR_MONTH_RATE_LIMIT is set. Remove quota or unset that setting',
    ]);
    expect(parseLimits('f', text).problems).toEqual([]);
  });

  test('gets its warning alongside other problems', () => {
    const text = `domain: d
descriptors:
  - {key: k, rate_limit: {unit: fortnight, requests_per_unit: 1, quota: leased}}
  - {key: j, rate_limit: {unit: day, requests_per_unit: 1, quota: raft}}
  - {key: i, ${LEASED}}
`;
    const { outcomes } = new CheckedLimits([{ file: 'f', text }], false);
    const problems = outcomes.flatMap((outcome) => outcome.problems.map(formatProblem));
    expect(problems.map((line) => line.slice(0, 30))).toEqual([
      'f:4:67 descriptors[1].rate_lim',
      'f:3:33 descriptors[0].rate_lim',
      'f:3:73 descriptors[0].rate_lim',
      'f:5:68 descriptors[2].rate_lim',
    ]);
  });
});

describe('a compiled rule', () => {
  const TEXT = `domain: d
charge: all_or_nothing
descriptors:
  - {key: k, value: v, shadow_mode: true, ${LEASED}}
  - {key: j, rate_limit: {${HOUR}}}
`;
  const parsed = parseLimits('f', TEXT);
  const slices = [encodeSlice(parsed.config?.descriptors ?? [], mergeDomainSettings([parsed]))];

  test('marks only leased limits as leased', async () => {
    const rules = await compileDomain('d', slices, compileOptions);
    const isLeased = (key: string, limit: { requestsPerUnit: number; unit: number } | null) => {
      const check = new Check();
      const entries = [{ key, value: 'v' }];
      rules.match({ entries, limit, hitsAddend: 1, isNegativeHits: false }, check);
      expect(check.rule?.limit).toBe(check.limit);
      return check.limit.isLeased;
    };
    expect(isLeased('k', null)).toBe(true);
    expect(isLeased('j', null)).toBe(false);
    // A limit override in the request is never leased.
    expect(isLeased('k', { requestsPerUnit: 7, unit: 3 })).toBe(false);
  });

  test('shows quota in /rlconfig', async () => {
    const rules = await compileDomain('d', slices, compileOptions);
    const set = { version: 1, domains: new Map([['d', rules]]), brokenDomains: new Set<string>() };
    expect([...formatRuleLines(set)]).toEqual([
      'd.k_v: unit=HOUR requests_per_unit=7, shadow_mode: true, quota_mode: false, quota: leased, charge: all_or_nothing',
      'd.j: unit=HOUR requests_per_unit=7, shadow_mode: false, quota_mode: false, charge: all_or_nothing',
    ]);
  });
});
