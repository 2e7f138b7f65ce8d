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
  /** Replace the generator's own requests. Each has its gRPC prefix. */
  readonly messages?: readonly Uint8Array[];
}

/** The scheduled calls of one class, and those that were allowed or rejected in time. */
export interface ClassReport {
  readonly due: number;
  readonly ok: number;
  readonly over: number;
}

/** `classes` are the CLASS arguments of flood.c. */
export async function runFlood(
  { program, port, headers, messages }: FloodTarget,
  seconds: number,
  ...classes: readonly string[]
): Promise<Readonly<Record<string, ClassReport>>> {
  const directory = mkdtempSync(join(tmpdir(), 'weir-flood-'));
  const save = (name: string, blocks: readonly Uint8Array[]): string => {
    writeFileSync(join(directory, name), encodeBlocks(blocks));
    return join(directory, name);
  };
  const env = {
    ...(headers && { FLOOD_HEADERS: save('headers', [headers.first, ...headers.cycle]) }),
    ...(messages && { FLOOD_MESSAGES: save('messages', messages) }),
  };
  const args = [String(port), String(seconds), ...classes];
  const { stdout } = await promisify(execFile)(program, args, { env }).finally(() =>
    rmSync(directory, { recursive: true }),
  );
  return (JSON.parse(stdout) as { classes: Record<string, ClassReport> }).classes;
}

function encodeBlocks(blocks: readonly Uint8Array[]): Buffer {
  return Buffer.concat(
    blocks.flatMap((block) => [Buffer.of(block.length >> 8, block.length), block]),
  );
}
