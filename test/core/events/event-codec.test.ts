import { describe, expect, it } from 'vitest';
import { compareEvents, EVENT_KINDS, type RecordedEvent } from '../../../src/core/events/event.ts';
import {
  DETAILS_MAX,
  decodeEvent,
  encodeEvent,
  INSTANCE_LENGTH_MAX,
  TEXT_LENGTH_MAX,
  truncateWellFormed,
} from '../../../src/core/events/event-codec.ts';
import { anyCharacter, fc } from '../../support/seeded.ts';
import { createTestEvent, createTime } from './test-event.ts';

const anyDetail = fc.oneof(
  fc.string({ unit: anyCharacter, maxLength: TEXT_LENGTH_MAX }).map((text) => text.toWellFormed()),
  fc.integer(),
  fc.boolean(),
  fc.constant(null),
);
const anyEvent: fc.Arbitrary<RecordedEvent> = fc.record({
  kind: fc.constantFrom(...EVENT_KINDS),
  name: fc.stringMatching(/^[a-z][a-z0-9-]{0,20}$/),
  at: fc.record({ wallMs: fc.nat(2 ** 31), counter: fc.nat(65_535) }),
  instance: fc.string({ minLength: 1, maxLength: INSTANCE_LENGTH_MAX }),
  incarnation: fc.nat(Number.MAX_SAFE_INTEGER),
  sequence: fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER }),
  term: fc.option(fc.nat(2 ** 40)),
  details: fc.dictionary(fc.string({ maxLength: 20 }), anyDetail, {
    maxKeys: DETAILS_MAX,
    noNullPrototype: true,
  }),
});

/** Encodes an event, then replaces the given fields or removes those set to null. */
function fieldsWith(changes: Record<string, string | null>): string[] {
  const fields = encodeEvent(createTestEvent({ term: 4 }));
  return Object.entries(changes).reduce((all, [name, value]) => {
    const index = all.indexOf(name);
    if (value === null) return all.toSpliced(index, 2);
    return all.toSpliced(index + 1, 1, value);
  }, fields);
}

describe('an encoded event', () => {
  it('is flat and readable', () => {
    expect(encodeEvent(createTestEvent({ term: 4, at: createTime(0, 255) }))).toEqual(
      [
        ['v', '1', 'kind', 'audit', 'name', 'rules-loaded', 'at', '01a1ee565e00.00ff'],
        ['from', 'weir-0', 'run', '7', 'seq', '1', 'term', '4', 'details', '{"version":3}'],
      ].flat(),
    );
  });

  it('decodes to the same event', async () => {
    await fc.assert(
      fc.property(anyEvent, (event) => {
        expect(decodeEvent(encodeEvent(event))).toEqual({ event });
      }),
      { examples: [[createTestEvent({ details: JSON.parse('{"__proto__":0}') })]] },
    );
  });

  it('may have unknown fields from a later version', () => {
    const { fields, event } = { fields: encodeEvent(createTestEvent()), event: createTestEvent() };
    expect(decodeEvent([...fields, 'more', 'x', 'odd'])).toEqual({ event });
  });

  it.each([
    ['no fields at all', [], 'missing field v: the entry was not written by Weir'],
    ['fields of another program', ['temperature', '20'], /missing field v/],
    ['another version', fieldsWith({ v: '2' }), 'unsupported version "2"'],
    ['no kind', fieldsWith({ kind: null }), 'missing field kind'],
    ['an unknown kind', fieldsWith({ kind: 'gossip' }), 'invalid field kind: "gossip"'],
    ['an invalid time', fieldsWith({ at: 'now' }), 'invalid field at: "now"'],
    ['an empty instance', fieldsWith({ from: '' }), 'invalid field from: ""'],
    ['a long instance', fieldsWith({ from: 'a'.repeat(256) }), /invalid field from: "a{39}…"/],
    ['a negative run', fieldsWith({ run: '-1' }), 'invalid field run: "-1"'],
    [
      'a run above the largest safe integer',
      fieldsWith({ run: '9007199254740993' }),
      /invalid field run/,
    ],
    ['sequence 0', fieldsWith({ seq: '0' }), 'invalid field seq: "0"'],
    ['a sequence in exponent notation', fieldsWith({ seq: '1e3' }), /invalid field seq/],
    ['a name with a newline', fieldsWith({ name: 'a\nb' }), 'invalid field name: "a\\nb"'],
    ['an empty term', fieldsWith({ term: '' }), 'invalid field term: ""'],
    ['no details', fieldsWith({ details: null }), 'missing field details'],
    ['details that are not JSON', fieldsWith({ details: '{' }), /invalid field details/],
    ['details that are a list', fieldsWith({ details: '[1]' }), /invalid field details/],
    ['details that are null', fieldsWith({ details: 'null' }), /invalid field details/],
    ['nested details', fieldsWith({ details: '{"a":{"b":1}}' }), /invalid field details/],
    [
      'oversized details',
      fieldsWith({ details: `{"a":"${'x'.repeat(100_000)}"}` }),
      /invalid field details/,
    ],
    [
      'too many details',
      fieldsWith({ details: manyDetails(DETAILS_MAX + 1) }),
      /invalid field details/,
    ],
  ])('is rejected with a reason if it has %s', (_name, fields, problem) => {
    expect(decodeEvent(fields)).toEqual({
      problem: typeof problem === 'string' ? problem : expect.stringMatching(problem),
    });
  });

  it('is rejected without throwing for arbitrary fields', async () => {
    await fc.assert(
      fc.property(fc.array(fc.string({ unit: anyCharacter })), (fields) => {
        expect(decodeEvent(['v', '1', ...fields])).toHaveProperty('problem');
      }),
    );
  });
});

