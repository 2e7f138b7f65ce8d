/** Colors terminal output after it has been escaped and aligned, so commands do not have to handle color. */
import type { Environment } from '../../settings/read-settings.ts';
import type { Output } from './output.ts';

const ANSI_CODES = { bold: 1, dim: 2, red: 31, green: 32, yellow: 33 } as const;

/** For each line, only the first matching pattern applies. It colors the matched text. */
const HIGHLIGHTS: readonly (readonly [RegExp, keyof typeof ANSI_CODES])[] = [
  [/^weir:/, 'red'],
  [/^! .*/, 'yellow'],
  [/^\+ .*|(?<=^ +)✓.*/, 'green'],
  [/^- .*/, 'red'],
  [/(?<=^ +)✗.*|^Try 'weir .*/, 'dim'],
  // Decisions of `weir tail`.
  [/(?<=^[\d:.]{12} {2})ok\b/, 'green'],
  [/(?<=^[\d:.]{12} {2})over_limit\b/, 'red'],
  [/(?<=^[\d:.]{12} {2})\w+/, 'yellow'],
  // Problems and totals of `weir check`.
  [/^\S+:(?:\d+:\d+)? (?:\S+ )?warning:/, 'yellow'],
  [/^\S+:\d+:\d+ note:/, 'dim'],
  [/^[^\s:]+:\d+:\d+(?= )/, 'red'],
  [/(?<=: )0 errors(?=, [\d,]+ warning)/, 'green'],
  [/(?<=: )[\d,]+ errors?(?=, [\d,]+ warning)/, 'red'],
  [/^nothing was changed$/, 'yellow'],
  // Table headers, help headings and the `effective limit` line of `weir explain`.
  [
    /^[A-Z/% ]+ {2}[A-Z/%]+$|^(?:Usage|Arguments|Options|Commands|Exit codes):|^effective limit.*/,
    'bold',
  ],
];

interface Stream {
  readonly isTTY?: boolean;
  write(text: string): unknown;
}

/** Returns a color printer for each stream that is a terminal. Machine-readable output on stdout is never colored. */
export function createColorOutput(
  { stdout, stderr, env }: { stdout: Stream; stderr: Stream; env: Environment },
  args: readonly string[],
): Partial<Output> {
  if (env['NO_COLOR'] || env['TERM'] === 'dumb') return {};
  const isMachineReadable = args.some((arg) =>
    /^(?:--json|(?:--format=)?(?:json|csv)|export)$/.test(arg),
  );
  const createPrinter = (stream: Stream) => (line: string) =>
    void stream.write(`${highlight(line)}\n`);
  return {
    ...(stdout.isTTY === true && !isMachineReadable && { print: createPrinter(stdout) }),
    ...(stderr.isTTY === true && { printError: createPrinter(stderr) }),
  };
}

function highlight(line: string): string {
  const [pattern, style] = HIGHLIGHTS.find(([candidate]) => candidate.test(line)) ?? [];
  if (pattern === undefined || style === undefined) return line;
  return line.replace(pattern, (text) => `\x1b[${ANSI_CODES[style]}m${text}\x1b[0m`);
}
