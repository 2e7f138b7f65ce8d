import { expect, it } from 'vitest';
import { OpenStreams } from '../../../src/protocol/http2/open-streams.ts';
import { testRounds } from '../../support/runner/rounds.ts';
import { fc } from '../../support/seeded.ts';

interface Stream {
  readonly id: number;
}

function expectSame(streams: OpenStreams<Stream>, map: ReadonlyMap<number, Stream>): void {
  const byId = (a: Stream, b: Stream): number => a.id - b.id;
  expect(streams.size).toBe(map.size);
  expect([...streams.values()].toSorted(byId)).toEqual([...map.values()].toSorted(byId));
}

testRounds('behaves like a Map', { short: 10, long: 100 }, async (numRuns) => {
  // Each step opens a stream with a higher ID, or closes one of the open streams.
  const step = fc.oneof(
    fc.record({ opens: fc.integer({ min: 1, max: 300 }) }),
    fc.record({ ends: fc.nat() }),
  );
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 400 }), (steps) => {
      const streams = new OpenStreams<Stream>();
      const map = new Map<number, Stream>();
      let lastId = -1;
      for (const action of steps) {
        if ('opens' in action) {
          lastId += 2 * action.opens;
          const stream = { id: lastId };
          streams.add(stream);
          map.set(lastId, stream);
        } else {
          const open = [...map.values()];
          const stream = open[action.ends % open.length];
          if (stream === undefined) continue;
          streams.delete(stream);
          map.delete(stream.id);
        }
        expect(streams.get(lastId)).toBe(map.get(lastId));
      }
      for (let id = 1; id <= lastId; id += 2) expect(streams.get(id)).toBe(map.get(id));
      expectSame(streams, map);
    }),
    { numRuns },
  );
});

it('keeps a long-lived stream while thousands of others open and close', () => {
  const streams = new OpenStreams<Stream>();
  const watch = { id: 1 };
  streams.add(watch);
  for (let id = 3; id < 20_000; id += 2) {
    const call = { id };
    streams.add(call);
    expect(streams.get(1)).toBe(watch);
    streams.delete(call);
  }
  expectSame(streams, new Map([[1, watch]]));
  streams.delete(watch);
  expect([streams.size, streams.get(1)]).toEqual([0, undefined]);
});

it('holds more streams than it has slots', () => {
  const streams = new OpenStreams<Stream>();
  const map = new Map(Array.from({ length: 3000 }, (_, i) => [2 * i + 1, { id: 2 * i + 1 }]));
  for (const stream of map.values()) streams.add(stream);
  expectSame(streams, map);
  for (const [id, stream] of map) expect(streams.get(id)).toBe(stream);
});

it('ignores the deletion of an unknown stream', () => {
  const streams = new OpenStreams<Stream>();
  streams.delete({ id: 1 });
  streams.add({ id: 1 });
  streams.delete({ id: 1 + 2 * 64 });
  expect(streams.size).toBe(1);
});
