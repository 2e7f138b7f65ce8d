/**
 * The fixtures are the directories of three voters from an earlier release, killed under load, with only their locks
 * removed. They must open intact, gain the voter list, and stay readable by that release.
 */
import { cpSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterEach, expect, test } from 'vitest';
import type { CountAccount } from '../../../src/core/quota/count-account.ts';
import { freePort } from '../../support/free-ports.ts';
import { GroupRig } from '../support/group-rig.ts';

const VOTERS = ['voter-1', 'voter-2', 'voter-3'];
let rig: GroupRig;
afterEach(() => rig.stop());

async function readIdentity(directory: string): Promise<Record<string, unknown>> {
  return JSON.parse(await readFile(join(directory, 'identity.json'), 'utf8'));
}

test("restores a group and its quota usage from an earlier release's directories", async () => {
  rig = new GroupRig();
  const root = rig.createTempDirectory();
  for (const id of VOTERS) {
    cpSync(fileURLToPath(new URL(id, import.meta.url)), join(root, id), { recursive: true });
    rig.voters.push({ id, host: '127.0.0.1', port: await freePort() });
  }
  const before = await readIdentity(join(root, 'voter-1'));
  await Promise.all(
    VOTERS.map((id) => rig.addVoter(id, { clusterId: 'weir', directory: join(root, id) })),
  );
  const { group } = await rig.waitForLeader();
  const [account] = [...group.ledger!.accounts.values()].filter(({ kind }) => kind === 'count');
  expect(account?.quota.limit).toBe(1_000_000);
  expect((account as CountAccount).taken).toBeGreaterThanOrEqual(252);
  const after = await readIdentity(join(root, 'voter-1'));
  expect(after).toMatchObject({ voters: VOTERS, starts: 2 });
  expect(Object.keys(after)).toEqual([...Object.keys(before), 'voters', 'votersChecksum']);
});
