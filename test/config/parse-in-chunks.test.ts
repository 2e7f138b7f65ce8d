/** Chunked parsing must either give the same result as parsing at once, or decline. */
import { describe, expect, test } from 'vitest';
import { parseInChunks } from '../../src/config/parse-in-chunks.ts';
import { parseLimits, parseUnchunked } from '../../src/config/parse-limits.ts';
import type { ParsedLimits } from '../../src/config/parsed-limits.ts';
import { formatProblem, sortByPosition } from '../../src/config/problem.ts';
import { UNCHUNKED_LENGTH_MAX } from '../../src/config/size-limits.ts';
import { testRounds } from '../support/runner/rounds.ts';
import { fc } from '../support/seeded.ts';

/** Enough top-level descriptors for several chunks and a remainder. */
const ITEMS = 54;
const CHUNK_ITEMS = 15;
/** The length at which parseLimits switches to chunks. */
const CHUNKED_LENGTH_MIN = 64 * 1024;

function parseInSmallChunks(file: string, text: string): ParsedLimits | null {
  return parseInChunks(file, text, [], CHUNK_ITEMS);
}

const SHAPES: readonly ((i: number) => string)[] = [
  (i) => `  - key: k\n    value: "v${i}"\n    rate_limit: {unit: hour, requests_per_unit: ${i}}\n`,
  (i) =>
    `  - key: k${i}\n    descriptors:\n      - key: z # note\n\n        rate_limit:\n          unit: day\n          requests_per_unit: 0x1\n`,
  (i) => `  # note\n\n  - {key: k, value: 'w''${i}', metadata: {a: [1, {b: c}]}}\n\n`,
  (i) => `  -\n    key: l\n    value: |\n      text ${i}\n      - key: no item\n`,
];

function body(pick: (i: number) => number): string {
  const items = Array.from({ length: ITEMS }, (_, i) => SHAPES[pick(i) % SHAPES.length]?.(i));
  return items.join('');
}
const BODY = body((i) => i);
const MODES = Array.from(
  { length: ITEMS },
  (_, i) =>
    `  - key: m${i}\n    on_store_failure: closed\n    descriptors:\n      - key: k\n        critical: false\n`,
).join('');

describe('a valid file parsed in chunks', () => {
  test.each([
    ['block style', `domain: d\ndescriptors:\n${BODY}`],
    ['the domain at its end', `descriptors:\n${BODY}domain: d\n`],
    ['a list that is not indented', `domain: d\ndescriptors:\n${BODY.replaceAll(/^ {2}/gm, '')}`],
    [
      'comments and a document marker before it',
      `# note\n---\ndomain: d\ndescriptors:\n${BODY}# end\n`,
    ],
    ['an empty document after it', `domain: d\ndescriptors:\n${BODY}---\n# end\n...\n`],
    ['CRLF line ends', `domain: d\ndescriptors:\n${BODY}`.replaceAll('\n', '\r\n')],
    [
      'a top-level failure mode before the descriptors',
      `domain: d\non_store_failure: open\ncritical: true\ndescriptors:\n${MODES}${BODY}`,
    ],
    [
      'a top-level failure mode after the descriptors',
      `domain: d\ndescriptors:\n${BODY}${MODES}on_store_failure: open\ncritical: true\n`,
    ],
    ['fewer descriptors than a chunk', `domain: d\ndescriptors:\n${SHAPES[0]?.(1)}`],
    ['no descriptors', 'domain: d\n'],
    ['a list in flow style', 'domain: d\ndescriptors: [{key: k}, {key: j}]\n'],
  ])('gives the same result as parsing at once: %s', (_name, text) => {
    const chunked = parseInSmallChunks('f', text);
    expect(chunked).not.toBeNull();
    expect(chunked).toStrictEqual(parseUnchunked('f', text));
  });

  testRounds(
    'gives the same result for any mix of styles',
    { short: 2, long: 15 },
    async (numRuns) => {
      const picks = fc.array(fc.nat({ max: SHAPES.length - 1 }), { minLength: 1, maxLength: 20 });
      await fc.assert(
        fc.property(picks, (pattern) => {
          const text = `domain: d\ndescriptors:\n${body((i) => pattern[i % pattern.length] as number)}`;
          expect(parseInSmallChunks('f', text)).toEqual(parseUnchunked('f', text));
        }),
        { numRuns },
      );
    },
  );
});

