import { isDeepStrictEqual } from 'node:util';
import { expect, test } from 'vitest';
import { fc } from '../../support/seeded.ts';
import { diffFiles, hashFile, observe } from './judge-edit.ts';
import { copy, EditGenerator, parseTree } from './random-edits.ts';

const EDITS = Number(process.env['EDIT_RUNS'] ?? 300);

test('the diff and the status miss no edit that the limiter shows', {
  tags: 'slow',
  timeout: EDITS * 200,
}, async () => {
  const numbers = fc.noBias(fc.infiniteStream(fc.nat()));
  const property = fc.asyncProperty(numbers, fc.context(), async (stream, context) => {
    const generator = new EditGenerator(stream);
    const before = generator.createFile();
    const after = copy(before);
    generator.edit(after);
    const [old, next] = [parseTree(before), parseTree(after)];
    fc.pre(old.config !== null && next.config !== null);
    context.log(JSON.stringify({ before, after }));
    expect(diffFiles(old, parseTree(before))).toEqual([]);
    const isFound = {
      byDiff: diffFiles(old, next).length > 0,
      byStatus: (await hashFile(old)) !== (await hashFile(next)),
    };
    if (isFound.byDiff && isFound.byStatus) return;
    const requests = generator.createRequests();
    const isSame = isDeepStrictEqual(observe(old, requests), observe(next, requests));
    expect(isSame, JSON.stringify(isFound)).toBe(true);
  });
  await fc.assert(property, { numRuns: EDITS });
});
