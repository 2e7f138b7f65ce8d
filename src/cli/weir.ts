#!/usr/bin/env node
/** The entry point of the `weir` command. It connects the CLI to the process. */
import { userInfo } from 'node:os';
import { isatty } from 'node:tty';
import type { Context } from './command.ts';
import { serve } from './commands/serve.ts';
import { ExitCode } from './errors.ts';

/** Null until the command returns. */
let commandExitCode: number | null = null;

// EPIPE means that the reader has closed the pipe, as in `weir events | head`. A command that has just printed its
// result gets to return first, so that a failure keeps its exit code.
process.stdout.on('error', ({ code }: NodeJS.ErrnoException) => {
  if (code !== 'EPIPE') process.exit(ExitCode.FAILED);
  setImmediate(() => process.exit(commandExitCode ?? ExitCode.OK));
});

/** Containers often run with a user ID that has no name. */
function getLoginName(): string {
  try {
    return userInfo().username;
  } catch {
    return `user ${process.getuid?.()}`;
  }
}

/** Handles each signal only once, so that a second Ctrl-C terminates the process. */
function createInterruptSignal(): AbortSignal {
  const controller = new AbortController();
  for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => controller.abort());
  return controller.signal;
}

function writeData(text: string): Promise<void> {
  return new Promise((resolve) => process.stdout.write(text, () => resolve()));
}

/** The line is cut to the terminal's width, because a wrapped line could not be erased. */
function showProgress(line: string): void {
  process.stderr.write(`\r\x1b[K${line.slice(0, (process.stderr.columns || 80) - 1)}`);
}

/** The end of the input counts as no. Outside raw mode, Ctrl-C raises SIGINT, which aborts `signal`. */
async function confirm(question: string, signal: AbortSignal): Promise<boolean> {
  const { createInterface } = await import('node:readline');
  process.stderr.write(`${question} [y/N] `);
  const lines = createInterface({ input: process.stdin, signal });
  const answer = await lines[Symbol.asyncIterator]().next();
  lines.close();
  return /^y(?:es)?$/i.test(String(answer.value).trim());
}

function createContext(colors: Partial<Context['output']> = {}): Context {
  const { isTTY, columns } = process.stdout;
  let signal: AbortSignal | undefined;
  const getSignal = (): AbortSignal => (signal ??= createInterruptSignal());
  return {
    env: process.env,
    user: getLoginName(),
    output: {
      print: (line) => console.log(line),
      printError: (line) => console.error(line),
      ...(!isTTY && { write: writeData }),
      ...colors,
    },
    ...(!isatty(0) && { openInput: () => process.stdin }),
    terminal: {
      ...(process.stderr.isTTY && { showProgress }),
      ...(isatty(0) &&
        process.stderr.isTTY && { confirm: (question: string) => confirm(question, getSignal()) }),
      width: isTTY ? columns : Number.POSITIVE_INFINITY,
      clear: isTTY ? () => process.stdout.write('\x1b[H\x1b[J') : null,
      // Signal handlers are installed on first use. They cannot run during a synchronous command, so Ctrl-C would not
      // stop it.
      get signal() {
        return getSignal();
      },
    },
  };
}

async function run(args: string[]): Promise<number> {
  const {
    npm_lifecycle_event: script,
    npm_package_name: packageName,
    INIT_CWD: callerCwd,
  } = process.env;
  // `npm run weir` changes to the repository, but the user's paths are usually relative to the original directory.
  if (script === 'weir' && packageName === 'weir' && callerCwd !== undefined) {
    const { arePathsRelativeToCwd } = await import('./path-arguments.ts');
    if (!arePathsRelativeToCwd(args, callerCwd)) process.chdir(callerCwd);
  }

  // `serve` and `health` (which runs often) skip the parser, to avoid loading commander and the other commands.
  const [command, ...rest] = args;
  const isNpmStart =
    script === 'start' &&
    packageName === 'weir' &&
    !rest.includes('--help') &&
    !rest.includes('-h');
  if (command === 'serve' && (rest.length === 0 || isNpmStart)) {
    if (rest.length > 0) {
      console.error(
        `weir: ignoring '${rest.join(' ')}': configure Weir with environment variables`,
      );
    }
    await serve();
    return ExitCode.OK;
  }
  if (command === 'health' && rest.length === 0) {
    const { execute } = await import('./command.ts');
    const { healthCommand } = await import('./commands/health.ts');
    return execute(healthCommand, {}, createContext());
  }
  if (['customer', 'override', 'usage'].includes(command ?? ''))
    (await import('../runtime/garbage.ts')).preferSmallHeap();
  const { runCli } = await import('./program.ts');
  const { createColorOutput } = await import('./output/color.ts');
  return runCli(args, createContext(createColorOutput(process, args)));
}

// Otherwise a command that waits for something that can no longer happen would exit with 0.
process.exitCode = ExitCode.FAILED;
void run(process.argv.slice(2)).then((code) => {
  commandExitCode = code;
  process.exitCode = code;
});
