import { describe, expect, test } from 'vitest';
import { computeEntryBytes } from '../../../src/quota/raft/log-entry.ts';
import { RaftLog } from '../../../src/quota/raft/raft-log.ts';
import { entry } from './support/fixture.ts';

const size = computeEntryBytes(entry(1, 1));

/** The base is 2/1, followed by 3/1 4/2 5/2 6/4 (index/term). */
function createSampleLog(): RaftLog {
  const log = new RaftLog({ index: 2, term: 1 });
  log.append([entry(3, 1), entry(4, 2), entry(5, 2), entry(6, 4)]);
  return log;
}

const sliceIndexes = (log: RaftLog, from: number, to: number, bytesMax?: number): number[] =>
  log.slice(from, to, bytesMax).map(({ index }) => index);

describe('RaftLog', () => {
  test.each([
    [1, null],
    [2, 1],
    [3, 1],
    [6, 4],
    [7, null],
  ])('returns the term at index %i: %s', (index, term) => {
    expect(createSampleLog().positionAt(index)?.term ?? null).toBe(term);
  });

  test.each([
    [3, 6, undefined, [3, 4, 5, 6]],
    [4, 5, undefined, [4, 5]],
    [1, 3, undefined, [3]],
    [7, 9, undefined, []],
    [5, 4, undefined, []],
    [3, 6, 2 * size, [3, 4]],
    [3, 6, 2 * size + 1, [3, 4]],
    [3, 6, 1, [3]],
  ])('slices from %i to %i within %s bytes: %o', (from, to, bytesMax, expected) => {
    expect(sliceIndexes(createSampleLog(), from, to, bytesMax)).toEqual(expected);
  });

  test('reports its base as the last position when empty', () => {
    expect(new RaftLog({ index: 2, term: 1 }).last).toEqual({ index: 2, term: 1 });
  });

  test.each([5, 8])('rejects entry %i after entry 6', (index) => {
    expect(() => createSampleLog().append([entry(index, 4)])).toThrow(
      `entry ${index} does not follow 6`,
    );
  });

  test.each([
    [5, 4, 2],
    [7, 6, 4],
    [1, 2, 0],
  ])('after truncating from %i, ends at %i', (from, last, count) => {
    const log = createSampleLog();
    log.truncateFrom(from);
    expect(log.last.index).toBe(last);
    expect(log.bytes).toBe(count * size);
  });

  test.each([
    [4, 4, 2],
    [6, 6, 0],
    [2, 2, 4],
    [9, 2, 4],
  ])('after compacting through %i, has its base at %i', (through, base, count) => {
    const log = createSampleLog();
    log.compactThrough(through);
    expect(log.base.index).toBe(base);
    expect(log).toMatchObject({ length: count, bytes: count * size, last: { index: 6, term: 4 } });
  });

  test('has only a base after a reset', () => {
    const log = createSampleLog();
    log.resetTo({ index: 9, term: 5 });
    expect(log).toMatchObject({ length: 0, bytes: 0, base: { index: 9, term: 5 } });
  });

  test.each([
    [6, { index: 6, term: 4 }],
    [5, { index: 4, term: 2 }],
    [3, { index: 3, term: 1 }],
    [8, { index: 7, term: null }],
  ])('for a conflict at %i, builds the hint %o', (prevIndex, hint) => {
    expect(createSampleLog().buildConflictHint(prevIndex)).toEqual(hint);
  });

  test.each([
    [{ index: 5, term: null }, 5],
    [{ index: 5, term: 2 }, 6],
    [{ index: 5, term: 3 }, 5],
  ])('for the hint %o, continues at %i', (hint, next) => {
    expect(createSampleLog().findNextIndex(hint)).toBe(next);
  });
});
