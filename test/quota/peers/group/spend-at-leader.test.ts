/** Covers the leader's decisions on spend queries. */
import { afterEach, expect, it } from 'vitest';
import { type Quota, toLeasedQuota } from '../../../../src/core/rules/leased/quota.ts';
import { Unit } from '../../../../src/core/rules/unit.ts';
import { SpendResult } from '../../../../src/quota/ledger/spend-result.ts';
import { spendAtLeader } from '../../../../src/quota/peers/group/spend-at-leader.ts';
import { GroupFixture, type Member, WAIT_TIMEOUT_MS } from '../support/group-fixture.ts';

const FEW: Quota = { kind: 'count', limit: 100, unit: Unit.DAY };
const { SPENT, OVER, INSUFFICIENT } = SpendResult;

let fixture: GroupFixture | null = null;
afterEach(async () => {
  await fixture?.stop();
  fixture = null;
});

async function startStandalone(): Promise<Member> {
  fixture = new GroupFixture();
  return fixture.add({ nodeId: 'one' });
}

const decide = (member: Member, hits: number, least = hits, resource = 'a') =>
  member.group.lessee.decide({ resource, quota: FEW, hits, least }, WAIT_TIMEOUT_MS);

it('waits for its own share and grants as many of the requested hits as it can', async () => {
  const member = await startStandalone();
  expect(await decide(member, 30)).toMatchObject({ result: SPENT, admitted: 30 });
  const decision = await decide(member, 1000, 10);
  expect(decision?.result).toBe(SPENT);
  expect(decision?.admitted).toBeGreaterThanOrEqual(10);
  expect(decision?.admitted).toBeLessThanOrEqual(70);
  let sum = 30 + (decision?.admitted ?? 0);
  for (let tries = 0; tries < 70 && sum < 100; tries += 1) {
    sum += (await decide(member, 1000, 1))?.admitted ?? 0;
  }
  expect(sum).toBe(100);
  expect(await decide(member, 1)).toMatchObject({ result: OVER, admitted: 0 });
});

it('rejects a charge larger than the remainder but allows smaller ones', async () => {
  const member = await startStandalone();
  expect(await decide(member, 60)).toMatchObject({ result: SPENT });
  expect(await decide(member, 50)).toMatchObject({ result: OVER });
  expect(await decide(member, 40)).toMatchObject({ result: SPENT });
});

it('does not decide for an untrackable resource or with a zero timeout', async () => {
  const member = await startStandalone();
  const long = 'k'.repeat(600);
  expect(await decide(member, 1, 1, long)).toMatchObject({ result: INSUFFICIENT, admitted: 0 });
  const { lessee } = member.group;
  const timedOut = await lessee.decide({ resource: 'b', quota: FEW, hits: 1, least: 1 }, 0);
  expect(timedOut).toBe(null);
});

it.each([
  ['rejects hits beyond a share of a rate', 30, OVER],
  ['leaves a rate that is too small to divide to the failure mode', 20, INSUFFICIENT],
])('without capacity for the resource, %s', async (_name, limit, result) => {
  const { lessee } = (await startStandalone()).group;
  const clocks = { monotonic: () => performance.now(), wall: Date.now, random: Math.random };
  const quota = toLeasedQuota(limit, Unit.SECOND);
  const query = { resource: 'k'.repeat(600), quota, hits: 1, least: 1 };
  const decision = await spendAtLeader({ lessee, clocks, sessions: 3 }, query, WAIT_TIMEOUT_MS);
  expect(decision).toMatchObject({ result, admitted: 0 });
});

it('waitForResponse resolves to false on timeout', async () => {
  const member = await startStandalone();
  expect(await member.group.lessee.waitForResponse(0)).toBe(false);
  expect(await member.group.lessee.waitForResponse(5)).toBe(false);
  const many = Array.from({ length: 1030 }, () => member.group.lessee.waitForResponse(20));
  expect((await Promise.all(many)).every((hasResponse) => !hasResponse)).toBe(true);
});
