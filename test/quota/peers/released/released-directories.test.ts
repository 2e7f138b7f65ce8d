/**
 * The fixtures are directories that earlier releases wrote, with only their locks removed. They must open intact. The
 * three `voter-N` were killed under load, and must also gain the voter list and stay readable by their release.
 */
import { cpSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterEach, expect, test } from 'vitest';
import { decodeCommand } from '../../../../src/quota/ledger/command-codec.ts';
import type { CountAccount } from '../../../../src/quota/ledger/count-account.ts';
import { decodeLedger, hashLedger } from '../../../../src/quota/ledger/ledger-codec.ts';
import { RaftStorage } from '../../../../src/quota/peers/storage/raft-storage.ts';
import { until } from '../../../support/child.ts';
import { freePort } from '../../../support/free-ports.ts';
import { GroupFixture, WAIT_TIMEOUT_MS } from '../support/group-fixture.ts';

const VOTERS = ['voter-1', 'voter-2', 'voter-3'];
let fixture: GroupFixture;
afterEach(() => fixture.stop());

async function readIdentity(directory: string): Promise<Record<string, unknown>> {
  return JSON.parse(await readFile(join(directory, 'identity.json'), 'utf8'));
}

test("restores a group and its quota usage from an earlier release's directories", {
  tags: 'slow',
}, async () => {
  fixture = new GroupFixture();
  const root = fixture.createTempDirectory();
  for (const id of VOTERS) {
    cpSync(fileURLToPath(new URL(id, import.meta.url)), join(root, id), { recursive: true });
    fixture.voters.push({ id, host: '127.0.0.1', port: await freePort() });
  }
  const before = await readIdentity(join(root, 'voter-1'));
  await Promise.all(
    VOTERS.map((id) => fixture.addVoter(id, { clusterId: 'weir', directory: join(root, id) })),
  );
  const { group } = await fixture.waitForLeader();
  const [account] = [...group.ledger!.accounts.values()].filter(({ kind }) => kind === 'count');
  expect(account?.quota.limit).toBe(1_000_000);
  expect((account as CountAccount).taken).toBeGreaterThanOrEqual(252);
  const after = await until(
    () => readIdentity(join(root, 'voter-1')),
    (file) => 'group' in file,
    WAIT_TIMEOUT_MS,
  );
  expect(after).toMatchObject({ voters: VOTERS, starts: 2 });
  expect(Object.keys(after)).toEqual([
    ...Object.keys(before),
    'voters',
    'votersChecksum',
    'group',
    'groupChecksum',
  ]);
});

// The fingerprints and statuses are what each release reported for its directory. The voter of 0.6.0 had rejoined.
test.each([
  ['0.5.0', 'test', 'voter-1', 'b1a7096d337653ee', { term: 4, snapshotIndex: 40, last: 64 }],
  ['0.6.0', 'weir', 'voter-2', '58fb94d5447d2491', { term: 6, snapshotIndex: 16, last: 24 }],
])(
  'restores the snapshot and log that %s wrote, and does not mistake them for a lost disk',
  async (release, clusterId, nodeId, fingerprint, status) => {
    fixture = new GroupFixture();
    const directory = fixture.createTempDirectory();
    cpSync(fileURLToPath(new URL(release, import.meta.url)), directory, { recursive: true });
    const owner = { clusterId, nodeId, voters: VOTERS };
    const { storage, restored, notes } = await RaftStorage.open(directory, owner);
    await storage.close();
    const ledger = decodeLedger(restored.snapshot!.bytes);
    for (const { payload, term } of restored.entries)
      if (payload !== null) ledger.apply(decodeCommand(payload), term);
    expect([hashLedger(ledger), notes]).toEqual([fingerprint, []]);
    for (const id of VOTERS) fixture.voters.push({ id, host: '127.0.0.1', port: await freePort() });
    const { group } = await fixture.addVoter(nodeId, { clusterId, directory });
    expect(group.status.raft).toMatchObject(status);
    expect(group.whyNotVoting).toBeNull();
  },
);
