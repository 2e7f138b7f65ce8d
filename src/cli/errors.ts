/** The errors that end a command, and their exit codes. */
import type { Output } from './output/output.ts';

export const ExitCode = { OK: 0, FAILED: 1, USAGE: 2 } as const;
export type ExitCode = (typeof ExitCode)[keyof typeof ExitCode];

/** The command failed. A multiline message is passed as separate lines, because the CLI escapes line breaks. */
export class CommandError extends Error {
  readonly lines: readonly string[];

  constructor(...lines: string[]) {
    super(lines.join('\n'));
    this.lines = lines;
  }
}

/** The arguments are invalid. */
export class UsageError extends CommandError {}

/** An environment variable, or a file that configures the command, is invalid. */
export class ConfigurationError extends CommandError {}

/** The admin API returned an error. */
export class ApiError extends CommandError {
  /** The Connect code, such as `not_found`. */
  readonly code: string;

  constructor(code: string, message: string) {
    super(...message.split('\n'));
    this.code = code;
  }
}

/** The server is unreachable, or its response is not from the admin API. */
export class NoResponseError extends CommandError {}

/** SIGINT or SIGTERM interrupted a request. The error has a message only if the command was changing something. */
export class InterruptedError extends CommandError {}

export interface FailedCommand {
  /** For example `counter get`. Absent if no command was recognized. */
  readonly name?: string;
  /** Replaces 1 as the exit code for failures. `weir diff --exit-code` needs it, because 1 means "limits differ". */
  readonly failureExitCode?: ExitCode;
}

/** Prints a CommandError and returns its exit code. Any other error is a bug and is rethrown. */
export function reportError(error: unknown, command: FailedCommand, output: Output): ExitCode {
  if (!(error instanceof CommandError)) throw error;
  for (const line of error.lines) output.printError(`weir: ${line}`);
  if (error instanceof UsageError) {
    output.printError(`Try 'weir ${command.name === undefined ? '' : `${command.name} `}--help'.`);
    return ExitCode.USAGE;
  }
  if (error instanceof ConfigurationError) return ExitCode.USAGE;
  return command.failureExitCode ?? ExitCode.FAILED;
}

/** A `catch` handler for commands that run until they are interrupted. */
export function ignoreInterrupt(error: unknown): null {
  if (error instanceof InterruptedError) return null;
  throw error;
}
