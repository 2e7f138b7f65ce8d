/** Unit tests for the group's small components. */
import { describe, expect, it } from 'vitest';
import { DivergenceDetector } from '../../../../src/quota/peers/group/divergence.ts';
import { computeHealthScore, LoopLag } from '../../../../src/quota/peers/group/health-score.ts';
import { LeaderRoute } from '../../../../src/quota/peers/group/leader-route.ts';
import { PeerCounts } from '../../../../src/quota/peers/group/peer-counts.ts';
import { Proposals } from '../../../../src/quota/peers/group/proposals.ts';
import { until } from '../../../support/waiting.ts';

const HEALTHY = { responseAgeMs: 0, loopLagMs: 0, errorRatio: 0, isStoreHealthy: true };

describe('the health score', () => {
  it.each([
    ['a healthy replica', {}, 1],
    ['a last response two renewals ago', { responseAgeMs: 5000 }, 1],
    ['a last response three renewals ago', { responseAgeMs: 7500 }, 0.5],
    ['a very old last response', { responseAgeMs: 1e9 }, 0.05],
    ['a busy event loop', { loopLagMs: 20 }, 1],
    ['a lagging event loop', { loopLagMs: 260 }, 0.5],
    ['a blocked event loop', { loopLagMs: 5000 }, 0.05],
    ['an error ratio of 25%', { errorRatio: 0.25 }, 0.75],
    ['an out-of-range error ratio', { errorRatio: 7 }, 0.05],
    ['an unhealthy store', { isStoreHealthy: false }, 0.5],
    ['several problems', { isStoreHealthy: false, errorRatio: 0.5, loopLagMs: 260 }, 0.125],
  ])('%s', (_name, readings, score) => {
    const options = { renewMs: 2500, ttlMs: 10_000 };
    expect(computeHealthScore({ ...HEALTHY, ...readings }, options)).toBeCloseTo(score, 5);
  });
});

describe('LeaderRoute', () => {
  const VOTERS = ['a', 'b', 'c'];
  /** Maps each voter to the leader it reports, or to `down` if it does not respond. */
  type Replies = Record<string, string | null>;

  async function findLeader(replies: Replies, triesMax = 3, route = new LeaderRoute(VOTERS, 0)) {
    const order: string[] = [];
    const reply = await route.call(async (voter) => {
      order.push(voter);
      const reported = replies[voter];
      if (reported === 'down') return null;
      if (reported === voter) return { kind: 'decided' };
      return { kind: 'not-leader', leader: reported ?? null };
    }, triesMax);
    return { order, found: reply !== null, route };
  }

  it.each([
    ['stops at the first voter if it is the leader', { a: 'a' }, ['a'], true],
    ['follows a redirect', { a: 'c', c: 'c' }, ['a', 'c'], true],
    ['skips voters that are down', { a: 'down', b: 'down', c: 'c' }, ['a', 'b', 'c'], true],
    ['gives up if there is no leader', { a: null, b: null, c: null }, ['a', 'b', 'c'], false],
    [
      'tries each voter once if redirects form a cycle',
      { a: 'b', b: 'a', c: 'a' },
      ['a', 'b', 'c'],
      false,
    ],
    ['ignores a redirect to an unknown voter', { a: 'x', b: 'b' }, ['a', 'b'], true],
  ])('%s', async (_name, replies, order, found) => {
    expect(await findLeader(replies)).toMatchObject({ order, found });
  });

  it('starts with the last leader, and rotates when none is known', async () => {
    const { route } = await findLeader({ a: 'b', b: 'b' });
    expect(route.leader).toBe('b');
    expect((await findLeader({ b: 'down', c: 'c' }, 3, route)).order).toEqual(['b', 'c']);
    expect((await findLeader({ c: 'down', a: 'down', b: 'down' }, 3, route)).order[0]).toBe('c');
    expect(route.leader).toBeNull();
    expect((await findLeader({}, 1, route)).order).toEqual(['b']);
    expect((await findLeader({}, 1, route)).order).toEqual(['c']);
  });
});

describe('proposals', () => {
  const entry = (index: number, term: number) => ({ index, term, payload: null });

  it('resolve as applied, lost or rejected', async () => {
    const counts = new PeerCounts();
    const proposals = new Proposals(counts);
    const [first, second, third, fourth, fifth] = [1, 2, 3, 4, 5].map((id) => proposals.add(id, 2));
    proposals.onAccepted({ kind: 'accepted', id: 1, index: 5, term: 2 });
    proposals.onAccepted({ kind: 'accepted', id: 2, index: 7, term: 2 });
    proposals.onAccepted({ kind: 'accepted', id: 3, index: 9, term: 2 });
    proposals.onAccepted({ kind: 'accepted', id: 99, index: 9, term: 2 });
    proposals.onRejected(4);
    proposals.onRejected(99);
    for (const index of [5, 6, 7]) proposals.onApplied(entry(index, 2));
    proposals.onApplied(entry(8, 3));
    proposals.failAll();
    expect(await Promise.all([first, second, third, fourth, fifth])).toEqual([
      true,
      false,
      false,
      false,
      false,
    ]);
    expect(counts.proposals).toEqual({ applied: 1, lost: 1, refused: 3, late: 0 });
  });
});

describe('DivergenceDetector', () => {
  it('reports different fingerprints at the same index once per voter', () => {
    const divergence = new DivergenceDetector();
    const local = { index: 4096, fingerprint: 'a' };
    expect(divergence.detect(null, 'b', local)).toBe(false);
    expect(divergence.detect(local, 'b', local)).toBe(false);
    expect(divergence.detect(local, 'b', { index: 8192, fingerprint: 'b' })).toBe(false);
    const other = { index: 4096, fingerprint: 'b' };
    const detected = [1, 2].map(() => divergence.detect(local, 'b', other));
    expect(detected).toEqual([true, false]);
    expect(divergence.detect(local, 'c', other)).toBe(true);
  });
});

describe('PeerCounts', () => {
  it('counts messages by kind and event', () => {
    const counts = new PeerCounts();
    counts.recordMessage('vote', 'sent');
    counts.recordMessage('vote', 'sent');
    counts.recordMessage('unknown', 'dropped');
    expect([...counts.messages()]).toEqual([
      { kind: 'vote', event: 'sent', count: 2 },
      { kind: 'unknown', event: 'dropped', count: 1 },
    ]);
    expect(counts.getMessageCount('append', 'sent')).toBe(0);
  });
});

describe('LoopLag', () => {
  it('rises after the event loop is blocked, then decays', async () => {
    const lag = new LoopLag(() => performance.now());
    lag.start();
    lag.start();
    const blockedUntil = performance.now() + 300;
    while (performance.now() < blockedUntil);
    const peak = await until(
      () => lag.ms,
      (ms) => ms >= 100,
    );
    await expect.poll(() => lag.ms).toBeLessThan(peak);
    lag.stop();
  });
});
