import { expect, test } from 'vitest';
import { ClientSample, hashClient } from '../../../src/core/counting/client-sample.ts';
import { RuleStats, RuleTally } from '../../../src/core/counting/rule-stats.ts';
import { RecentIncrease } from '../../../src/core/recent-increase.ts';
import { NO_LIMIT } from '../../../src/core/rules/limit.ts';
import type { Rule } from '../../../src/core/rules/rule.ts';
import { Check } from '../../../src/core/verdict/check.ts';
import { evaluateCheck } from '../../../src/core/verdict/evaluate.ts';
import { RejectedClients } from '../../../src/service/monitoring/rejected-clients.ts';
import { createTestTelemetry } from '../../telemetry/test-telemetry.ts';

const limit = { ...NO_LIMIT, capacity: 5000 };

function createFixture() {
  const { telemetry } = createTestTelemetry();
  const clock = { now: 0 };
  const log = new RejectedClients(telemetry, () => clock.now);
  const addLimit = (path: string) => {
    const rule = {
      path,
      descriptorPath: path,
      name: '',
      limit,
      tally: new RuleTally('5000/day'),
    } as Rule;
    return {
      reject(clients: number, requests: number, fields: Partial<Check> = {}, isShadow = false) {
        for (let n = 0; n < clients; n++)
          log.record(
            'shop',
            Object.assign(new Check(), { key: `u${n}`, rule, limit }, fields),
            isShadow,
            requests,
          );
      },
      allow(requests: number) {
        for (let n = 0; n < requests; n++)
          evaluateCheck(
            Object.assign(new Check(), { rule, limit, stats: new RuleStats(), after: 1000 }),
          );
      },
    };
  };
  const listKinds = () => telemetry.findProblems().map(({ kind }) => kind);
  return { ...addLimit('user'), addLimit, clock, telemetry, listKinds };
}

test.each([
  ['rejections without lockouts', 20, 0, {}, []],
  ['lockouts of 19 clients', 19, 0, { isLockedOut: true }, []],
  ['lockouts of over a tenth', 20, 359, { isLockedOut: true }, ['mass_lockouts']],
  ['lockouts of a tenth', 20, 360, { isLockedOut: true }, []],
] as const)('%s', (_, clients, allowed, fields, kinds) => {
  const { reject, allow, listKinds } = createFixture();
  reject(clients, 2, fields);
  allow(allowed);
  expect(listKinds()).toEqual(kinds);
});

test('an abuser among occasionally rejected clients is no problem', () => {
  const { reject, allow, listKinds } = createFixture();
  reject(30, 1, { isLockedOut: true });
  reject(1, 1_000_000, { isLockedOut: true });
  allow(300);
  expect(listKinds()).toEqual([]);
});

test('a problem ends after a whole minute without a rejection', () => {
  const { reject, clock, listKinds } = createFixture();
  reject(20, 1, { isLockedOut: true });
  clock.now += 60_000;
  expect(listKinds()).toEqual(['mass_lockouts']);
  clock.now += 60_000;
  expect(listKinds()).toEqual([]);
});

test('of 1,000 shadow limits, the 100 with the most clients are exported, and none is a problem', async () => {
  const { addLimit, telemetry, listKinds } = createFixture();
  for (let n = 1; n <= 1000; n++) addLimit(`r${n}`).reject(n === 1000 ? 30 : 1, 1, {}, true);
  const lines = (await telemetry.page()).match(/^weir_rule_rejected_clients.*/gm);
  expect(lines).toHaveLength(100);
  expect(lines?.[0]).toContain('rule="r1000",limit="5000/day",outcome="shadowed"} 30');
  expect(listKinds()).toEqual([]);
});

test.each([64, 65, 1000, 100_000])('estimates %i clients from overlapping samples', (count) => {
  const [all, some] = [new ClientSample(), new ClientSample()];
  for (let n = 0; n < count; n++) {
    all.add(hashClient(`shop_user_${n}`, 1), 3);
    if (n % 5 === 0) some.add(hashClient(`shop_user_${n}`, 1), 3);
  }
  const { clients, typicalRequests } = ClientSample.estimate([some, all]);
  expect(Math.abs(clients / count - 1)).toBeLessThanOrEqual(count > 64 ? 0.35 : 0);
  expect(typicalRequests).toBe(3 * clients);
});

test('a recent increase lasts for its window', () => {
  const increase = new RecentIncrease(1000);
  const steps = [
    [2, 0],
    [5, 500],
    [5, 999],
    [5, 1050],
    [5, 1550],
  ] as const;
  expect(steps.map(([total, now]) => increase.update(total, now))).toEqual([2, 5, 5, 3, 0]);
});
