/** Runs the CLI in this process and captures its output. */
import type { Context } from '../../src/cli/command.ts';
import { runCli } from '../../src/cli/program.ts';
import { createLimitsDirectory } from '../config/support.ts';
import { NO_TERMINAL } from '../support/terminal.ts';

export interface CliResult {
  readonly code: number;
  readonly printed: readonly string[];
  readonly errors: readonly string[];
}

function start(args: readonly string[], context: Partial<Context>) {
  const printed: string[] = [];
  const errors: string[] = [];
  const output = {
    print: (line: string) => printed.push(line),
    printError: (line: string) => errors.push(line),
  };
  const code = runCli(args, { env: {}, user: 'bob', terminal: NO_TERMINAL, output, ...context });
  return { code, printed, errors };
}

/** Runs a command that only reads files. `DIR` in arguments and output stands for the directory that holds `files`. */
export function weir(
  args: readonly string[],
  files: Readonly<Record<string, string>> = {},
): CliResult {
  const path = createLimitsDirectory(files);
  const { code, printed, errors } = start(
    args.map((arg) => arg.replace('DIR', path)),
    {},
  );
  if (typeof code !== 'number') throw new Error(`weir ${args[0]} is asynchronous: use weirAsync`);
  const mask = (lines: string[]): string[] => lines.map((line) => line.replaceAll(path, 'DIR'));
  return { code, printed: mask(printed), errors: mask(errors) };
}

export async function weirAsync(
  args: readonly string[],
  context: Partial<Context> = {},
): Promise<CliResult> {
  const result = start(args, context);
  return { ...result, code: await result.code };
}
