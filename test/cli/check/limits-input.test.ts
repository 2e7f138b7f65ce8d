import { Readable } from 'node:stream';
import { expect, test } from 'vitest';
import { FILE_BYTES_MAX } from '../../../src/config/size-limits.ts';
import { createLimitsDirectory } from '../../config/support.ts';
import { weir, weirAsync } from '../run-weir.ts';

const limits = (unit: string, requests = 5): string =>
  `domain: shop\ndescriptors:\n  - { key: user, rate_limit: { unit: ${unit}, requests_per_unit: ${requests} } }\n`;
const pipe = (input: string | Buffer, ...args: string[]) =>
  weirAsync(args, { openInput: () => Readable.from([Buffer.from(input)]) });

test('check and diff read `-` from standard input', async () => {
  expect((await pipe(limits('day'), 'check', '-')).printed).toEqual([
    '1 file, 1 rule: 0 errors, 0 warnings',
  ]);
  const { code, printed } = await pipe(limits('eon'), 'check', '-', '--json');
  expect([code, JSON.parse(printed.join(''))]).toMatchObject([
    1,
    { errors: 1, problems: [{ file: '<stdin>', line: 3, severity: 'error' }] },
  ]);
  const old = createLimitsDirectory({ 'shop.yaml': limits('day') });
  expect((await pipe(limits('day', 6), 'diff', old, '-')).printed.join('\n')).toContain('6/day');
});

test('rejects standard input that is empty, too large, a terminal or used twice', {
  tags: 'slow',
}, async () => {
  const failure = (code: number, text: string) => ({
    code,
    errors: expect.arrayContaining([expect.stringContaining(text)]),
  });
  expect(await pipe('', 'check', '-')).toMatchObject(failure(1, 'is empty'));
  expect(await pipe(Buffer.alloc(FILE_BYTES_MAX + 1), 'check', '-')).toMatchObject(
    failure(1, 'size limit'),
  );
  expect(await pipe('x', 'diff', '-', '-')).toMatchObject(failure(2, 'only once'));
  expect(weir(['check', '-'])).toMatchObject(failure(2, 'is a terminal'));
});

test('check --json reports an empty directory as a warning', () => {
  expect(JSON.parse(weir(['check', 'DIR', '--json']).printed.join(''))).toMatchObject({
    files: 0,
    warnings: 1,
  });
});
