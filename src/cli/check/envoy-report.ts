/** Reads the input of `weir check --envoy`, and runs the check. */
import { createReadStream, statSync } from 'node:fs';
import { resolve } from 'node:path';
import type { EnvoyReport } from '../../check/envoy/check-envoy.ts';
import type { IsAllowed } from '../../check/envoy/findings.ts';
import type { EnvoyFile } from '../../check/envoy/inventory.ts';
import type { CheckedLimits } from '../../config/check-limits.ts';
import { listFiles, WalkError } from '../../config/files/directory-walk.ts';
import { decodeFile, formatFsError, type LimitsFile } from '../../config/files/read-limits-file.ts';
import { formatProblem } from '../../config/problem.ts';
import { CommandError } from '../errors.ts';
import { readAtMost, STANDARD_INPUT } from './limits-input.ts';

/** The total for all files: about 300,000 routes of a dump. */
export const ENVOY_BYTES_MAX = 256 * 2 ** 20;

/** `input` is the file that the path `-` stands for. */
export async function checkEnvoyFiles(
  paths: readonly string[],
  limits: CheckedLimits | null,
  input: LimitsFile | undefined,
  isAllowed: IsAllowed,
): Promise<EnvoyReport> {
  const files = new Map<string, EnvoyFile>();
  let bytesLeft = ENVOY_BYTES_MAX;
  for (const named of paths) {
    const found = named === STANDARD_INPUT ? null : listDirectory(named);
    for (const path of found ?? [named]) {
      if (files.has(resolve(path))) continue;
      const file =
        path === STANDARD_INPUT ? (input as LimitsFile) : await readEnvoyFile(path, bytesLeft);
      if ('problem' in file) throw new CommandError(formatProblem(file.problem));
      bytesLeft -= file.text.length;
      files.set(resolve(path), { ...file, isOptional: found !== null });
    }
  }
  const { checkEnvoy } = await import('../../check/envoy/check-envoy.ts');
  return checkEnvoy([...files.values()], limits, isAllowed);
}

/** Returns the YAML and JSON files at any depth, or null if the path is not a directory. */
function listDirectory(path: string): string[] | null {
  let files: string[];
  try {
    if (!statSync(path).isDirectory()) return null;
    files = listFiles({ path, ignoreDotFiles: true }).filter((file) =>
      /\.(?:ya?ml|json)$/i.test(file),
    );
  } catch (error) {
    const cause = error instanceof WalkError ? error.message : formatFsError(error, path, 'file');
    throw new CommandError(`${path}: ${cause}`);
  }
  if (files.length === 0) throw new CommandError(`${path}: the directory has no YAML or JSON file`);
  return files;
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
