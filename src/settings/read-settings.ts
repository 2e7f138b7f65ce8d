/**
 * Reads the environment into `Settings`, or reports all problems together. A problem prevents startup. Its message
 * names the variable, its value and the fix. No message shows a secret.
 */
import { escapeInvisible } from '../core/visible-text.ts';
import { buildSettings } from './build-settings.ts';
import { findClosestSetting, looksLikeSetting } from './misspelled-names.ts';
import { parseValue, sanitizeForMessage, type Value } from './parse-value.ts';
import type { Row, RowType } from './row.ts';
import { Secret } from './secret.ts';
import type { Settings } from './settings.ts';
import { SETTINGS_TABLE, type Values } from './table.ts';

export type Environment = Readonly<Record<string, string | undefined>>;

/**
 * Notes report harmless findings, such as a setting that has no effect. Warnings report probable mistakes, such as
 * misspelled names.
 */
interface Diagnostics {
  readonly notes: readonly string[];
  readonly warnings: readonly string[];
}

export type ReadResult = Diagnostics &
  ({ readonly settings: Settings } | { readonly problems: readonly string[] });

const UNKNOWN_NAMES_REPORTED_MAX = 20;
/** For each Service in the namespace, Kubernetes sets a variable such as `GRPC_PORT=tcp://10.0.0.1:8081`. */
const SERVICE_LINK_URL = /^(?:tcp|udp|sctp):\/\//;
/** For these types, an empty variable means the empty string. For all other types, it selects the default. */
const TYPES_ALLOWING_EMPTY: ReadonlySet<RowType> = new Set(['string', 'path']);
/** The start of a PEM block, in plaintext or in the base64 of a Kubernetes Secret. */
const PEM_TEXT = /-----BEGIN |^LS0tLS1CRUdJTi/;
/** Replaces a private key that was pasted in place of its path, because errors quote the path. */
const PEM_PLACEHOLDER = '(PEM text instead of a file path)';

/** These show that the operator wants a Redis. Counting in memory instead would let each replica allow the full limit. */
const REDIS_CONNECTION_SETTINGS = [
  'REDIS_SOCKET_TYPE',
  'REDIS_TYPE',
  'REDIS_AUTH',
  'REDIS_AUTH_FILE',
  'REDIS_TLS',
] as const;

/** Never throws. Only the service needs `pathExists`, to find its default limits directory. */
export function readSettings(
  env: Environment,
  pathExists: (path: string) => boolean = () => false,
): ReadResult {
  const problems: string[] = [];
  const notes: string[] = [];
  const warnings: string[] = [];
  const values: Record<string, Value> = {};
  const empty = SETTINGS_TABLE.filter(
    (row) => env[row.name] === '' && !TYPES_ALLOWING_EMPTY.has(row.type),
  );
  for (const row of SETTINGS_TABLE) {
    values[row.name] = readRow(row, env[row.name], { problems, notes });
  }
  if (empty.length > 0) {
    const names = empty.map(({ name }) => name).join(', ');
    notes.push(`using the defaults for empty variables: ${names}`);
  }
  reportUnknownVariables(env, notes, warnings);
  const isMemoryImplied = !env.REDIS_URL && values.BACKEND_TYPE === '';
  const urlProblem = isMemoryImplied ? describeMissingRedisUrl(env, values) : null;
  // The remaining checks depend on the backend, and would describe counters in memory.
  if (urlProblem !== null) return { problems: [...problems, urlProblem], notes, warnings };
  const settings = buildSettings({
    values: values as unknown as Values,
    isSet: (name) => (env[name] ?? '') !== '',
    getEnv: (name) => env[name] ?? '',
    pathExists,
    problems,
    notes,
  });
  const diagnostics = { notes, warnings };
  return problems.length > 0
    ? { problems, ...diagnostics }
    : { settings: deepFreeze(settings), ...diagnostics };
}

/** Returns null if nothing shows that the operator wants a Redis. */
function describeMissingRedisUrl(env: Environment, values: Record<string, Value>): string | null {
  const fix = 'To count in memory, set BACKEND_TYPE=memory';
  const setting =
    REDIS_CONNECTION_SETTINGS.find((name) => env[name] && values[name]) ??
    Object.keys(env).find((name) => env[name] && findClosestSetting(name) === 'REDIS_URL');
  if (setting !== undefined)
    return `REDIS_URL must be set, because ${escapeInvisible(setting)} is set. ${fix}. To use envoyproxy/ratelimit's default socket, set BACKEND_TYPE=redis`;
  return env.REDIS_URL === '' ? `REDIS_URL is empty: set it to the address of Redis. ${fix}` : null;
}

