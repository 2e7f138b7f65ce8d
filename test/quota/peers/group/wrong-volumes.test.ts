/** Gives voters a directory of another founding of the group, or one that their own rejoin has superseded. */
// @module-tag slow
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import type { Quota } from '../../../../src/core/rules/leased/quota.ts';
import { Unit } from '../../../../src/core/rules/unit.ts';
import { isDataFile } from '../../../../src/quota/peers/storage/file-names.ts';
import {
  type GroupFixture,
  type Member,
  StallFreeFixture,
  WAIT_TIMEOUT_MS,
} from '../support/group-fixture.ts';

const QUOTA: Quota = { kind: 'count', limit: 90, unit: Unit.YEAR };

let fixture: GroupFixture;
afterEach(() => fixture.stop());

/** Reads everything in a directory but the number of starts, which the voter counts before it can ask its peers. */
function readContents(directory: string): string[] {
  return readdirSync(directory)
    .filter(isDataFile)
    .map((name) => readFileSync(join(directory, name), 'latin1'))
    .map((text) => text.replace(/"starts": \d+,\s+"checksum": \d+/, ''));
}

async function spend(member: Member, user: string): Promise<void> {
  member.track(user, QUOTA);
  await member.waitUntilAllowed(user);
}

function listAccounts({ group }: Member): string[] {
  return [...(group.ledger?.accounts.keys() ?? [])];
}

test(
  'a voter refuses a directory of another group, which resumes once its majority is back',
  async () => {
    fixture = await StallFreeFixture.start(3);
    const first = await fixture.waitForLeader();
    await spend(first, 'ann');
    const { groupId } = first.group;
    const ids = fixture.voters.map(({ id }) => id);
    const originals = ids.map((id) => fixture.getDirectory(id));
    await Promise.all(fixture.members.map(({ group }) => group.stop()));

    const voters = await Promise.all(ids.map((id) => fixture.addVoter(id)));
    await fixture.waitForLeader(voters);
    // The spender must be a voter that restarts below. One that keeps running would ask the resumed group for a share.
    await spend(voters[0]!, 'bob');
    const founding = { kind: 'group-founded', groupId: voters[0]!.group.groupId };
    for (const { events } of voters) expect(events).toContainEqual(founding);
    expect(founding.groupId).not.toBe(groupId);

    const giveBack = async (index: number): Promise<Member> => {
      await voters[index]!.group.stop();
      voters[index] = await fixture.addVoter(ids[index]!, { directory: originals[index]! });
      return voters[index];
    };
    const contents = readContents(originals[0]!);
    const outnumbered = await giveBack(0);
    await outnumbered.waitForEvent('directory-refused');
    expect(outnumbered.group.whyNotVoting).toContain(
      `refuses its data directory: the directory belongs to group ${groupId}, and those of 'voter-2', 'voter-3' do not`,
    );
    expect(outnumbered.group.status.failure).not.toBeNull();
    expect(readContents(originals[0]!)).toEqual(contents);
    for (const { group } of voters.slice(1))
      expect([group.whyNotVoting, group.status.connectedPeers]).toEqual([null, 1]);

    await giveBack(1);
    const leader = await fixture.waitForLeader(voters.slice(0, 2));
    expect(listAccounts(leader)).toEqual(['ann']);
    expect([outnumbered.group.whyNotVoting, leader.group.groupId]).toEqual([null, groupId]);
    await expect.poll(() => voters[2]!.group.whyNotVoting).toContain('refuses');
  },
  2 * WAIT_TIMEOUT_MS,
);

test(
  'a voter refuses the directory that it had before it rejoined',
  async () => {
    fixture = await StallFreeFixture.start(3);
    const leader = await fixture.waitForLeader();
    const [a, b] = fixture.members.filter((member) => member !== leader) as [Member, Member];
    const original = fixture.getDirectory(a.id);
    await a.group.stop();
    const rejoined = await fixture.addVoter(a.id);
    await rejoined.waitForEvent('voter-rejoined');
    await b.group.stop();
    await spend(await fixture.waitForLeader([leader, rejoined]), 'ann');
    await Promise.all([leader, rejoined].map(({ group }) => group.stop()));

    // These two are a majority, and neither directory has ann's usage.
    const contents = readContents(original);
    const stale = await fixture.addVoter(a.id, { directory: original });
    const behind = await fixture.restartVoter(b.id);
    await stale.waitForEvent('directory-refused');
    expect(stale.group.whyNotVoting).toContain('has since rejoined with another directory');
    expect([stale.isLeader, behind.isLeader]).toEqual([false, false]);

    const returned = await fixture.restartVoter(leader.id);
    expect(listAccounts(await fixture.waitForLeader([behind, returned]))).toEqual(['ann']);
    expect(readContents(original)).toEqual(contents);
  },
  2 * WAIT_TIMEOUT_MS,
);
