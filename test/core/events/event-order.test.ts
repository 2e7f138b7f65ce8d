import { describe, expect, it } from 'vitest';
import { compareEvents } from '../../../src/core/events/event.ts';
import {
  BUFFERED_EVENTS_MAX,
  EventOrder,
  type OrderedEvent,
} from '../../../src/core/events/event-order.ts';
import { DuplicateCheck, SequenceCheck } from '../../../src/core/events/sequence-check.ts';
import { fc } from '../../support/seeded.ts';
import { createTestEvent, createTime, NOW } from './test-event.ts';

const WINDOW_MS = 1000;

/** When an event happened and when it reached the stream, both relative to NOW. */
type Arrival = readonly [happenedMs: number, arrivedMs: number];

/** `5@900` is an event that happened at 5 ms and arrived at 900 ms. */
function createOrder(arrivals: string): EventOrder<number> {
  const order = new EventOrder<number>(WINDOW_MS);
  for (const [index, text] of arrivals.split(' ').entries()) {
    const [happened, arrived] = text.split('@').map(Number) as [number, number];
    const event = createTestEvent({ at: createTime(happened), sequence: index + 1 });
    order.add(event, NOW + arrived, happened);
  }
  return order;
}

const format = (released: readonly OrderedEvent<number>[]): string[] =>
  released.map(({ context, isLate }) => `${context}${isLate ? ' late' : ''}`);

describe('EventOrder', () => {
  it.each<[string, string, string[], string[]]>([
    ['releases nothing before it is due', '0@0 5@900', [], ['0', '5']],
    ['releases due events and holds the rest', '0@0 5@1000', ['0'], ['5']],
    ['releases earlier events together with a due one', '9@0 5@1000', ['5', '9'], []],
    ['sorts several events', '9@0 7@1 8@2 20@1002', ['7', '8', '9'], ['20']],
    ['sorts an event from a fast clock last', '3600000@0 5@500', [], ['5', '3600000']],
    ['is not delayed by an event from a slow clock', '0@0 -9999@1500', ['-9999', '0'], []],
  ])('%s', (_name, arrivals, due, rest) => {
    const order = createOrder(arrivals);
    expect(format(order.take())).toEqual(due);
    expect(order.bufferedCount).toBe(rest.length);
    expect(format(order.takeAll())).toEqual(rest);
  });

  it('marks an event that arrives after the window as late', () => {
    const order = createOrder('50@0 60@1100');
    order.take();
    order.add(createTestEvent({ at: createTime(40) }), NOW + 1200, 40);
    expect(format(order.takeAll())).toEqual(['40 late', '60']);
  });

  it('does not mark events as late because of a clock that is far ahead', () => {
    const order = createOrder('3600000@0');
    expect(format(order.takeAll())).toEqual(['3600000']);
    order.add(createTestEvent({ at: createTime(40) }), NOW + 1200, 40);
    expect(format(order.takeAll())).toEqual(['40']);
  });

  it('releases the earliest events when the buffer is full', { tags: 'slow' }, () => {
    const order = new EventOrder<number>(WINDOW_MS);
    for (let i = BUFFERED_EVENTS_MAX + 10; i > 0; i--)
      order.add(createTestEvent({ at: createTime(i) }), NOW, i);
    expect(format(order.take())).toEqual(['1', '2', '3', '4', '5', '6', '7', '8', '9', '10']);
    expect(order.bufferedCount).toBe(BUFFERED_EVENTS_MAX);
  });

  it('releases each event once and in order if it arrives within the window', async () => {
    const arrival = fc.tuple(fc.integer({ min: 0, max: 5000 }), fc.nat(WINDOW_MS - 1));
    await fc.assert(
      fc.property(fc.array(arrival, { maxLength: 60 }), (events) => {
        const arrivals = events
          .map(([happened, delay]): Arrival => [happened, happened + delay])
          .toSorted((a, b) => a[1] - b[1]);
        const order = new EventOrder<number>(WINDOW_MS);
        const released: OrderedEvent<number>[] = [];
        for (const [index, [happened, arrived]] of arrivals.entries()) {
          order.add(
            createTestEvent({ at: createTime(happened), sequence: index + 1 }),
            NOW + arrived,
            index,
          );
          released.push(...order.take());
        }
        released.push(...order.takeAll());
        expect(released.map(({ context }) => context).toSorted((a, b) => a - b)).toEqual([
          ...arrivals.keys(),
        ]);
        const inOrder = released.map(({ event }) => event);
        expect(inOrder).toEqual(inOrder.toSorted(compareEvents));
        expect(released.some(({ isLate }) => isLate)).toBe(false);
      }),
    );
  });
});

describe('sequence numbers', () => {
  it.each<[string, number[], string[]]>([
    ['consecutive', [1, 2, 3], ['next', 'next', 'next']],
    ['from the middle of a stream', [41, 42], ['next', 'next']],
    ['one missing', [1, 3], ['next', 'gap 2-2']],
    ['several missing', [1, 6, 7], ['next', 'gap 2-5', 'next']],
    ['a retried batch', [1, 2, 1, 2, 3], ['next', 'next', 'repeated', 'repeated', 'next']],
    ['a late retry', [1, 2, 3, 1], ['next', 'next', 'next', 'repeated']],
  ])('%s', (_name, sequences, expected) => {
    const check = new SequenceCheck();
    const results = sequences.map((sequence) => check.observe(createTestEvent({ sequence })));
    const texts = results.map((result) =>
      result.kind === 'gap' ? `gap ${result.from}-${result.to}` : result.kind,
    );
    expect(texts).toEqual(expected);
  });

  it.each([
    ['another kind', { kind: 'abuse' }],
    ['another incarnation', { incarnation: 8 }],
    ['another instance', { instance: 'weir-1' }],
  ] as const)('are tracked separately for %s', (_name, other) => {
    const check = new SequenceCheck();
    check.observe(createTestEvent({ sequence: 5 }));
    expect(check.observe(createTestEvent({ sequence: 9, ...other }))).toEqual({ kind: 'next' });
    expect(check.observe(createTestEvent({ sequence: 6 }))).toEqual({ kind: 'next' });
  });

  it('are forgotten for the least recently seen source', () => {
    const check = new SequenceCheck();
    check.observe(createTestEvent({ sequence: 5 }));
    for (let i = 0; i < 16_384; i++) check.observe(createTestEvent({ incarnation: 100 + i }));
    expect(check.observe(createTestEvent({ sequence: 5 }))).toEqual({ kind: 'next' });
  });

  it('reveal duplicates but not gaps in a shared stream', () => {
    const check = new DuplicateCheck();
    const results = [3, 9, 3, 1, 9].map(
      (sequence) => check.observe(createTestEvent({ sequence })).kind,
    );
    expect(results).toEqual(['next', 'next', 'repeated', 'next', 'repeated']);
    for (let i = 0; i < 65_536; i++) check.observe(createTestEvent({ sequence: 100 + i }));
    expect(check.observe(createTestEvent({ sequence: 3 }))).toEqual({ kind: 'next' });
  });
});
