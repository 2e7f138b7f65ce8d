import { describe, expect, it } from 'vitest';
import { parseEntries, parseReadReply } from '../../../src/telemetry/events/stream-entry.ts';
import {
  getIdTimeMs,
  getPreviousId,
  maxId,
  parseId,
  rewindId,
} from '../../../src/telemetry/events/stream-id.ts';

describe('entry IDs', () => {
  it.each([
    ['1795000000000-7', '1795000000000-7'],
    ['1795000000000', '1795000000000-0'],
    ['0', '0-0'],
    ['0-0', '0-0'],
    ['007-08', '7-8'],
    ['2026-11-18', '1794960000000-0'],
    ['2026-11-18T10:00Z', '1794996000000-0'],
    ['2026-11-18T10:00:30.5Z', '1794996030500-0'],
    ['2026-11-18T12:00:30+02:00', '1794996030000-0'],
  ])('parses %s as %s', (text, id) => {
    expect(parseId(text)).toBe(id);
  });

  it.each([
    '',
    '-',
    '-1',
    '1-',
    '1-2-3',
    '$',
    'yesterday',
    '1e3',
    '2026-13-01',
    '2026-11-18 10:00',
    '1969-01-01',
    '9'.repeat(16),
  ])('rejects %j', (text) => {
    expect(parseId(text)).toBeNull();
  });

  it.each([
    ['5-3', '5-2'],
    ['5-0', '4-18446744073709551615'],
    ['0-1', '0-0'],
    ['0-0', '0-0'],
  ])('%s is preceded by %s', (id, before) => {
    expect(getPreviousId(id)).toBe(before);
  });

  it('compares IDs numerically', () => {
    expect(maxId('10-0', '9-9')).toBe('10-0');
    expect(maxId('9-9', '9-10')).toBe('9-10');
    expect(maxId('9-9', '9-9')).toBe('9-9');
    expect(maxId('nonsense', '9-9')).toBe('9-9');
    expect([rewindId('12000-5', 10_000), rewindId('5-5', 10_000)]).toEqual(['2000-0', '0-0']);
    expect(getIdTimeMs('12000-5')).toBe(12_000);
  });
});

describe('stream replies', () => {
  const streams = [{ kind: 'audit', key: 's' }] as const;

  it('parses entries', () => {
    expect(parseReadReply(null, streams)).toEqual([]);
    const reply = [
      [
        's',
        [
          ['1-0', ['a', 'b']],
          ['2-0', null],
        ],
      ],
    ];
    expect(parseReadReply(reply, streams)).toEqual([
      { kind: 'audit', id: '1-0', fields: ['a', 'b'] },
      { kind: 'audit', id: '2-0', fields: null },
    ]);
    // Redis 6.2 returns null for a deleted entry.
    expect(parseEntries([null, ['1-0', []]], 'abuse')).toEqual([
      { kind: 'abuse', id: '1-0', fields: [] },
    ]);
  });

  it.each([['OK'], [7], [[['other', []]]], [[['s', 'x']]], [[['s', [[7, []]]]]], [[['s', ['x']]]]])(
    'rejects the malformed reply %j',
    (reply) => {
      expect(() => parseReadReply(reply, streams)).toThrow(
        'invalid reply to a Redis stream command',
      );
    },
  );
});
