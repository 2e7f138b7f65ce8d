/** Covers session expiration events. Grants are tested with complete groups. */
import { expect, it, onTestFinished } from 'vitest';
import { Ledger } from '../../../../src/quota/ledger/ledger.ts';
import { QUOTA_DEFAULTS } from '../../../../src/quota/ledger/options.ts';
import { Granting } from '../../../../src/quota/peers/group/granting.ts';
import type { GroupEvent } from '../../../../src/quota/peers/group/group-options.ts';
import { PeerCounts } from '../../../../src/quota/peers/group/peer-counts.ts';
import type { Voter } from '../../../../src/quota/peers/group/voter.ts';
import { until } from '../../../support/waiting.ts';

const now = (): number => 1_000_000 + 10 * performance.now();

/** Creates a leader of term 4 whose proposals the test resolves manually. */
function createLeader() {
  const ledger = new Ledger();
  ledger.apply({ kind: 'open-session', ts: 1, instance: 'lessee', incarnation: 1 }, 4);
  const proposals: ((isApplied: boolean) => void)[] = [];
  const voter = {
    ledger,
    failure: null,
    status: { term: 4, leading: { isReady: true, electedAt: 0, followers: [], confirmedAt: null } },
    propose: () => new Promise<boolean>((resolve) => proposals.push(resolve)),
  };
  const events: GroupEvent[] = [];
  const granting = new Granting({
    options: QUOTA_DEFAULTS,
    voter: voter as unknown as Voter,
    ownInstance: 'leader',
    // These clocks start after every earlier lease has expired, and run at 10× speed.
    clocks: { monotonic: now, wall: now, random: () => 0 },
    counts: new PeerCounts(),
    time: now,
    onEvent: (event) => events.push(event),
  });
  onTestFinished(() => granting.close());
  granting.update();
  const waitForProposals = (count: number): Promise<unknown> =>
    until(
      () => proposals.length,
      (length) => length >= count,
      15_000,
    );
  return { granting, proposals, waitForProposals, events };
}

it('emits one event per expired session, however often the expiration was proposed', async () => {
  const { proposals, waitForProposals, events } = createLeader();
  await waitForProposals(3);
  expect(events).toEqual([]);
  for (const resolveProposal of proposals.splice(0)) resolveProposal(true);
  await expect.poll(() => events).not.toHaveLength(0);
  expect(events).toEqual([{ kind: 'session-expired', instance: 'lessee', session: 1, term: 4 }]);
});

it('proposes a lost expiration again and emits no event until it is applied', async () => {
  const { proposals, waitForProposals, events } = createLeader();
  await waitForProposals(1);
  proposals.splice(0)[0]?.(false);
  await waitForProposals(1);
  expect(events).toEqual([]);
  proposals.splice(0)[0]?.(true);
  await expect.poll(() => events).toHaveLength(1);
});

it('does not restart in the same term after closing', () => {
  const { granting } = createLeader();
  granting.close();
  // The voter remains leader until its port is closed.
  granting.update();
  expect(granting.isGranting).toBe(false);
});
