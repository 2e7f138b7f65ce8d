/** Builds a commander program from the command table and runs a command line with it. */
import { Argument, Command, CommanderError, InvalidArgumentError, Option } from 'commander';
import { version } from '../runtime/version.ts';
import {
  type CommandResult,
  type CommandSpec,
  type Context,
  execute,
  formatFlag,
  type OptionSpec,
} from './command.ts';
import { COMMANDS, GROUPS } from './command-table.ts';
import { isReferenceFlag, referenceCheckCommand } from './commands/check.ts';
import { ExitCode, reportError, UsageError } from './errors.ts';
import { escapeOutput, printLines } from './output/output.ts';

const HELP_WIDTH = 100;
const HELP_FOOTER = `Run 'weir <command> --help' for the options and exit codes of a command.
'weir -config_dir <dir> [-merge_domain_configs]' runs the config check of envoyproxy/ratelimit.`;

export function runCli(args: readonly string[], context: Context): CommandResult {
  const output = escapeOutput(context.output);
  const program = buildProgram();
  const [first = '', ...rest] = args;
  const { command, path } = findCommand(program, first === 'help' ? rest : args);
  if (
    first === 'help' ||
    isHelpFlag(first) ||
    (path.length > 0 && takeBeforeDoubleDash(rest).some(isHelpFlag))
  ) {
    printLines(formatHelp(command, path.join(' ')), output);
    return ExitCode.OK;
  }
  if (first === '--version' || first === '-v') {
    output.print(version);
    return ExitCode.OK;
  }
  // "Reference" flags are those of envoyproxy/ratelimit, such as `-config_dir`. Commander cannot parse them.
  if (isReferenceFlag(first) || (first === 'check' && rest.some(isReferenceFlag))) {
    return execute(referenceCheckCommand, { flags: first === 'check' ? rest : args }, context);
  }
  const name = path.join(' ');
  try {
    const values = parseValues(command, args.slice(path.length));
    return execute(findSpec(name) as CommandSpec, values, context);
  } catch (error) {
    return reportError(toUsageError(error), name === '' ? {} : { name }, output);
  }
}

export function buildProgram(): Command {
  // Subcommands inherit these settings. Errors are thrown, and reportError prints them.
  const program = new Command('weir')
    .description('Weir: an external rate limit service for Envoy')
    .exitOverride()
    .configureOutput({ outputError: () => {} })
    .configureHelp({ helpWidth: HELP_WIDTH })
    .helpCommand(false)
    .helpOption('-h, --help', 'show help')
    .option('-v, --version', 'show the version');
  for (const spec of COMMANDS) {
    const [name = '', subcommand] = spec.name.split(' ');
    const top = findCommand(program, [name]).command;
    const parent = top === program ? program.command(name).description(GROUPS[name] ?? '') : top;
    configureCommand(subcommand === undefined ? parent : parent.command(subcommand), spec);
  }
  return program;
}

function configureCommand(command: Command, spec: CommandSpec): void {
  const { summary, details, usage } = spec;
  command.summary(summary).description(details ? `${summary}.\n\n${details}` : `${summary}.`);
  if (usage !== undefined) command.usage(usage);
  for (const [name, { help, optional, variadic, choices }] of Object.entries(
    spec.arguments ?? {},
  )) {
    const label = variadic ? `${name}...` : name;
    const argument = new Argument(optional ? `[${label}]` : `<${label}>`, help);
    command.addArgument(choices ? argument.choices(choices) : argument);
  }
  for (const [name, option] of Object.entries(spec.options ?? {})) {
    command.addOption(buildOption(name, option));
    if (option.value !== undefined && !option.repeatable) rejectRepetition(command, name);
  }
  // Commander validates arguments only for a command that has an action.
  command.action(() => {});
}

