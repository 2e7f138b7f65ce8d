import { isDeepStrictEqual } from 'node:util';
import { ChangedRules } from '../../check/limits/prediction/changed-rules.ts';
import { type Comparison, compareLimits } from '../../config/edits/compare-limits.ts';
import { compileDomains } from '../../config/edits/compile-descriptors.ts';
import { formatChange, formatTotals } from '../../config/edits/format-comparison.ts';
import type { Domains } from '../../config/edits/samples.ts';
import type { LimitsFile } from '../../config/files/read-limits-file.ts';
import { parseLimits } from '../../config/parse-limits.ts';
import type { ParsedLimits } from '../../config/parsed-limits.ts';
import { formatProblem, isError, type Problem, sortByPosition } from '../../config/problem.ts';
import { formatCount } from '../../core/format-count.ts';
import { fetchPages } from '../../core/pages.ts';
import type { KeyFormat } from '../../core/rules/key-format.ts';
import { parseGoDuration } from '../../settings/go-duration.ts';
import { readSettings } from '../../settings/read-settings.ts';
import { type AdminClient, connectAdmin } from '../admin-client.ts';
import { withLimitsInput } from '../check/limits-input.ts';
import { type Context, defineCommand, type OptionValues } from '../command.ts';
import { type CustomerComparison, compareCustomers } from '../customers/compare-customers.ts';
import { CommandError, ExitCode, UsageError } from '../errors.ts';
import { ADMIN_OPTIONS, FILE_OPTIONS, rejectOptions } from '../options.ts';
import { type Output, printJson, printLines } from '../output/output.ts';
import type { Edit, EditPrediction } from '../prediction/predict-edit.ts';
import { checkMaxRejected, formatHistory, formatPrediction } from '../prediction/report.ts';
import { readLimits } from './check.ts';

/** Adding or removing a domain can change very many rules. */
const CHANGES_SHOWN_MAX = 1000;
const OBSERVATION_MS_MAX = 3_600_000;
const NO_CLIENTS = { wouldPass: [], wouldBeRefused: [], countUnknown: [] };

const OPTIONS = {
  exitCode: { help: 'exit with 1 if anything changes' },
  maxRejected: {
    value: 'percent',
    help: 'exit with 1 if a limit would newly reject more than this share of its requests, such as 20%',
  },
  for: {
    value: 'duration',
    help: 'time to observe traffic, or 0 to use only the history (default: 0 if the history is conclusive and --json is not set; otherwise 1m, or 10s if no changed limit has a longer window)',
  },
  ...FILE_OPTIONS,
  ...ADMIN_OPTIONS,
} as const;

interface PredictionOptions {
  /** Null for the default. */
  readonly durationMs: number | null;
  /** `--max-rejected`, from 0 to 1. */
  readonly maxShare: number | null;
}
/** `input` is the file that the path `-` stands for. */
type Options = OptionValues<typeof OPTIONS> &
  PredictionOptions & {
    readonly input: LimitsFile | undefined;
    readonly keyFormat: KeyFormat['name'];
  };

export const diffCommand = defineCommand({
  name: 'diff',
  summary: 'Show the effect of a change to limits files',
  details:
    'Given one path, the command compares it with the active limits of a running replica. Given two paths, it calls ' +
    'a replica only if you pass --server. With a replica, it shows the share of requests that a lower limit would have ' +
    'rejected in the last day and in its worst hour. For other changes, it observes the traffic and predicts that share. ' +
    'It also shows how many customers each changed plan has, and which customer limits would stop applying.',
  usage: '[options] [old] <new>',
  arguments: {
    paths: {
      help: 'old and new limits; each path is a directory, a limits file, a Kubernetes manifest, or - for standard input',
      variadic: true,
    },
  },
  options: OPTIONS,
  exitCodes: {
    0: 'the limits were compared',
    1: 'the limits differ (only with --exit-code), or a limit would exceed --max-rejected',
    2: 'the comparison failed or is incomplete, or --max-rejected could not be checked',
  },
  failureExitCode: ExitCode.USAGE,
  run({ paths, ...flags }, context) {
    const { env, output } = context;
    const [first = '', second] = paths;
    const hasServer = (flags.server ?? env['WEIR_SERVER'] ?? env['ADMIN_PORT']) !== undefined;
    if (paths.length > 2 || (second === undefined && !hasServer)) {
      throw new UsageError('diff requires two paths, or one path and --server HOST:PORT');
    }
    if (second !== undefined && flags.server === undefined)
      rejectOptions({ maxRejected: flags.maxRejected, for: flags.for }, 'without --server');
    const predictionOptions = parsePredictionOptions(flags);
    const keyFormat = readKeyFormat(env);
    return withLimitsInput(paths, context, (input) => {
      const options = { ...flags, ...predictionOptions, input, keyFormat };
      if (second === undefined) return diffWithServer(null, first, options, context);
      if (options.server !== undefined) return diffWithServer(first, second, options, context);
      const versions = parsePaths([first, second], options, context);
      const [old, next] = compileVersions(versions, options) as [Domains, Domains];
      const comparison = compareLimits(old, next);
      if (options.json) printJson(comparison, output);
      else printLines(formatComparison(comparison), output);
      return options.exitCode && comparison.changes.length > 0 ? ExitCode.FAILED : ExitCode.OK;
    });
  },
});

