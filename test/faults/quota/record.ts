/** Appends the measurements of each long-profile scenario to .cache/faults.jsonl. */
import { appendFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { isLong } from '../profile.ts';

const FILE = fileURLToPath(new URL('../../../.cache/faults.jsonl', import.meta.url));

export function recordScenario(row: string, measured: Readonly<Record<string, unknown>>): void {
  if (isLong) appendFileSync(FILE, `${JSON.stringify({ row, ...measured })}\n`);
}