/** Returns what a user sees: the sorted problems and the resulting configuration. */
function summarize(parsed: ParsedLimits | null): unknown {
  const problems = sortByPosition(parsed?.problems ?? []).map(formatProblem);
  return { problems, domain: parsed?.domain, config: parsed?.config, isYaml: parsed?.isYaml };
}

describe('an unusual or invalid file', () => {
  const fileWithItem = (item: string): string =>
    `domain: d\ndescriptors:\n${BODY.replace(/ {2}- key: k29\n/, `  - ${item}\n  - key: k29\n`)}`;

  test.each([
    ['no domain', `descriptors:\n${BODY}`],
    ['the list twice', `domain: d\ndescriptors:\n${BODY}descriptors:\n${BODY}`],
    ['a list of another name', `domain: d\nother:\n${BODY}`],
    ['a list at the root', BODY.replaceAll(/^ {2}/gm, '')],
    ['an anchor', fileWithItem('&a {key: q}')],
    ['a control character', fileWithItem('{key: q, value: "\u0001"}')],
    [
      'a mistake above a domain at its end',
      `${fileWithItem('{key: q, foo: 1}').slice(10)}domain: d\n`,
    ],
    ['text', 'text'],
    ['nothing', ''],
  ])('falls back to parsing at once: %s', (_name, text) => {
    expect(parseInSmallChunks('f', text)).toBeNull();
    const long = `${text}\n#${' '.repeat(CHUNKED_LENGTH_MIN)}\n`;
    expect(parseLimits('f', long)).toEqual(parseUnchunked('f', long));
  });

  test.each([
    ['an unknown key', fileWithItem('{key: q, foo: 1}')],
    ['an invalid failure mode', fileWithItem('{key: q, on_store_failure: opne}')],
    [
      'an invalid failure mode at its end',
      `domain: d\ndescriptors:\n${BODY}on_store_failure: opne\n`,
    ],
    ['a wrong type', fileWithItem('{key: q, shadow_mode: maybe}')],
    ['a duplicate in another chunk', fileWithItem('{key: k1}')],
    ['an item that is not a map', fileWithItem('text')],
    ['an item without a dash', fileWithItem('{key: q}\n   key: r')],
    ['an unclosed bracket', fileWithItem('{key: q')],
    ['an unclosed quote', fileWithItem('{key: "q}')],
    ['a warning', fileWithItem('{key: q, unit: hour}')],
    [
      'mistakes everywhere',
      fileWithItem('{key: q, unit: hour}').replaceAll('unit: day', 'unit: days'),
    ],
    ['another document with content', `${fileWithItem('{key: q}')}---\n\n# note\ndomain: e\n`],
  ])('has the same problems as when parsed at once: %s', (_name, text) => {
    const chunked = parseInSmallChunks('f', text);
    expect(chunked?.problems).not.toEqual([]);
    expect(summarize(chunked)).toEqual(summarize(parseUnchunked('f', text)));
  });

  test('gets an error with a fix if it is too large to parse at once', () => {
    const text = `${fileWithItem('&a {key: q}')}#${' '.repeat(UNCHUNKED_LENGTH_MAX)}`;
    const { domain, problems } = parseLimits('f', text);
    expect(domain).toBe('d');
    expect(problems.map(({ message }) => message)).toEqual([expect.stringContaining('anchors')]);
  });

  test('is chunked despite an ampersand inside a value', () => {
    const text = fileWithItem('{key: q, value: a&b}');
    expect(parseInSmallChunks('f', text)).toEqual(parseUnchunked('f', text));
  });
});
