/** The input and the table of `weir check --envoy`. */
import { createReadStream, statSync } from 'node:fs';
import type { CheckedLimits } from '../config/check-limits.ts';
import { decodeFile, formatFsError, type LimitsFile } from '../config/files/read-limits-file.ts';
import { formatProblem } from '../config/problem.ts';
import type { DescriptorReport, EnvoyReport, RouteReport } from '../envoy-check/check-envoy.ts';
import { CommandError } from './errors.ts';
import { readAtMost, STANDARD_INPUT } from './limits-input.ts';
import { formatTable } from './table.ts';

/** The total for all files: about 300,000 routes of a dump. */
export const ENVOY_BYTES_MAX = 256 * 2 ** 20;
/** Every row is padded to the longest cell, so one huge name would otherwise multiply the output. */
const TABLE_WIDTH_MAX = 400;

/** `input` is the file that the path `-` stands for. */
export async function checkEnvoyFiles(
  paths: readonly string[],
  limits: CheckedLimits,
  input: LimitsFile | undefined,
): Promise<EnvoyReport> {
  const files = [];
  let bytesLeft = ENVOY_BYTES_MAX;
  for (const path of new Set(paths)) {
    const file =
      path === STANDARD_INPUT ? (input as LimitsFile) : await readEnvoyFile(path, bytesLeft);
    if ('problem' in file) throw new CommandError(formatProblem(file.problem));
    bytesLeft -= file.text.length;
    files.push(file);
  }
  const { checkEnvoy } = await import('../envoy-check/check-envoy.ts');
  return checkEnvoy(files, limits);
}

/** The path may be a pipe, as in `--envoy <(curl ...)`. */
async function readEnvoyFile(path: string, bytesMax: number): Promise<LimitsFile> {
  let content: Buffer | null;
  try {
    content =
      statSync(path).size > bytesMax ? null : await readAtMost(createReadStream(path), bytesMax);
  } catch (error) {
    throw new CommandError(`${path}: ${formatFsError(error, path, 'file')}`);
  }
  if (content !== null) return decodeFile(path, content);
  throw new CommandError(
    `${path}: the Envoy configuration exceeds ${ENVOY_BYTES_MAX / 2 ** 20} MiB. Check one proxy at a time, or compact the dump with jq -c`,
  );
}

export function formatRoutes(routes: readonly RouteReport[]): string[] {
  if (routes.length === 0) return [];
  const rows = routes.flatMap(({ listener, virtualHost, route, descriptors, unverified }) => {
    const cells = descriptors.map(formatDescriptor);
    if (unverified > 0) cells.push(['?', '?', 'not verified']);
    if (cells.length === 0) cells.push(['-', '-', 'no limit']);
    return cells.map((rest) => [listener, virtualHost, route, ...rest]);
  });
  return [
    ...formatTable(
      ['LISTENER', 'HOST', 'ROUTE', 'DOMAIN', 'DESCRIPTOR', 'LIMITS'],
      rows,
      TABLE_WIDTH_MAX,
    ),
    '',
  ];
}

function formatDescriptor({
  domain,
  descriptor,
  afterResponse,
  suppliesLimit,
  limits,
  limitCount,
  partial,
}: DescriptorReport): string[] {
  const texts = limits.map(
    ({ rule, limit, shadowMode }) =>
      `${limit}${shadowMode ? ' in shadow mode' : ''}${limitCount > 1 || partial ? ` (${rule})` : ''}`,
  );
  if (limitCount > limits.length) texts.push(`and ${limitCount - limits.length} more`);
  if (partial) texts.push('otherwise no limit');
  if (suppliesLimit) texts.unshift('supplied by Envoy');
  return [
    domain,
    afterResponse ? `${descriptor} (after the response)` : descriptor,
    texts.join(', ') || 'no limit',
  ];
}
