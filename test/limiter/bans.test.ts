/** A limit of 0 rejects every request, whatever the store does, and leaves the bills right. */
import { describe, expect, test } from 'vitest';
import type { Check } from '../../src/core/verdict/check.ts';
import { runScenario, testScenarios } from './scenario.ts';
import { createWorld, sendRequest } from './world.ts';

const ZERO = 'unit: day, requests_per_unit: 0';
const KEPT = `${ZERO}, keep_periods: 1`;
const FILE = `descriptors:
  - { key: ban, rate_limit: { ${ZERO} } }
  - { key: open, on_store_failure: open, rate_limit: { ${ZERO} } }
  - { key: all, charge: all, on_store_failure: open, rate_limit: { ${ZERO} } }
  - { key: bucket, rate_limit: { ${ZERO}, algorithm: token_bucket } }
  - { key: slots, concurrent: { requests: 0, expires: 5m } }
  - { key: locking, rate_limit: { ${ZERO}, block_for: 1h } }
  - { key: shadow, shadow_mode: true, rate_limit: { ${ZERO} } }
  - { key: quota, quota_mode: true, rate_limit: { ${ZERO} } }
  - { key: spare, quota_mode: true, rate_limit: { unit: day, requests_per_unit: 1 } }
  - { key: kept, rate_limit: { ${KEPT} } }
  - { key: keptOpen, on_store_failure: open, rate_limit: { ${KEPT} }, on_limit: { problem: true } }
  - { key: metered, shadow_mode: true, rate_limit: { ${KEPT} } }
  - { key: site, on_store_failure: local, rate_limit: { unit: day, requests_per_unit: 2 } }
  - { key: user, rate_limit: { unit: day, requests_per_unit: 30000, keep_periods: 1 } }
  - { key: team, rate_limit: { unit: day, requests_per_unit: 90000, keep_periods: 1 } }
  - { key: busy, concurrent: { requests: 1, expires: 5m } }`;
const ATOMIC = 'with charge: all_or_nothing';

describe('a limit of 0', () => {
  testScenarios(FILE, {
    'rejects without a store call':
      'ban=a rejected calls=0, bucket=a rejected calls=0, slots=a rejected calls=0, site=a~0/day rejected calls=0',
    'rejects a zero-hit check':
      'ban=a,weir_cost=upfront@0 rejected calls=0, kept=a,weir_cost=upfront@0 rejected calls=0, ban=a@0 rejected',
    'rejects in an outage, whatever the failure mode':
      'down, ban=a rejected, open=a rejected, kept=a rejected retry=79200, keptOpen=a rejected, ban=a;user=a rejected',
    'rejects with charge: all beside an all-or-nothing limit that fails open': `${ATOMIC}, down, all=a;site=a rejected`,
    'rejects in a domain that is forced local': 'force local, ban=a@0 rejected',
    'yields to a domain that is forced open': 'force open, ban=a',
    'starts no lockout': 'locking=a x2 rejected, limit locking 5, locking=a',
    'does not end with an earlier lockout': `locking=a@2~1/day rejected lockout,
      locking=a@0 rejected retry=79200`,
    'leaves an empty counter for a later limit': 'ban=a x3 rejected, limit ban 1, ban=a',
    'counts a reported cost, and accepts its refund':
      'ban=a,weir_cost=reported@7 rejected, count ban=a 7, ban=a@-3, count ban=a 4',
    'counts an inferred payment': 'ban=a@0 rejected, ban=a@7 rejected, count ban=a 7',
    'rejects nothing in shadow mode': 'shadow=a calls=0, count shadow=a 0',
    'rejects in quota mode only without another quota':
      'quota=a rejected, quota=a;spare=a, quota=a;spare=a rejected',
    'lets independent limits count': 'ban=a;site=a rejected, count site=a 1',
    'stops the other charges if they depend on it':
      'with stop-when-over, ban=a;site=a@3 rejected, kept=a;site=a rejected, count site=a 0, count kept=a 0',
    'stops them in an outage too': `${ATOMIC}, down, keptOpen=a;site=a x2 rejected, site=a x2`,
    'with keep_periods meters reservations and their refunds': `+22h, metered=a@4000 x3, metered=a@-3200 x3,
      count metered=a 2400, usage allowed=12000 refunded=9600 excess=9600`,
  });

  test('promises no retry in an outage', () => {
    const { responseHeaders, rawBody } = runScenario(FILE, 'down, keptOpen=a rejected').response;
    expect(responseHeaders?.map(({ key }) => key)).toEqual(['content-type']);
    expect(rawBody).toContain('Retrying does not help');
  });

  test.each([false, true])('records its hits as over the limit (shadow: %s)', (shadowMode) => {
    const world = createWorld([{ key: 'ban', limit: '0/day', shadowMode }]);
    expect(sendRequest(world, 'ban=a@3').statuses[0]?.isShadowOver).toBe(shadowMode);
    expect([...world.stats.values()]).toMatchObject([
      { totalHits: 3, overLimit: 3, overLimitWithLocalCache: 0, shadowMode: shadowMode ? 3 : 0 },
    ]);
  });
});

describe("a blocked client's refund", () => {
  const BLOCK = 'customer user=a blocked';
  const RETRIES = 'user=a@4000 x3 rejected, user=a@-4000 x3';

  testScenarios(FILE, {
    'leaves the previous period alone if its request was rejected': `user=a@20000, +22h, ${BLOCK}, ${RETRIES},
      usage previous.allowed=20000 rejected=12000 refunded=12000 blocked=12000`,
    'goes to the previous period for what the rejected hits do not cover': `+22h, ${BLOCK}, user=a@4 rejected, user=a@-7,
      usage rejected=4 refunded=4 blocked=4 late=3 previous.refunded=3 previous.late=3`,
    'waits for its rejection after an outage': `+22h, ${BLOCK}, up, user=a@-4, +1s, b: user=a@4 rejected, +1s,
      usage rejected=4 refunded=4 blocked=4`,
    'is recorded once with an idempotency key': `+22h, ${BLOCK}, user=a@-4 id=1 x2, usage refunded=4 blocked=4`,
  });

  test.each([
    ['of rejected requests', 'user=a', RETRIES, 20_000],
    ['in an outage', 'user=a', 'down =a$, user=a@4000 rejected, user=a@-4000 failed, up', 20_000],
    ['to another limit', 'team=a', 'user=a;team=a@9 rejected, user=a@-1;team=a@-9', 20_000],
    ['without a rejection', 'user=a', 'user=a@-4000', 16_000],
    ['of a reported cost', 'user=a', 'user=a@9 rejected, user=a,weir_cost=reported@-9', 19_991],
    [
      'beside a release',
      'user=a',
      'user=a@9 rejected, busy=a,weir_place=SLOT@-1;user=a@-9',
      19_991,
    ],
  ])('%s leaves the right bill', async (_, billed, steps, hits) => {
    const fleet = runScenario(FILE, `busy=a;user=a@20000;team=a@20000, ${BLOCK}, ${steps}`);
    expect(await fleet.recorders[0]?.credit(fleet.read(billed)[0] as Check, 0)).toBe(hits);
  });

  test('lowers the bill in full with charge: all_or_nothing, where only served requests are refunded', async () => {
    const steps = `with charge: all_or_nothing, user=a x20, ${BLOCK}, user=a x10 rejected, user=a@-1 x5`;
    const fleet = runScenario(FILE, steps);
    expect(await fleet.recorders[0]?.credit(fleet.read('user=a')[0] as Check, 0)).toBe(15);
  });
});
