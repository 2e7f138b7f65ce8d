import { describe, expect, test } from 'vitest';
import { decodeSlice, encodeSlice } from '../../../src/config/reload/descriptor-slice.ts';
import {
  DEFAULT_DESCRIPTOR,
  type DescriptorConfig,
  type LimitConfig,
} from '../../../src/core/rules/limits-file.ts';
import { Unit } from '../../../src/core/rules/unit.ts';
import { FAILURE_MODES } from '../../../src/core/verdict/failure-mode.ts';

const LIMIT: LimitConfig = {
  requestsPerUnit: 4_294_967_295,
  unit: Unit.YEAR,
  unlimited: false,
  name: '',
  replaces: [],
};

const PLAIN: DescriptorConfig = { ...DEFAULT_DESCRIPTOR, key: 'k' };

/** A case name and the descriptor's fields. */
type Row = [string, Partial<DescriptorConfig>];

const ROWS: Row[] = [
  ['nothing but a key', {}],
  ['a value and a depth', { value: 'ü*', depth: 63 }],
  ['a limit', { limit: LIMIT }],
  ['a limit of 0', { limit: { ...LIMIT, requestsPerUnit: 0, unit: Unit.SECOND } }],
  ['an unlimited rule', { limit: { ...LIMIT, unlimited: true, unit: Unit.UNKNOWN } }],
  ['shadow_mode', { shadowMode: true }],
  ['quota_mode', { quotaMode: true }],
  ['detailed_metric', { detailedMetric: true }],
  ['value_to_metric', { valueToMetric: true }],
  ['share_threshold', { shareThreshold: true }],
  ['a name', { limit: { ...LIMIT, name: 'n' } }],
  ['replaces', { limit: { ...LIMIT, replaces: ['n'] } }],
  ['a lease', { limit: { ...LIMIT, isLeased: true } }],
  ['metadata', { metadata: { a: [1, null] } }],
  ...FAILURE_MODES.map((failureMode): Row => [failureMode, { failureMode }]),
  ['critical', { isCritical: true }],
  ['not critical', { isCritical: false }],
  ['a critical fail-open rule', { failureMode: 'open', isCritical: true, limit: LIMIT, depth: 2 }],
  ['several optional fields', { isCritical: false, failureMode: 'error', limit: LIMIT }],
  ['a critical local rule with metadata', { failureMode: 'local', isCritical: true, metadata: {} }],
  ['a field of a later version', { failureMode: 'local', burst: 1 } as Row[1]],
  ['a limit’s field of a later version', { limit: { ...LIMIT, burst: 1 } }],
];

/** Encodes, clones and decodes, as a message between threads does. */
function roundTrip(descriptors: readonly DescriptorConfig[]): DescriptorConfig[] {
  return [...decodeSlice(structuredClone(encodeSlice(descriptors)))];
}

describe('a slice of descriptors', () => {
  test.each<Row>(ROWS)('preserves %s', (_name, fields) => {
    const descriptor = { ...PLAIN, ...fields };
    const list = [{ ...PLAIN, key: 'before' }, descriptor, { ...PLAIN, key: 'after' }];
    expect(roundTrip(list)).toStrictEqual(list);
  });

  test('keeps apart descriptors that differ in one field, and repeats each correctly', () => {
    const list = [...ROWS, ...ROWS].map(([key, fields]) => ({ ...PLAIN, key, ...fields }));
    expect(roundTrip(list)).toStrictEqual(list);
  });

  test('preserves order and repeated keys', () => {
    const keys = ['a', 'a', 'b', 'b', 'a'];
    const list = keys.map((key, index) => ({ ...PLAIN, key, value: `v${index}` }));
    expect(roundTrip(list)).toEqual(list);
    expect(roundTrip([])).toEqual([]);
  });

  test('sends identical settings once', () => {
    const list = Array.from({ length: 100 }, (_, index) => ({ ...PLAIN, value: `v${index}` }));
    expect(encodeSlice(list).settings).toHaveLength(1);
  });

  test('gives each rule its own metadata object, because responses modify it', () => {
    const [first, second] = roundTrip([
      { ...PLAIN, metadata: { a: {} } },
      { ...PLAIN, value: 'v', metadata: { a: {} } },
    ]);
    expect(first?.metadata).toEqual({ a: {} });
    expect(first?.metadata).not.toBe(second?.metadata);
  });
});