async function diffWithServer(
  oldPath: string | null,
  newPath: string,
  given: Options,
  context: Context,
): Promise<ExitCode> {
  const { output } = context;
  // The files' errors come first, because they need no server.
  const versions = parsePaths(oldPath === null ? [newPath] : [newPath, oldPath], given, context);
  const client = await connectAdmin(given, context);
  const served = await fetchActiveFiles(client);
  const options = { ...given, keyFormat: served.keyFormat ?? given.keyFormat };
  const [next, old] = compileVersions(versions, options) as [Domains, Domains?];
  const active = compileActiveFiles(served.files, options, output);
  await checkTokenDomains(client, next);
  const customers = await compareCustomers({ old: active, next }, options, context);
  const changed = new ChangedRules({ old: active, next });
  const { changes, unchanged } = old === undefined ? changed.comparison : compareLimits(old, next);
  const comparison = { changes: customers.addCounts(changes), unchanged };
  const { voidedCustomerLimits, customersUnknown } = customers.report;
  // The changes are shown while the traffic is observed.
  if (!options.json)
    printLines([...formatComparison(comparison), ...formatCustomers(customers)], output);
  const isCurrent = async () => isDeepStrictEqual(await fetchActiveFiles(client), served);
  const { code, reasons, json } = await predictEffects({ changed, isCurrent }, options, context);
  if (options.json) printJson({ ...comparison, ...json, ...customers.report }, output);
  for (const reason of reasons) output.printError(`weir: ${reason}`);
  if (code !== ExitCode.OK) return code;
  if (customersUnknown !== '') return ExitCode.USAGE;
  return options.exitCode && changes.length + voidedCustomerLimits.length > 0
    ? ExitCode.FAILED
    : ExitCode.OK;
}

/** Reads the history, and observes the traffic if that is needed. Without `--json`, it prints each result at once. */
async function predictEffects(edit: Omit<Edit, 'durationMs'>, options: Options, context: Context) {
  const { fetchHistory, predictEdit } = await import('../prediction/predict-edit.ts');
  const { maxShare, json } = options;
  const history = await fetchHistory(edit.changed, options, context);
  if (!json) printSection(formatHistory(history), context.output);
  const isDecided =
    (history.isConclusive && history.settled.length === edit.changed.all.length) ||
    (maxShare !== null && checkMaxRejected(history, null, maxShare).code === ExitCode.FAILED);
  // The JSON output lists clients, which only an observation shows.
  const durationMs = options.durationMs ?? (isDecided && !json ? 0 : null);
  const prediction = await predictEdit({ ...edit, durationMs }, options, context);
  if (!json && prediction !== null) printSection(formatPrediction(prediction), context.output);
  const { clients = NO_CLIENTS, isOutdated: _, ...predicted } = prediction ?? {};
  const { limits, gaps } = history;
  const gate = maxShare === null ? null : checkMaxRejected(history, prediction, maxShare);
  return {
    ...(gate !== null && gate.code !== ExitCode.OK ? gate : checkClientLists(prediction, json)),
    json: { ...clients, history: { limits, gaps }, prediction: prediction && predicted },
  };
}

/** A program that reads only `wouldBeRefused` would take an empty list for a pass. */
function checkClientLists(prediction: EditPrediction | null, isJson: boolean) {
  const [gap] = prediction?.isOnlyLoosened === false ? prediction.gaps : [];
  return {
    code: prediction?.clients.countUnknown.length ? ExitCode.USAGE : ExitCode.OK,
    reasons: gap !== undefined && isJson ? [`wouldBeRefused is incomplete: ${gap}`] : [],
  };
}

function printSection(lines: readonly string[], output: Output): void {
  if (lines.length > 0) printLines(['', ...lines], output);
}

/** Throws if the token cannot read one of `domains`, because the diff would wrongly show that domain as new. */
async function checkTokenDomains(client: AdminClient, domains: Domains): Promise<void> {
  const caller = await client.getCaller({});
  if (!caller.isRestricted) return;
  const hidden = [...domains.keys()].find((domain) => !caller.domains.includes(domain));
  if (hidden === undefined) return;
  throw new CommandError(
    `cannot compare the domain '${hidden}': the token is restricted to ${caller.domains.join(', ')}. Use another token, or leave out that domain's file`,
  );
}

