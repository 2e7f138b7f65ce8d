/** STORE_SEEDS=1000 runs more seeds. */
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { startOwnRedis } from '../../../support/admin-replica.ts';
import { createBugEnv, type SourceBug } from '../../../support/planted-bug.ts';
import { testRounds } from '../../../support/runner/rounds.ts';
import { deriveSeed } from '../../../support/seeded.ts';
import { connect } from '../connect.ts';
import { simulateDoubleFault } from './double-faults.ts';
import { simulate } from './simulation.ts';

const SEEDS = Number(process.env['STORE_SEEDS'] ?? 5);
const MAIN = fileURLToPath(new URL('./main.ts', import.meta.url));

/** `seed` is a run that finds the bug. After a change to the store, `main.ts` finds a new one. */
const BUGS: readonly (SourceBug & { name: string; seed: number; finding: string })[] = [
  {
    name: 'a restore does not count what it wrote',
    file: 'store/redis-scripts.ts',
    right: "then return 'incomplete' end",
    wrong: 'then end',
    seed: 52,
    finding: 'unverified write',
  },
  {
    name: 'the first replica to restore wins',
    file: 'store/merge-copies.ts',
    right: 'if (includesAll(stored.vector, own.vector)) return stored;',
    wrong: 'if (stored.records.count > 0) return stored;',
    seed: 8,
    finding: 'lost write',
  },
  {
    name: 'a scan is not verified',
    file: 'store/redis-table-reader.ts',
    right: 'if (matchesStamp(stored) && isIntact(stored, head)) return',
    wrong: 'if (stored.copy.records.count > 0 || isIntact(stored, head)) return',
    seed: 20,
    finding: 'partial import',
  },
  {
    name: 'an import overwrites concurrent writes',
    file: 'store/apply-import.ts',
    right: 'throw createConflict(name);',
    wrong: ';',
    seed: 6,
    finding: 'overwriting import',
  },
  {
    name: 'an update claims the whole record',
    file: 'store/redis-customer-store.ts',
    right: 'buildUpdateIntents(writeId, names, fields)',
    wrong: 'buildUpdateIntents(writeId, names, undefined)',
    seed: 1,
    finding: 'outdated intent',
  },
  {
    name: 'a removal leaves no dated marker',
    file: 'store/merge-copies.ts',
    right: 'const intents = [...(this.#updatesByRecord.get(hashText(name)) ?? [])];',
    wrong: 'const intents = [...((record && this.#updatesByRecord.get(hashText(name))) ?? [])];',
    seed: 5,
    finding: 'outdated intent',
  },
  {
    name: 'an old copy revives what a restore removed',
    file: 'store/merge-copies.ts',
    right: 'if (intent.replaced?.domain !== domain) continue;',
    wrong: 'if (intent.replaced?.domain !== domain || record === undefined) continue;',
    seed: 6,
    finding: 'outdated intent',
  },
  {
    name: "writes are dated by the replica's clock",
    file: 'store/record-table.ts',
    right: 'const timeUs = Number(seconds) * 1e6 + Number(microseconds);',
    wrong: 'const timeUs = this.#wallNow() * 1000;',
    seed: 3,
    finding: 'outdated intent',
  },
];

testRounds(
  'after a loss and a second fault, the newest intent wins',
  { short: 1, long: 2 * SEEDS },
  async (runs) => {
    const { redis } = connect((await startOwnRedis()).port);
    for (let run = 0; run < runs; run += 1) await simulateDoubleFault(redis, deriveSeed(run));
  },
);

testRounds(
  'replicas converge on every acknowledged write',
  { short: 1, long: SEEDS, timeout: SEEDS * 40_000 },
  async (runs) => {
    const { redis } = connect((await startOwnRedis()).port);
    let acknowledged = 0;
    for (let run = 0; run < runs; run += 1) acknowledged += await simulate(redis, deriveSeed(run));
    // The faults of a single run may leave few writes.
    if (runs === SEEDS) expect(acknowledged).toBeGreaterThan(3 * SEEDS);
  },
);

test.each(BUGS)(
  'finds the planted bug: $name',
  { tags: 'slow' },
  async ({ seed, finding, ...bug }) => {
    const { port } = await startOwnRedis();
    const kind = finding === 'outdated intent' ? 'double-faults' : 'faults';
    const args = [MAIN, kind, String(port), String(seed), '1'];
    const { stdout } = await promisify(execFile)(process.execPath, args, {
      env: createBugEnv(bug),
    });
    expect(stdout).toContain(finding);
  },
);
