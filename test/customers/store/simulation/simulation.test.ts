/** STORE_SEEDS=1000 runs more seeds. */
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { startOwnRedis } from '../../../support/admin-replica.ts';
import { createBugEnv, type SourceBug } from '../../../support/planted-bug.ts';
import { deriveSeed } from '../../../support/seeded.ts';
import { connect } from '../connect.ts';
import { simulate } from './simulation.ts';

const SEEDS = Number(process.env['STORE_SEEDS'] ?? 10);
const MAIN = fileURLToPath(new URL('./main.ts', import.meta.url));

/** `seed` is a run that finds the bug. After a change to the store, `main.ts` finds a new one. */
const BUGS: readonly (SourceBug & { name: string; seed: number; finding: string })[] = [
  {
    name: 'a restore does not count what it wrote',
    file: 'store/redis-scripts.ts',
    right: "then return 'incomplete' end",
    wrong: 'then end',
    seed: 17,
    finding: 'unverified write',
  },
  {
    name: 'the first replica to restore wins',
    file: 'store/copy.ts',
    right: 'if (includesAll(stored.vector, own.vector)) return stored;',
    wrong: 'if (stored.records.count > 0) return stored;',
    seed: 2,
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
    seed: 5,
    finding: 'overwriting import',
  },
];

test('replicas converge on every acknowledged write', { timeout: SEEDS * 20_000 }, async () => {
  const { redis } = connect((await startOwnRedis()).port);
  let acknowledged = 0;
  for (let run = 0; run < SEEDS; run += 1) acknowledged += await simulate(redis, deriveSeed(run));
  expect(acknowledged).toBeGreaterThan(3 * SEEDS);
});

test.each(BUGS)('finds the planted bug: $name', async ({ seed, finding, ...bug }) => {
  const { port } = await startOwnRedis();
  const args = [MAIN, String(port), String(seed), '1'];
  const { stdout } = await promisify(execFile)(process.execPath, args, { env: createBugEnv(bug) });
  expect(stdout).toContain(finding);
});
