/** Asks `weir explain` about the rejected clients of the recipes. */
import { expect } from 'vitest';
import type { RejectionCase } from '../../support/docs/rejection-cases.ts';

/** Returns the rows of the table of recent rejections, as the limit and the descriptor. */
export function readRejections(lines: readonly unknown[]): { limit: string; descriptor: string }[] {
  return lines.flatMap((line) => {
    const [, limit, descriptor = ''] =
      /^ *\d+ {2}(.+?) {2,}(.+?) {2,}\d{4}-/.exec(String(line)) ?? [];
    return limit === undefined ? [] : { limit, descriptor };
  });
}

/** The output must list the limit that rejected the request, and explain a descriptor that has the ID. */
export function expectRejection(lines: readonly unknown[], given: RejectionCase, id: string): void {
  const { title, descriptor, name, size } = given;
  const message = `${title}, by ${id}:\n${lines.join('\n')}`;
  const rows = readRejections(lines);
  expect(lines.slice(0, 2), message).toEqual([
    0,
    expect.stringMatching(new RegExp(`is a value, so this explains \\S*=${RegExp.escape(id)}\\b`)),
  ]);
  expect(
    rows.filter(({ limit }) => !size.test(limit)),
    message,
  ).toEqual([]);
  const own = rows.filter((row) => row.descriptor.split(', sent with ')[0] === descriptor);
  expect(own, message).toMatchObject([{ limit: expect.stringContaining(name) }]);
}

/** Whether the output says that the next request is rejected by the case's descriptor. */
export function predictsRejection(
  lines: readonly unknown[],
  { descriptor }: RejectionCase,
): boolean {
  return lines.some((line) => String(line).startsWith(`next request: ${descriptor} `));
}
