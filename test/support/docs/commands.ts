/** Reads the `weir` commands of a page with the output that it shows, and compares that output with a real run. */
import { readFileSync } from 'node:fs';
import { hostname } from 'node:os';
import { expect } from 'vitest';

export interface DocumentedCommand {
  readonly line: string;
  /** The arguments after `weir`. */
  readonly args: readonly string[];
  /** The file that the line redirects its output to. */
  readonly target: string | undefined;
  /** Empty if the page shows no output. */
  readonly output: readonly string[];
}

const TIME = /\d{4}-\d\d-\d\d[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?Z?|\d\d:\d\d:\d\d/g;
const DURATION = /\d+ (?:s|seconds?|minutes?|hours?|days?)\b/g;

/** Splits a command into words as a shell would. */
export function parseCommand(line: string, output: readonly string[] = []): DocumentedCommand {
  const [command = '', target] = line.split(' > ');
  const words = command.matchAll(/'([^']*)'|(\S+)/g);
  const args = Array.from(words, ([, quoted, bare = '']) => quoted ?? bare).slice(1);
  return { line, args, target, output };
}

/** Returns the commands of the `sh` and `console` blocks, in order. In a `console` block, output follows each `$` line. */
export function readCommands(page: string): DocumentedCommand[] {
  const text = readFileSync(new URL(`../../../${page}`, import.meta.url), 'utf8');
  return [...text.matchAll(/^```(sh|console)\n(.*?)^```$/gms)]
    .flatMap(([, language, block = '']) => block.split(language === 'sh' ? '\n' : /^\$ /m))
    .filter((part) => part.startsWith('weir '))
    .map((part) => {
      const [line = '', ...output] = part.trimEnd().split('\n');
      return parseCommand(line, output);
    });
}

/** Masks what differs between runs. The numbers of `weir status` are all measurements or identifiers. */
function normalize(lines: readonly string[], { args }: DocumentedCommand): string[] {
  const text = lines.join('\n').replaceAll(TIME, 'TIME').replaceAll(DURATION, 'DURATION');
  const masked =
    args[0] === 'status'
      ? text.replaceAll(hostname(), 'weir-1').replaceAll(/\S*\d\S*(?: ms)?/g, 'N')
      : text;
  return masked
    .replaceAll(/ +/g, ' ')
    .replaceAll(/N(?: N)+/g, 'N')
    .split('\n');
}

/** A last line of `…` on the page stands for the rest of the output. */
export function expectDocumentedOutput(
  command: DocumentedCommand,
  printed: readonly string[],
): void {
  const { line, output } = command;
  if (output.length === 0) return;
  const isCut = output.at(-1) === '…';
  const shown = normalize(isCut ? output.slice(0, -1) : output, command);
  expect(normalize(printed, command).slice(0, isCut ? shown.length : undefined), line).toEqual(
    shown,
  );
}
