import { expect, test } from 'vitest';
import { Random } from '../quota/ledger/support/random.ts';
import { deriveSeed } from '../support/seeded.ts';
import { EventQueue, Timer } from './event-queue.ts';

function drain(queue: EventQueue, end = Infinity): void {
  for (let action = queue.next(end); action !== null; action = queue.next(end)) void action();
}

test('runs events in time order, then in scheduling order', () => {
  const queue = new EventQueue();
  const random = new Random(deriveSeed(1));
  const happened: { at: number; order: number }[] = [];
  for (let order = 0; order < 500; order += 1) {
    const at = random.between(0, 40);
    queue.at(at, () => void happened.push({ at, order }));
  }
  drain(queue);
  const sorted = [...happened].sort((a, b) => a.at - b.at || a.order - b.order);
  expect(happened).toHaveLength(500);
  expect(happened).toEqual(sorted);
});

test('stops the clock at the last event before the end', () => {
  const queue = new EventQueue();
  queue.at(5, () => undefined);
  queue.at(10, () => undefined);
  drain(queue, 10);
  expect(queue.now).toBe(5);
  expect(queue.count).toBe(1);
});

test('runs an event scheduled in the past immediately', () => {
  const queue = new EventQueue();
  let at = -1;
  queue.at(7, () => queue.at(3, () => void (at = queue.now)));
  drain(queue);
  expect(at).toBe(7);
});

test.each([
  ['postponed', [10, 30], [30]],
  ['moved earlier', [30, 10], [10]],
  ['moved repeatedly', [20, 40, 5, 25], [25]],
  ['canceled', [10, Infinity], []],
])('fires a timer only at its final deadline when %s', (_name, times, expected) => {
  const queue = new EventQueue();
  const firedAt: number[] = [];
  const timer = new Timer(queue, () => void firedAt.push(queue.now));
  for (const at of times) timer.set(at);
  drain(queue);
  expect(firedAt).toEqual(expected);
});

test('lets a timer reschedule itself', () => {
  const queue = new EventQueue();
  const firedAt: number[] = [];
  const timer = new Timer(queue, () => {
    firedAt.push(queue.now);
    if (queue.now < 30) timer.set(queue.now + 10);
  });
  timer.set(10);
  drain(queue);
  expect(firedAt).toEqual([10, 20, 30]);
});
