/** The definition of a command. Parsing, help, shell completion and docs/reference/cli.md are all derived from it. */
import type { Readable } from 'node:stream';
import { type Environment, readCommandSettings } from '../settings/read-settings.ts';
import type { Settings } from '../settings/settings.ts';
import { ConfigurationError, type ExitCode, reportError } from './errors.ts';
import { escapeOutput, type Output } from './output/output.ts';

export interface Terminal {
  /** In columns. Infinity if stdout is not a terminal. */
  readonly width: number;
  /** Clears the screen. Null if stdout is not a terminal. */
  readonly clear: (() => void) | null;
  /** Aborted on SIGINT or SIGTERM. */
  readonly signal: AbortSignal;
  /** Replaces the progress line on stderr, or removes it if `line` is ''. Absent if stderr is not a terminal. */
  readonly showProgress?: (line: string) => void;
  /** Asks a yes-or-no question. Absent unless stdin and stderr are terminals. */
  readonly confirm?: (question: string) => Promise<boolean>;
}

export interface Context {
  readonly env: Environment;
  /** The login name, which is the default author of a change. */
  readonly user: string;
  readonly terminal: Terminal;
  readonly output: Output;
  /** Opens standard input. Absent if standard input is a terminal. */
  readonly openInput?: () => Readable;
}

interface ArgumentSpec {
  readonly help: string;
  readonly optional?: true;
  readonly variadic?: true;
  readonly choices?: readonly string[];
}

export interface OptionSpec {
  readonly help: string;
  /** The placeholder for the option's value. An option without one is a boolean flag. */
  readonly value?: string;
  readonly default?: string;
  readonly required?: true;
  /** The option may be given several times. Without this flag, two different values are an error. */
  readonly repeatable?: true;
  readonly choices?: readonly string[];
  /** A sentence that follows the error for a value that is not in `choices`. */
  readonly advice?: string;
}

type ArgumentSpecs = Readonly<Record<string, ArgumentSpec>>;
/** Keys are in camel case: `dryRun` defines `--dry-run`. */
type OptionSpecs = Readonly<Record<string, OptionSpec>>;

type StringValue<Spec> = Spec extends { choices: readonly (infer Choice)[] } ? Choice : string;

type ArgumentValues<Specs> = {
  readonly [Name in keyof Specs]: Specs[Name] extends { variadic: true }
    ? readonly string[]
    : StringValue<Specs[Name]> | (Specs[Name] extends { optional: true } ? undefined : never);
};

export type OptionValues<Specs> = {
  readonly [Name in keyof Specs]: Specs[Name] extends { default: string } | { required: true }
    ? StringValue<Specs[Name]>
    : Specs[Name] extends { repeatable: true }
      ? readonly string[] | undefined
      : Specs[Name] extends { value: string }
        ? StringValue<Specs[Name]> | undefined
        : boolean;
};

/** A command that only reads local files completes synchronously. */
export type CommandResult = ExitCode | Promise<ExitCode>;

export interface CommandSpec<Arguments = ArgumentSpecs, Options = OptionSpecs, Values = never> {
  /** One word, or a group and a subcommand: `counter get`. */
  readonly name: string;
  readonly summary: string;
  readonly details?: string;
  /** Replaces the generated synopsis after the command's name. */
  readonly usage?: string;
  readonly arguments?: Arguments;
  readonly options?: Options;
  readonly exitCodes: Readonly<Partial<Record<ExitCode, string>>>;
  /** Replaces exit code 1 for failures. Set it if the command uses 1 for a normal result. */
  readonly failureExitCode?: ExitCode;
  /** Receives the arguments and options by name. Throws a CommandError on failure. */
  readonly run: (values: Values, context: Context) => CommandResult;
}

// oxlint-disable-next-line typescript/no-generated-empty-object-type -- for commands without arguments or options
type NoSpecs = Record<never, never>;

/** Infers the types of the values that `run` receives from the declared arguments and options. */
export function defineCommand<
  const Arguments extends ArgumentSpecs = NoSpecs,
  const Options extends OptionSpecs = NoSpecs,
>(
  spec: CommandSpec<Arguments, Options, ArgumentValues<Arguments> & OptionValues<Options>>,
): CommandSpec {
  return spec;
}

/** Runs a command, escapes its output, and turns its errors into an exit code. `values` must match `spec`. */
export function execute(spec: CommandSpec, values: object, context: Context): CommandResult {
  const output = escapeOutput(context.output);
  const fail = (error: unknown): ExitCode => reportError(error, spec, output);
  try {
    const result = spec.run(values as never, { ...context, output });
    return typeof result === 'number' ? result : result.catch(fail);
  } catch (error) {
    return fail(error);
  }
}

export function formatFlag(optionName: string): string {
  return `--${optionName.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`;
}

/** Reads the service's settings, for commands that run in the service's environment. */
export function requireSettings(env: Environment): Settings {
  const result = readCommandSettings(env);
  if ('problems' in result) throw new ConfigurationError(...result.problems);
  return result.settings;
}
