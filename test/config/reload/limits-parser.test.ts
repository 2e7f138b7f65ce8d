import { join } from 'node:path';
import { expect, test } from 'vitest';
import { decodeSlice } from '../../../src/config/reload/descriptor-slice.ts';
import { LimitsParser } from '../../../src/config/reload/limits-parser.ts';
import {
  type ParseReply,
  SLICE_DESCRIPTORS_MAX,
} from '../../../src/config/reload/parse-protocol.ts';
import { createLimitsDirectory } from '../support.ts';

const MAX = SLICE_DESCRIPTORS_MAX;
/** The number of descriptors in each file. */
const SIZES = { empty: 0, one: 1, two: 2, full: MAX, large: MAX + 1 };
type Name = keyof typeof SIZES;

const listKeys = (name: Name): string[] =>
  Array.from({ length: SIZES[name] }, (_, n) => `${name}${n}`);

function buildFile(name: Name): string {
  const descriptors = listKeys(name).map((key) => `{key: ${key}}`);
  const setting = name === 'two' ? 'charge: all_or_nothing' : '';
  return `domain: x\ndescriptors: [${descriptors.join()}]\n${setting}`;
}

test("streams the files' descriptors in order and in bounded slices, with the domain's settings", async () => {
  const names = Object.keys(SIZES) as Name[];
  const path = createLimitsDirectory(
    Object.fromEntries(names.map((name) => [name, buildFile(name)])),
  );
  const parser = new LimitsParser();
  const source = { kind: 'directory', directory: { path, ignoreDotFiles: false } } as const;
  await parser.handle({ kind: 'check', job: { source, merge: true, known: new Map() } });
  const cases: [files: Name[], sliceSizes: number[]][] = [
    [['empty'], [0]],
    [['full'], [MAX]],
    [['large'], [MAX, 1]],
    [
      ['one', 'two'],
      [1, 2],
    ],
    [
      ['large', 'full', 'two'],
      [MAX, 1, MAX, 2],
    ],
    [
      ['empty', 'empty', 'one', 'empty', 'large'],
      [1, MAX, 1],
    ],
  ];
  for (const [files, sliceSizes] of cases) {
    const open = { kind: 'open', files: files.map((name) => join(path, name)) } as const;
    const keys: string[] = [];
    for (const [index, size] of sliceSizes.entries()) {
      const reply = await parser.handle(index === 0 ? open : { kind: 'next' });
      const { slice, isLast } = reply as Extract<ParseReply, { kind: 'slice' }>;
      keys.push(...Array.from(decodeSlice(slice), ({ key }) => key));
      expect(
        [slice.settingsIndexes.length, isLast, slice.domain.isAllOrNothing],
        files.join(),
      ).toEqual([size, index === sliceSizes.length - 1, files.includes('two')]);
    }
    expect(keys).toEqual(files.flatMap(listKeys));
  }
});
