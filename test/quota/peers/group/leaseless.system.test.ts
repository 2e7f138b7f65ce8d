import { afterEach, describe, expect, it } from 'vitest';
import { SpendResult } from '../../../../src/quota/ledger/spend-result.ts';
import type { GroupOptions } from '../../../../src/quota/peers/group/group-options.ts';
import { GroupFixture, Member } from '../support/group-fixture.ts';

let fixture: GroupFixture;
afterEach(() => fixture.stop());

describe('a replica that cannot reach any voter', () => {
  it('emits a leaseless event with the cause', async () => {
    fixture = new GroupFixture();
    await fixture.listVoters('a');
    const lessee = await fixture.add({ nodeId: 'lessee' });
    lessee.track('a');
    await lessee.waitForEvent('leaseless');
    const event = lessee.events.find(({ kind }) => kind === 'leaseless');
    expect(event).toMatchObject({ reason: 'unanswered' });
    expect(event).toHaveProperty('failure', expect.stringContaining('ECONNREFUSED'));
  });
});

describe('two replicas with the same name', () => {
  it('the earlier incarnation is rejected and emits a leaseless event', async () => {
    fixture = await GroupFixture.start(3);
    // Both replicas start in the same millisecond.
    const [monotonic, startedAt] = [(): number => performance.now(), Date.now()];
    const twin = (random: number): Partial<GroupOptions> & { nodeId: string } => {
      let hasStarted = false;
      const wall = (): number => {
        if (hasStarted) return Date.now();
        hasStarted = true;
        return startedAt;
      };
      return { nodeId: 'twin', clocks: { monotonic, wall, random: () => random } };
    };
    const older = new Member({ ...twin(0.1), voters: fixture.voters });
    const newer = await fixture.add(twin(0.2));
    newer.track('a');
    await newer.waitUntilAllowed('a');
    fixture.members.push(older);
    await older.group.start();
    older.track('a');
    await older.waitForEvent('leaseless');
    expect(older.spend('a')).toBe(SpendResult.EXPIRED);
    await newer.group.stop();
    await older.waitUntilAllowed('a');
    expect(older.events.filter(({ kind }) => kind === 'leaseless')).toMatchObject([
      { reason: 'refused' },
    ]);
  });
});