/** Reads no other setting, because an invalid one does not affect the comparison. */
function readKeyFormat({ KEY_FORMAT }: Context['env']): KeyFormat['name'] {
  const result = readSettings({ KEY_FORMAT });
  if ('settings' in result) return result.settings.counters.keyFormat;
  throw new UsageError(`invalid KEY_FORMAT '${KEY_FORMAT}': expected exact or reference`);
}

function parsePredictionOptions({
  for: duration,
  maxRejected,
}: OptionValues<typeof OPTIONS>): PredictionOptions {
  const durationMs = duration === undefined ? null : (parseGoDuration(duration) ?? -1);
  if (
    durationMs !== null &&
    (durationMs < 0 || durationMs > OBSERVATION_MS_MAX || durationMs % 1000 !== 0)
  )
    throw new UsageError(
      `invalid --for '${duration}': expected whole seconds up to 1h, such as 10s or 5m`,
    );
  if (maxRejected === undefined) return { durationMs, maxShare: null };
  const percent = Number(/^(\d+(?:\.\d+)?)%$/.exec(maxRejected)?.[1]);
  if (!(percent <= 100))
    throw new UsageError(
      `invalid --max-rejected '${maxRejected}': expected a percentage, such as 20%`,
    );
  return { durationMs, maxShare: percent / 100 };
}

function formatComparison(comparison: Comparison): string[] {
  const { changes } = comparison;
  const lines = changes.slice(0, CHANGES_SHOWN_MAX).flatMap(formatChange);
  if (changes.length > CHANGES_SHOWN_MAX)
    lines.push(`and ${changes.length - CHANGES_SHOWN_MAX} more`);
  return [...lines, formatTotals(comparison)];
}

function formatCustomers({ report }: CustomerComparison): string[] {
  const { voidedCustomerLimits, customersUnknown } = report;
  return [
    ...voidedCustomerLimits.map(
      ({ domain, customers: count, example, text }) =>
        `! ${domain}: ${text}; affects ${formatCount(count, 'customer')}, such as ${example}`,
    ),
    ...(customersUnknown === '' ? [] : [`customers were not compared: ${customersUnknown}`]),
  ];
}

/** Returns the limits files at each path. If any are invalid, prints the errors of all paths and then throws. */
function parsePaths(
  paths: readonly string[],
  options: Options,
  { env, output }: Context,
): ParsedLimits[][] {
  const failures: string[] = [];
  const all = paths.flatMap((path) => {
    const { contents, checked, manifests } = readLimits([path], options, env, options.input);
    const errors = checked?.outcomes.flatMap(({ problems }) => problems).filter(isError) ?? [
      contents.problem as Problem,
    ];
    if (checked !== null && errors.length === 0) {
      const files = checked.outcomes.filter(({ domains }) => domains.length > 0);
      return [files.map(({ file }) => checked.parse(file))];
    }
    for (const problem of sortByPosition(errors))
      output.printError(formatProblem(manifests.relocate(problem)));
    failures.push(`cannot compare: ${path} has ${formatCount(errors.length, 'error')}`);
    return [];
  });
  if (failures.length > 0) throw new CommandError(...failures);
  return all;
}

function compileVersions(versions: readonly ParsedLimits[][], { keyFormat }: Options): Domains[] {
  return versions.map((files) => compileDomains(files, keyFormat));
}

interface ActiveFile {
  readonly domain: string;
  readonly name: string;
  text: string;
}

/** `keyFormat` is null if the replica is too old to report it. */
async function fetchActiveFiles(
  client: AdminClient,
): Promise<{ files: ActiveFile[]; keyFormat: KeyFormat['name'] | null }> {
  let keyFormat: KeyFormat['name'] | null = null;
  const files: ActiveFile[] = [];
  for await (const page of fetchPages(client.listLimits, {})) {
    if (page.keyFormat === 'exact' || page.keyFormat === 'reference') keyFormat = page.keyFormat;
    for (const file of page.files) {
      // A large file spans several pages.
      const last = files.at(-1);
      if (last?.domain === file.domain && last.name === file.name) last.text += file.text;
      else files.push(file);
    }
  }
  return { files, keyFormat };
}

function compileActiveFiles(
  files: readonly ActiveFile[],
  { keyFormat }: Options,
  output: Output,
): Domains {
  const parsed = files.map(({ name, text }) => parseLimits(name, text));
  const errors = parsed.flatMap(({ problems }) => problems).filter(isError);
  if (errors.length === 0) return compileDomains(parsed, keyFormat);
  for (const problem of errors) output.printError(formatProblem(problem));
  throw new CommandError(
    "cannot compare: this CLI cannot read the server's limits. Use the server's version of weir",
  );
}