function buildOption(name: string, spec: OptionSpec): Option {
  const { value, help, choices, advice, required = false } = spec;
  const flags = value === undefined ? formatFlag(name) : `${formatFlag(name)} <${value}>`;
  const option = new Option(flags, required ? `${help} (required)` : help);
  if (choices !== undefined) {
    option.choices(choices).argParser((text) => {
      if (choices.includes(text)) return text;
      const allowed = `Allowed choices are ${choices.join(', ')}.`;
      throw new InvalidArgumentError(advice === undefined ? allowed : `${allowed} ${advice}`);
    });
  }
  if (spec.repeatable) option.argParser((text, texts?: string[]) => [...(texts ?? []), text]);
  return option.default(spec.default).makeOptionMandatory(required);
}

/** Rejects an option that is repeated with a different value. Commander would silently use the last one. */
function rejectRepetition(command: Command, name: string): void {
  const flag = formatFlag(name);
  let first: string | undefined;
  command.on(`option:${flag.slice(2)}`, (value: string) => {
    first ??= value;
    if (value !== first)
      throw new UsageError(`${flag} accepts one value, but got '${first}' and '${value}'`);
  });
}

/** Follows the leading arguments through the tree of commands as far as they match. */
export function findCommand(
  program: Command,
  args: readonly string[],
): { readonly command: Command; readonly path: readonly string[] } {
  let command = program;
  const path: string[] = [];
  for (const arg of args) {
    const subcommand = command.commands.find((candidate) => candidate.name() === arg);
    if (subcommand === undefined) break;
    command = subcommand;
    path.push(arg);
  }
  return { command, path };
}

function findSpec(name: string): CommandSpec | undefined {
  return COMMANDS.find((spec) => spec.name === name);
}

/** Returns the command's arguments and options by name. Throws if `command` needs a subcommand. */
export function parseValues(command: Command, args: readonly string[]): object {
  if (command.commands.length > 0) {
    // Commander rejects an unknown command and suggests a similar one.
    if (/^\w/.test(args[0] ?? '')) command.parse(args.slice(0, 1), { from: 'user' });
    const names = command.commands.map((subcommand) => subcommand.name());
    throw new UsageError(`missing command: expected one of ${names.join(', ')}`);
  }
  rejectMissingValues(command, args);
  command.parse(args, { from: 'user' });
  const positionals = command.registeredArguments.map((argument, index) => [
    argument.name(),
    command.processedArgs[index],
  ]);
  const flags = command.options
    .filter((option) => option.isBoolean())
    .map((option) => [option.attributeName(), false]);
  return { ...Object.fromEntries(flags), ...command.opts(), ...Object.fromEntries(positionals) };
}

/** In `--reason --dry-run`, commander would read `--dry-run` as the reason, and the change would really be applied. */
function rejectMissingValues(command: Command, args: readonly string[]): void {
  for (const [index, arg] of takeBeforeDoubleDash(args).entries()) {
    const takesValue = command.options.some(({ long, required }) => required && long === arg);
    if (takesValue && /^-./s.test(args[index + 1] ?? '')) {
      throw new UsageError(
        `${arg} requires a value. If the value starts with a dash, use ${arg}=VALUE`,
      );
    }
  }
}

function toUsageError(error: unknown): unknown {
  if (!(error instanceof CommanderError)) return error;
  return new UsageError(error.message.replace(/^error: /, '').replace(/\n(?=\(Did you mean)/, ' '));
}

/** Returns the arguments before `--`, after which nothing is an option. */
function takeBeforeDoubleDash(args: readonly string[]): readonly string[] {
  return args.includes('--') ? args.slice(0, args.indexOf('--')) : args;
}

function isHelpFlag(arg: string): boolean {
  return arg === '--help' || arg === '-h';
}

function formatHelp(command: Command, name: string): string[] {
  const lines = command.helpInformation().split('\n');
  const spec = findSpec(name);
  if (spec === undefined)
    return name === '' ? [...lines, ...HELP_FOOTER.split('\n')] : lines.slice(0, -1);
  return [
    ...lines,
    'Exit codes:',
    ...listExitCodes(spec).map(([code, text]) => `  ${code}  ${text}`),
  ];
}

export function listExitCodes({ exitCodes }: CommandSpec): [code: string, meaning: string][] {
  return Object.entries({
    [ExitCode.USAGE]: 'the arguments or settings are invalid',
    ...exitCodes,
  });
}
