/** Covers voters that restart with a lost disk, an unusable directory or a different voter list. */
// @module-tag slow
import { once } from 'node:events';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from 'node:tls';
import { afterEach, describe, expect, it } from 'vitest';
import { RaftStorage } from '../../../../src/quota/peers/storage/raft-storage.ts';
import type { PeerTls } from '../../../../src/quota/peers/transport/peer-tls.ts';
import { until } from '../../../support/child.ts';
import { freePort } from '../../../support/free-ports.ts';
import {
  GroupFixture,
  LARGE_QUOTA,
  type Member,
  WAIT_TIMEOUT_MS,
} from '../support/group-fixture.ts';
import { loadTls } from '../support/peer-tls.ts';

let fixture: GroupFixture;
afterEach(() => fixture.stop());

/** Enough pre-votes for several failed elections. */
const PRE_VOTES_MIN = 12;

async function listOthers(member: Member): Promise<[Member, Member]> {
  return fixture.members.filter((candidate) => candidate !== member) as [Member, Member];
}

describe('a voter that lost its disk', () => {
  it('does not vote until it has the entries that it acknowledged', async () => {
    fixture = await GroupFixture.start(3);
    const a = await fixture.waitForLeader();
    const [b, c] = await listOthers(a);
    await b.group.stop();
    a.track('r');
    await a.waitUntilAllowed('r');
    await c.group.stop();
    const lost = await fixture.addVoter(c.id);
    await lost.waitForEvent('disk-lost');
    expect(lost.group.status.failure?.message).toMatch(
      /voter's data directory is empty, but 'voter-\d' has voted in this group before/,
    );
    expect(lost.group.whyNotVoting).toContain(`Start or reconnect '${b.id}'`);
    await a.group.stop();
    const restarted = await fixture.restartVoter(b.id);
    await expect
      .poll(() => restarted.group.counts.getMessageCount('pre-vote', 'sent'))
      .toBeGreaterThanOrEqual(PRE_VOTES_MIN);
    expect([lost, restarted].some(({ isLeader }) => isLeader)).toBe(false);
    expect(lost.group.status.raft?.term).toBe(1);

    await fixture.restartVoter(a.id);
    await lost.waitForEvent('voter-rejoined');
    expect([lost.group.whyNotVoting, lost.group.status.failure]).toEqual([null, null]);
    expect(lost.group.ledger?.accounts.has('r')).toBe(true);
  });
});

describe('a new group', () => {
  it('elects a leader only once all voters are present', async () => {
    fixture = new GroupFixture();
    await fixture.listVoters('a', 'b', 'c');
    const [a] = await Promise.all(['a', 'b'].map((id) => fixture.addVoter(id)));
    await expect.poll(() => a!.group.status.connectedPeers).toBe(1);
    expect(a!.group.status.raft).toMatchObject({ role: 'follower', term: 1 });
    await fixture.addVoter('c');
    await fixture.waitForLeader();
  });
});

describe('a changed voter list', () => {
  it.each([
    ['from 1 to 3 voters', 1, 3],
    ['from 3 to 1 voter', 3, 1],
    ['from 3 to 5 voters', 3, 5],
  ])('is rejected by a directory created for the old list: %s', async (_name, before, after) => {
    fixture = await GroupFixture.start(before);
    const [first] = fixture.members as [Member];
    await fixture.waitForLeader();
    await first.group.stop();
    fixture.voters = [];
    for (let index = 1; index <= after; index++) await fixture.listVoters(`voter-${index}`);
    await expect(fixture.restartVoter(first.id)).rejects.toThrow(
      /has the voters 'voter-1'.*but QUOTA_PEERS names .*#reset-the-group/,
    );
  });

  it('is detected by voters with new directories', async () => {
    fixture = await GroupFixture.start(3);
    await fixture.waitForLeader();
    const added = { id: 'voter-4', host: '127.0.0.1', port: await freePort() };
    const last = { id: 'voter-5', host: '127.0.0.1', port: await freePort() };
    const voters = [...fixture.voters, added, last];
    const listen = { host: added.host, port: added.port };
    const directory = join(fixture.createTempDirectory(), 'raft');
    const four = await fixture.add({ nodeId: added.id, voters, listen, directory });
    await four.waitForEvent('peer-lost');
    expect(four.group.status.raft?.role).toBe('follower');
  });
});

describe('a temporarily unusable directory', () => {
  it('is retried, and the voter rejoins without a restart', async () => {
    fixture = await GroupFixture.start(3);
    const leader = await fixture.waitForLeader();
    const [b] = await listOthers(leader);
    await b.group.stop();
    const directory = fixture.getDirectory(b.id);
    const voters = fixture.voters.map(({ id }) => id);
    const owner = { clusterId: 'test', nodeId: b.id, voters };
    const { storage } = await RaftStorage.open(directory, owner);
    const restarted = await fixture.addVoter(b.id, { directory });
    expect(restarted.group.status.failure).toMatchObject({ code: 'locked' });
    await storage.close();
    await until(
      () => restarted.group.status.raft?.leader ?? null,
      // A stall can cause another election.
      (id) => fixture.members.some((member) => member.isLeader && member.id === id),
      WAIT_TIMEOUT_MS,
    );
    expect(restarted.group.status.failure).toBeNull();
    expect(restarted.eventKinds().filter((kind) => kind === 'voter-failed')).toHaveLength(1);
  });

  it('uses the current certificates when the voter starts late', async () => {
    fixture = new GroupFixture();
    await fixture.listVoters('a');
    const port = fixture.getPort('a');
    const directory = join(fixture.createTempDirectory(), 'raft');
    const owner = { clusterId: 'test', nodeId: 'a', voters: ['a'] };
    const { storage } = await RaftStorage.open(directory, owner);
    let renew: (tls: PeerTls) => void = () => {};
    await fixture.addVoter('a', {
      directory,
      tls: loadTls('server'),
      watchTls: (apply) => {
        renew = apply;
        return () => {};
      },
    });
    renew(loadTls('envoy'));
    await storage.close();
    await fixture.waitForLeader();
    const servername = 'envoy.test';
    const socket = connect({ port, host: '127.0.0.1', ...loadTls('server'), servername });
    await once(socket, 'secureConnect');
    socket.destroy();
  });

  it('stops a leader, which no longer reports itself as leader', async () => {
    fixture = new GroupFixture();
    const directory = join(fixture.createTempDirectory(), 'raft');
    const alone = await fixture.add({ nodeId: 'a', voters: [], directory });
    alone.track('r');
    await alone.waitUntilAllowed('r');
    rmSync(directory, { recursive: true });
    // Changing many limits fills the log up to its next snapshot, which writes to the removed directory.
    let limit = 1000;
    await until(
      () => {
        limit += 1;
        for (let index = 0; index < 1000; index += 1)
          alone.track(`r${index}`, { ...LARGE_QUOTA, limit });
        return alone.eventKinds();
      },
      (kinds) => kinds.includes('voter-failed'),
      WAIT_TIMEOUT_MS,
    );
    expect(alone.group.status).toMatchObject({ raft: null, failure: { code: 'io' } });
  });
});
