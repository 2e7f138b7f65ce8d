/** Every reply in every state, for a follower that has entry 2 and whose next entry is 6. */
import { expect, test } from 'vitest';
import { FollowerProgress, type ProgressState } from '../../../src/quota/raft/follower-progress.ts';
import { createSnapshot } from '../../../src/quota/raft/snapshot.ts';

const INDEXES = [1, 2, 3, 4, 5, 6];

function createProgress(kind: ProgressState['kind']): FollowerProgress {
  const progress = new FollowerProgress('2', 1);
  progress.recordMatch(2);
  for (const last of [3, 4, 5]) progress.recordSent(last);
  if (kind === 'probe') progress.probeFrom(6, true);
  const snapshot = createSnapshot({ index: 5, term: 1 }, new Uint8Array());
  if (kind === 'snapshot') progress.state = { kind, snapshot, offset: 0 };
  return progress;
}

test.each([
  ['probe', [5], 6],
  ['replicate', [3, 4, 5], 3],
  ['snapshot', [], 6],
] as const)('%s heeds rejections at %j, and probes %i after a restart', (kind, current, next) => {
  const progress = createProgress(kind);
  expect(INDEXES.filter((index) => progress.isCurrentRejection(index))).toEqual(current);
  progress.recordRestart();
  expect([progress.next, progress.canSendEntries(1)]).toEqual([next, true]);
});

test.each([
  ['probe', [3, 3, 3, 3, 3, 3]],
  ['replicate', [0, 0, 1, 2, 3, 3]],
  ['snapshot', [0, 0, 0, 0, 3, 3]],
] as const)('%s has room for %j of 3 appends after a match at 1 to 6', (kind, expected) => {
  const room = INDEXES.map((match) => {
    const progress = createProgress(kind);
    progress.recordMatch(match);
    return [1, 2, 3].filter((inFlightMax) => progress.canSendEntries(inFlightMax)).length;
  });
  expect(room).toEqual(expected);
});
