/** Arguments and options that several commands share. */
import { describeInvalidDescriptor, parseDescriptor } from '../core/rules/parse-descriptor.ts';
import { formatFlag } from './command.ts';
import { UsageError } from './errors.ts';

export const DOMAIN = { help: 'rate limit domain' } as const;
export const DESCRIPTOR = {
  help: "descriptor, as 'key=value,key=value'; write a comma inside a value as '\\,'",
} as const;

export const JSON_OPTION = { json: { help: 'print JSON' } } as const;

export const FILE_OPTIONS = {
  mergeDomains: { help: 'merge files that define the same domain' },
  ignoreDotFiles: { help: 'skip files whose names start with a dot' },
} as const;

export const ADMIN_OPTIONS = {
  server: {
    value: 'host:port',
    help: 'admin port of a replica, prefixed with https:// for TLS (default: WEIR_SERVER if set, otherwise the local ADMIN_PORT)',
  },
  tokenFile: {
    value: 'file',
    help: 'file that contains an admin token (default: WEIR_TOKEN_FILE)',
  },
  ...JSON_OPTION,
} as const;

export const CHANGE_OPTIONS = {
  reason: { value: 'text', required: true, help: 'reason for the change, for the audit log' },
  by: { value: 'name', help: 'author of the change (default: your login name)' },
  dryRun: { help: 'show the effect without changing anything' },
  ...ADMIN_OPTIONS,
} as const;

export const CHANGE_EXIT_CODES = {
  0: 'the change was applied',
  1: 'the server rejected the change or did not respond',
} as const;

export const MAX_REMOVALS = {
  value: 'n',
  help: 'fail if the import would remove the record or the plan of more customers than this number or percentage, such as 100 or 5% (default without a terminal: 10%, but at least 10)',
} as const;

export const IMPORT_EXIT_CODES = {
  0: 'the file was imported',
  1: 'a row is invalid, or the request failed',
  2: 'the arguments are invalid, or the file is unreadable',
} as const;

export function requireDescriptor(text: string): NonNullable<ReturnType<typeof parseDescriptor>> {
  const descriptor = parseDescriptor(text);
  if (descriptor === null) throw new UsageError(describeInvalidDescriptor(text));
  return descriptor;
}

/** Throws if any of `options` was given. `condition` ends the message, as in `with --config`. */
export function rejectOptions(options: Readonly<Record<string, unknown>>, condition: string): void {
  for (const [name, value] of Object.entries(options)) {
    if (value === undefined || value === false) continue;
    throw new UsageError(`${formatFlag(name)} cannot be used ${condition}`);
  }
}

export function parseInteger(flag: string, text: string, min: number, max: number): number {
  const value = /^\d+$/.test(text) ? Number(text) : Number.NaN;
  if (value >= min && value <= max) return value;
  const range = `${min} to ${max.toLocaleString('en-US')}`;
  throw new UsageError(`invalid ${flag} '${text}': expected an integer from ${range}`);
}
