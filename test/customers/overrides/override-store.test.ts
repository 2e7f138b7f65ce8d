/** The stored format of overrides, which other releases also read. */
import { expect, test } from 'vitest';
import type { Override } from '../../../src/customers/overrides/override-set.ts';
import {
  formatOverrides,
  parseOverrideSet,
} from '../../../src/customers/overrides/override-store.ts';

const TERMS = { domain: 'shop', untilMs: 1_800_000_000_000, by: 'ann', reason: 'ticket' };
const OVERRIDES: readonly Override[] = [
  { ...TERMS, what: { kind: 'force', mode: 'closed' } },
  { ...TERMS, what: { kind: 'scale', rule: 'user', factor: 0.5 } },
  {
    ...TERMS,
    what: { kind: 'limit', rule: '', descriptor: [{ key: 'user', value: 'a,=' }], requests: 7 },
  },
];

test('round-trips a set', () => {
  const credits = [{ key: 'h4:shop', untilMs: 5, lengthMs: 3_600_000 }];
  const set = { version: 3, overrides: OVERRIDES, credits };
  expect(parseOverrideSet([...formatOverrides(set, 'a')].join(''))).toEqual(set);
});

test('parses the format of earlier releases', () => {
  const stored =
    '{"version":3,"overrides":[{"domain":"shop","untilMs":1800000000000,"by":"ann","reason":"ticket",' +
    '"what":{"kind":"scale","rule":"user","factor":0.5}}]}';
  expect(parseOverrideSet(stored)).toEqual({
    version: 3,
    overrides: [OVERRIDES[1]],
    credits: [],
  });
});

test('skips overrides that it does not understand, and keeps the others', () => {
  const unknown = [
    { ...TERMS, what: { kind: 'delay', ms: 5 } },
    { ...TERMS, what: { kind: 'force', mode: 'half' } },
    { ...TERMS, what: { kind: 'scale', rule: 'user' } },
    { ...TERMS, what: { kind: 'limit', rule: 'user', requests: 1, descriptor: 'user=ann' } },
    { ...TERMS, untilMs: 'soon', what: { kind: 'force', mode: 'open' } },
    null,
  ];
  const text = JSON.stringify({ version: 3, overrides: [...unknown, OVERRIDES[0]] });
  expect(parseOverrideSet(text)).toEqual({ version: 3, overrides: [OVERRIDES[0]], credits: [] });
});

test.each(['', 'x', '3', '{}', '{"version":"3","overrides":[]}', '{"version":3,"overrides":{}}'])(
  'returns null for %j',
  (text) => {
    expect(parseOverrideSet(text)).toBeNull();
  },
);