describe('truncation', () => {
  it.each([
    ['keeps text up to the maximum length', 'a'.repeat(512), 'a'.repeat(512)],
    ['truncates longer text', 'a'.repeat(513), `${'a'.repeat(511)}…`],
    ['does not split a surrogate pair', `${'a'.repeat(510)}😀😀`, `${'a'.repeat(510)}…`],
    ['replaces a lone surrogate', 'a\ud800', 'a\ufffd'],
  ])('%s', (_name, text, expected) => {
    expect(truncateWellFormed(text)).toBe(expected);
  });

  it('limits the size of an event with the maximum number of details', () => {
    const text = '\u0001'.repeat(10_000);
    const details = Object.fromEntries(Array.from({ length: 100 }, (_, i) => [`d${i}`, text]));
    const fields = encodeEvent(createTestEvent({ details }));
    expect(fields.join('').length).toBeLessThan(96 * 1024);
    expect(decodeEvent(fields)).toHaveProperty('event');
  });
});

it('events are ordered by time, then by source and sequence', () => {
  const inOrder = [
    createTestEvent({ at: createTime(0), sequence: 9 }),
    createTestEvent({ at: createTime(0, 1), sequence: 8 }),
    createTestEvent({ at: createTime(1), instance: 'a', sequence: 7 }),
    createTestEvent({ at: createTime(1), instance: 'b', incarnation: 1, sequence: 6 }),
    createTestEvent({
      at: createTime(1),
      instance: 'b',
      incarnation: 2,
      kind: 'abuse',
      sequence: 5,
    }),
    createTestEvent({ at: createTime(1), instance: 'b', incarnation: 2, sequence: 3 }),
    createTestEvent({ at: createTime(1), instance: 'b', incarnation: 2, sequence: 4 }),
  ];
  expect([...inOrder].toReversed().toSorted(compareEvents)).toEqual(inOrder);
  expect(compareEvents(createTestEvent(), createTestEvent())).toBe(0);
});

function manyDetails(count: number): string {
  return JSON.stringify(Object.fromEntries(Array.from({ length: count }, (_, i) => [`d${i}`, i])));
}
