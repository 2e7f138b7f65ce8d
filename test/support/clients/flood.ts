/** Runs the load generator in ../flood/flood.c. */
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { HeaderBlocks } from './h2c-connection.ts';

export const FLOOD_LIMITS = `
domain: flood
descriptors:
  - { key: free, rate_limit: { unit: year, requests_per_unit: 4000000000 } }
  - { key: over, rate_limit: { unit: year, requests_per_unit: 1 } }
  - { key: polite, rate_limit: { unit: year, requests_per_unit: 1 } }
`;

export interface FloodTarget {
  readonly program: string;
  readonly port: number;
  /** Replaces the generator's own minimal headers. */
  readonly headers?: HeaderBlocks | undefined;
}

/** The scheduled calls of one class, and those that were allowed or rejected in time. */
export interface ClassReport {
  readonly due: number;
  readonly ok: number;
  readonly over: number;
}

/** `classes` are the CLASS arguments of flood.c. */
export async function runFlood(
  { program, port, headers }: FloodTarget,
  seconds: number,
  ...classes: readonly string[]
): Promise<Readonly<Record<string, ClassReport>>> {
  const directory = mkdtempSync(join(tmpdir(), 'weir-flood-'));
  const path = join(directory, 'headers');
  if (headers !== undefined) writeFileSync(path, encodeBlocks(headers));
  const env = headers === undefined ? {} : { FLOOD_HEADERS: path };
  const args = [String(port), String(seconds), ...classes];
  const { stdout } = await promisify(execFile)(program, args, { env }).finally(() =>
    rmSync(directory, { recursive: true }),
  );
  return (JSON.parse(stdout) as { classes: Record<string, ClassReport> }).classes;
}

function encodeBlocks({ first, cycle }: HeaderBlocks): Buffer {
  return Buffer.concat(
    [first, ...cycle].flatMap((block) => [Buffer.of(block.length >> 8, block.length), block]),
  );
}
