import { isDeepStrictEqual } from 'node:util';
import { expect } from 'vitest';
import { testRounds } from '../../support/runner/rounds.ts';
import { fc } from '../../support/seeded.ts';
import { diffFiles, findUnlisted, hashFile, observe } from './judge-edit.ts';
import { copy, EditGenerator, parseTree } from './random-edits.ts';

const EDITS = Number(process.env['EDIT_RUNS'] ?? 300);

const ROUNDS = { short: 40, long: EDITS, timeout: EDITS * 200 };

testRounds(
  'the diff and the status miss no edit that the limiter shows',
  ROUNDS,
  async (numRuns) => {
    const numbers = fc.noBias(fc.iterator(fc.nat(), { minLength: Infinity }));
    const property = fc.property(numbers, fc.context(), async (stream, context) => {
      const generator = new EditGenerator(stream);
      const before = generator.createFile();
      const after = copy(before);
      generator.edit(after);
      const [old, next] = [parseTree(before), parseTree(after)];
      fc.pre(old.config !== null && next.config !== null);
      context.log(JSON.stringify({ before, after }));
      expect(diffFiles(old, parseTree(before))).toEqual([]);
      const requests = generator.createRequests();
      expect(findUnlisted(old, next, requests), diffFiles(old, next).join('\n')).toEqual([]);
      const isFound = {
        byDiff: diffFiles(old, next).length > 0,
        byStatus: (await hashFile(old)) !== (await hashFile(next)),
      };
      if (isFound.byDiff && isFound.byStatus) return;
      const isSame = isDeepStrictEqual(observe(old, requests), observe(next, requests));
      expect(isSame, JSON.stringify(isFound)).toBe(true);
    });
    await fc.assert(property, { numRuns });
  },
);
