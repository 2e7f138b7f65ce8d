/**
 * A process for kill tests. It persists forever in the given directory, and prints the last index and the term after
 * each persist.
 */
import { writeSync } from 'node:fs';
import { RaftStorage } from '../../../../../src/quota/peers/storage/raft-storage.ts';
import { createPersist, createTestSnapshot, entries } from './persists.ts';

const [directory = ''] = process.argv.slice(2);
const limits = { segmentBytesMax: 20_000 };
const { storage, restored } = await RaftStorage.open(directory, {
  clusterId: 'c',
  nodeId: 'a',
  voters: ['a'],
  limits,
});

let last = restored.entries.at(-1)?.index ?? restored.snapshot?.meta.index ?? 0;
let { term } = restored;
for (let round = 1; ; round++) {
  term++;
  const snapshot = round % 10 === 0 ? createTestSnapshot(last, term - 1) : null;
  const added = entries(last + 1, last + 1 + (round % 4)).map((entry) => ({ ...entry, term }));
  await storage.persist(createPersist({ term, vote: 'a', snapshot, entries: added }));
  last = added.at(-1)?.index ?? last;
  writeSync(1, `${last} ${term}\n`);
  if (snapshot !== null) await storage.compact(snapshot.meta.index);
}
