/** The connections of a server share one budget for answered calls that can still be canceled. */
import { expect, test } from 'vitest';
import { AnsweredCalls } from '../../../src/protocol/http2/answered-calls.ts';
import { CloseReason } from '../../../src/protocol/http2/recent-streams.ts';
import { Http2Stream, type StreamSender } from '../../../src/protocol/http2/stream.ts';
import { StreamTable } from '../../../src/protocol/http2/stream-table.ts';

const SENDER = { nowMs: 0, now: () => 0, initialWindow: 0 } as StreamSender;

function connect(answered: AnsweredCalls) {
  const table = new StreamTable(1000, answered);
  let nextId = 1;
  let notified = 0;
  return {
    answer(calls: number, requestBytes: number): void {
      for (let call = 0; call < calls; call++, nextId += 2) {
        const stream = new Http2Stream(nextId, SENDER, 0);
        stream.requestBytes = requestBytes;
        stream.onUnread = () => notified++;
        table.add(stream);
        table.complete(stream, CloseReason.COMPLETE);
      }
    },
    /** Returns the number of listeners that were called. */
    cancelAll(): number {
      for (let id = 1; id < nextId; id += 2)
        table.recent.markUnread(id, { nowMs: 0, previousReadMs: 0 });
      return notified;
    },
    close: (): void => table.recent.dropAll(),
  };
}

function connectThree() {
  const answered = new AnsweredCalls();
  return [connect(answered), connect(answered), connect(answered)] as const;
}

test('drops the oldest calls of any connection first', () => {
  const connections = connectThree();
  for (const connection of connections) connection.answer(1000, 2048);
  expect(connections.map((connection) => connection.cancelAll())).toEqual([0, 820, 1000]);
});

test('long requests displace only each other', () => {
  const [ordinary, flooded] = connectThree();
  ordinary.answer(1000, 50);
  flooded.answer(1000, 60_000);
  expect([ordinary.cancelAll(), flooded.cancelAll()]).toEqual([1000, 69]);
});

test('keeps the newest call even if it exceeds the budget', () => {
  const [connection] = connectThree();
  connection.answer(2, 5_000_000);
  expect(connection.cancelAll()).toBe(1);
});

test.each(['cancelAll', 'close'] as const)('a reused slot and %s free the budget', (end) => {
  const [quiet, busy, later] = connectThree();
  quiet.answer(1, 2048);
  busy.answer(3000, 2048);
  busy[end]();
  later.answer(1000, 2048);
  expect(quiet.cancelAll()).toBe(1);
});