/**
 * Reads the settings for a command in the service's container. The command may lack a REDIS_URL that the container's
 * entrypoint computes for the service, which must not fail a health check.
 */
export function readCommandSettings(env: Environment): ReadResult {
  return readSettings(env.REDIS_URL || env.BACKEND_TYPE ? env : { ...env, BACKEND_TYPE: 'memory' });
}

interface MessageLists {
  readonly problems: string[];
  readonly notes: string[];
}

/** Returns the default if the value is invalid, so that the remaining variables can still be checked. */
function readRow(row: Row, text: string | undefined, { problems, notes }: MessageLists): Value {
  const defaultValue = parseDefault(row);
  if (text === undefined || (text === '' && !TYPES_ALLOWING_EMPTY.has(row.type)))
    return defaultValue;
  if (row.unit === 'port' && SERVICE_LINK_URL.test(text)) {
    notes.push(
      `${formatAssignment(row, text)} is a Kubernetes service link and is ignored: ` +
        `using ${row.default}. Set enableServiceLinks: false in the pod spec to remove such variables.`,
    );
    return defaultValue;
  }
  const result = parseValue(row, text);
  if (!('value' in result) && row.invalidMessage !== undefined) {
    problems.push(row.invalidMessage.replace('{value}', () => sanitizeForMessage(text)));
    return defaultValue;
  }
  if ('expected' in result) {
    problems.push(`${formatAssignment(row, text)} must be ${result.expected}${formatExample(row)}`);
    return defaultValue;
  }
  if ('text' in result) {
    problems.push(`${formatAssignment(row, text)}: ${result.text}`);
    return defaultValue;
  }
  if (row.noEffectReason !== undefined && !isSame(result.value, defaultValue)) {
    notes.push(`${formatAssignment(row, text)}: ${row.noEffectReason}`);
  }
  return isPastedPem(row, text) ? PEM_PLACEHOLDER : result.value;
}

function isPastedPem(row: Row, text: string): boolean {
  return row.type === 'path' && PEM_TEXT.test(text);
}

/** Returns '' for a row without a default, regardless of its type. */
export function parseDefault(row: Row): Value {
  if (row.default === '') return '';
  const result = parseValue(row, row.default);
  if ('value' in result) return result.value;
  throw new Error(`the default of ${row.name} is not valid`);
}

function isSame(a: Value, b: Value): boolean {
  return JSON.stringify(a) === JSON.stringify(b);
}

/** Formats as `PORT="abc"`. The value is quoted and truncated, and secrets are masked. */
function formatAssignment(row: Row, text: string): string {
  if (row.secret === true) return `${row.name}=***`;
  if (isPastedPem(row, text)) return `${row.name}=${PEM_PLACEHOLDER}`;
  return `${row.name}="${sanitizeForMessage(text)}"`;
}

function formatExample(row: Row): string {
  return row.default === '' ? '' : `; for example ${row.name}=${row.default}`;
}

function reportUnknownVariables(env: Environment, notes: string[], warnings: string[]): void {
  const names = new Set(SETTINGS_TABLE.map((row) => row.name));
  let found = 0;
  for (const name of Object.keys(env)) {
    if (names.has(name) || found === UNKNOWN_NAMES_REPORTED_MAX) continue;
    // Envoy Gateway sets this variable, and its users cannot remove it. envoyproxy/ratelimit ignores it too.
    if (name === 'GRPC_SERVER_TLS_CA_CERT' && env['CONFIG_GRPC_XDS_NODE_ID'] === 'envoy-ratelimit')
      continue;
    const nearest = findClosestSetting(name);
    if (nearest === null && !looksLikeSetting(name)) continue;
    found += 1;
    const text = `${escapeInvisible(name)} is not a setting:`;
    if (nearest === null) notes.push(`${text} it has no effect`);
    else warnings.push(`${text} did you mean ${nearest}?`);
  }
}

function deepFreeze<T>(value: T): T {
  if (typeof value !== 'object' || value === null || value instanceof Secret) return value;
  for (const inner of Object.values(value)) deepFreeze(inner);
  return Object.freeze(value);
}
