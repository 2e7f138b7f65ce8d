import { expect, test } from 'vitest';
import { HeartbeatRounds } from '../../../src/quota/raft/heartbeat-rounds.ts';
import { fc } from '../../support/seeded.ts';

const PEERS = ['a', 'b', 'c', 'd'];

/** The leader starts some rounds, and then a peer acknowledges an old, current or future one. */
const step = fc.record({
  starts: fc.constantFrom(0, 1, 10),
  peer: fc.constantFrom(...PEERS),
  age: fc.constantFrom(-1, 0, 1, 10, 11),
});

test.each([1, 2, 3])(
  'confirms the start of the latest round that %i voters reached',
  async (quorum) => {
    const property = fc.property(fc.array(step, { minLength: 5 }), (steps) => {
      const rounds = new HeartbeatRounds(quorum);
      const startTimes: number[] = [];
      const acks: { peer: string; round: number }[] = [];
      const listPeersSince = (first: number): string[] =>
        PEERS.filter((id) => acks.some(({ peer, round }) => peer === id && round >= first));
      for (const { starts, peer, age } of steps) {
        for (let started = 0; started < starts; started += 1) {
          const now = 100 * startTimes.length;
          startTimes.push(now);
          rounds.start(now);
        }
        const round = Math.max(0, startTimes.length - age);
        rounds.recordAck(peer, round);
        if (round > 0 && age >= 0) acks.push({ peer, round });
        expect([
          rounds.confirmedAt,
          PEERS.filter((id) => rounds.hasAcked(id)),
          PEERS.filter((id) => rounds.hasAckedRecently(id)),
        ]).toEqual([
          startTimes.findLast((_, index) => 1 + listPeersSince(index + 1).length >= quorum) ?? null,
          listPeersSince(1),
          listPeersSince(startTimes.length - 10),
        ]);
      }
    });
    await fc.assert(property, { numRuns: 30 });
  },
);
