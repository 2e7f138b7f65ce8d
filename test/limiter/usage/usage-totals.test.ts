/** What `keep_periods` records for `weir usage`, and when it flags a period as incomplete. */
import { describe, expect, test } from 'vitest';
import type { Rule } from '../../../src/core/rules/rule.ts';
import type { Check } from '../../../src/core/verdict/check.ts';
import { UsagePeriod } from '../../../src/limiter/usage/usage-counters.ts';
import { UsageGaps } from '../../../src/limiter/usage/usage-gaps.ts';
import { decodeTerms, encodeTerms } from '../../../src/limiter/usage/usage-terms.ts';
import { compileDomain, testRule } from '../../support/rules.ts';
import { runScenario, testScenarios } from '../scenario.ts';

const KEPT = 'unit: day, requests_per_unit: 10, keep_periods: 1';
const FILE = `descriptors:
  - { key: user, rate_limit: { name: daily, ${KEPT}, plans: { pro: 30 } } }
  - { key: all, charge: all, rate_limit: { ${KEPT} } }
  - { key: local, on_store_failure: local, rate_limit: { ${KEPT} } }
  - { key: locked, rate_limit: { ${KEPT}, block_for: 2d } }
  - { key: slots, concurrent: { requests: 1, expires: 5m }, rate_limit: { ${KEPT} } }
  - { key: plain, rate_limit: { unit: day, requests_per_unit: 1 } }`;
const REPORTED = 'user=a,weir_cost=reported';
const RELEASE = 'slots=a,weir_place=SLOT@-1';

describe('totals', () => {
  testScenarios(FILE, {
    'omit a limit without keep_periods': 'plain=a, plain=a rejected, other=a, usage',
    'show that a plain limit has charged the rejected hits':
      'user=a@8, user=a@5 rejected, usage allowed=8 rejected=5 charged=5',
    'show no charge for an all-or-nothing rejection, except with charge: all': `with charge: all_or_nothing,
      user=a,weir_cost=upfront@11 rejected, plain=a;all=a@12 rejected, usage rejected=11 rejected=12 charged=12`,
    'count a zero-hit check only if it is rejected, and a reported cost even beyond the limit': `user=a@0,
      ${REPORTED}@11 rejected, ${REPORTED}@0 rejected, user=a@0 rejected, usage allowed=11 rejected=1`,
    'note an inferred payment only beyond the limit':
      'user=a@0, user=a@8, b: user=a@7 rejected, usage allowed=15 inferred=7',
    'bill no inferred payment once the limit is used up': `user=a@0, user=a@10, user=a@2 rejected,
      b: user=a@3 rejected, usage allowed=10 rejected=5 inferred=5 charged=5`,
    'note estimated costs and refunds':
      'user=a,weir_cost=estimated@8, user=a,weir_cost=estimated@-3, usage allowed=8 refunded=3 estimated=11',
    'note no estimate that is rejected':
      'user=a,weir_cost=estimated,weir_cost=upfront@11 rejected, usage rejected=11 charged=11',
    'include the rejections that the listener replays':
      'with overload, user=a@10, user=a@2 rejected, replay 40, usage allowed=10 rejected=82 charged=82',
    'do not take the release of a slot for a refund': `slots=a, ${RELEASE}, usage allowed=1`,
    'bill the cost beside a release without a note, and count no zero-hit check there': `user=a@0,
      ${RELEASE};user=a@12 rejected, ${RELEASE};user=a,weir_cost=upfront@0 rejected, usage allowed=12`,
    'count a retry once':
      'user=a@6 id=1 x2, user=a@6 id=2 x2 rejected, usage allowed=6 rejected=6 charged=6',
    'keep the attempts of a lockout in the current period':
      'locked=a@11 rejected lockout, +1h, locked=a rejected, usage rejected=12 charged=12',
    'keep the rejections of the cache in the current period':
      'with cache, user=a@11 rejected, +21h, user=a rejected, usage rejected=12 charged=12',
    'do not bill a client that hung up':
      'user=a@3, cancel 1, usage allowed=3 refunded=3 canceled=3',
    'bill the calls that timed out, with a note':
      'user=a@3, cancel 20, user=a@3, cancel 20, usage allowed=6 unread=6',
    'bill a canceled call with an idempotency key, and note it once':
      'user=a@3 id=1, cancel 1, user=a@3 id=1, cancel 1, user=a@3 id=2, cancel 1, usage allowed=6 unread=6',
    'ignore the cancellation of a reported cost or a rejection': `${REPORTED}@9, cancel 1,
      user=a@2 rejected, cancel 1, usage allowed=9 rejected=2 charged=2`,
    'still release the slot of a client that hung up': 'slots=a, cancel 1, slots=a',
  });
});

describe('a refund', () => {
  testScenarios(FILE, {
    'of a full counter lowers the bill': 'user=a@10, user=a@-10, usage allowed=10 refunded=10',
    'above the limit may be that of a rejected request':
      'user=a@8, user=a@3 rejected, user=a@-3, usage allowed=8 rejected=3 charged=3 refunded=3 excess=3',
    'beyond the count goes to the previous period during the first hour': `+22h, +3599999ms, user=a@4, user=a@-7,
      usage allowed=4 refunded=4 late=3 previous.refunded=3 previous.late=3`,
    'beyond the count stays in its period afterward': '+23h, user=a@-7, usage refunded=7 late=7',
    'is not late just because the fallback lacks its hits':
      'local=a@8, down, local=a@-3, usage allowed=8 refunded=3',
    'is recorded although its call fails':
      'user=a@8, down, user=a@-3 failed, usage allowed=8 refunded=3',
    'waits for its charge after an outage':
      'up, user=a@-3, +3999ms, usage, b: user=a@3, +0s, usage allowed=3 refunded=3',
    'accepts rejected hits as its charge':
      'up, user=a@-11, b: user=a@11 rejected, +1s, usage rejected=11 charged=11 refunded=11',
    'is late after 4 s for the hits that have not arrived':
      'up, user=a@5, user=a@-8, user=a, +3999ms, usage allowed=6 refunded=5, +1ms, usage allowed=6 refunded=8 late=2',
    'waits for another 4 s if a server fails again':
      'up, user=a@-3, down allowed, +60s, up, +3999ms, usage, +1ms, +1s, usage refunded=3 late=3',
    'does not wait behind 4,096 others':
      'up, user=a@-1 x4096, usage, user=a@-1, usage refunded=1 late=1',
    'with an idempotency key does not wait': 'up, user=a@-3 id=1 x2, usage refunded=3 late=3',
  });

  test('is pending until a poll has recorded it', () => {
    const isPending = (steps: string) => runScenario(FILE, steps).recorders[0]?.hasPendingRefunds;
    const scenarios = ['up, user=a@-1', 'up, user=a@-1, +4s', 'up, user=a, user=a@-1'];
    expect(scenarios.map(isPending)).toEqual([true, false, false]);
  });
});

test.each([
  ['part of the bill', 'user=a@8', 3, 8, 'allowed=8 refunded=3 credited=3'],
  ['at most the bill', 'user=a@8, user=a@-2', 9, 6, 'allowed=8 refunded=8 credited=6'],
  ['nothing in a dry run', 'user=a@8', 0, 8, 'allowed=8'],
  ['nothing if refunds exceed the bill', 'user=a@-2', 3, 0, 'refunded=2 late=2'],
  ['nothing during an outage', 'user=a@8, down refunded', 3, null, 'allowed=8'],
  [
    'what the refund of a rejected request has left on the bill',
    'user=a@8, user=a@3 rejected, user=a@-4',
    9,
    7,
    'allowed=8 rejected=3 charged=3 excess=4 refunded=11 credited=7',
  ],
])('an operator credits %s', async (_, steps, hits, billed, totals) => {
  const fleet = runScenario(FILE, steps);
  expect(await fleet.recorders[0]?.credit(fleet.read('user=a')[0] as Check, hits)).toBe(billed);
  fleet.run(`usage ${totals}`);
});

describe('the terms of a row', () => {
  testScenarios(FILE, {
    'follow a new plan, with a note':
      'user=a, terms 10 - daily user.rate_limit user, customer user=a pro, user=a x2, terms 30 pro daily user.rate_limit user, usage allowed=3 replanned=1',
    'follow a new limit without a note':
      'user=a, customer user=a 20/day, user=a, terms 20 - daily user.rate_limit user, usage allowed=2',
    'ignore a block':
      'user=a, customer user=a blocked, user=a rejected, terms 10 - daily user.rate_limit user',
    'are repaired a minute after another replica has replaced them':
      '+1s, user=a, b: user=a~5/day, +59999ms, user=a, terms 5 -, +1ms, user=a, terms 10 - daily user.rate_limit user',
  });

  test.each([
    [1530, true],
    [1531, false],
  ])('can be stored with %i bytes: %s', (bytes, isStored) => {
    const names = ['k.rate_limit', 'k'];
    const plan = 'p'.repeat(bytes - JSON.stringify([10, '', ...names]).length);
    const terms = decodeTerms(encodeTerms(testRule(), plan));
    expect(terms).toEqual(isStored ? { limit: 10, plan, names } : null);
  });

  test('keep the ID that release 0.7.0 stores, and are unknown if a part is lost', () => {
    const { id, parts } = encodeTerms(testRule(), 'pro');
    expect(id).toBe(2_849_163_634_765_573);
    expect(decodeTerms({ id, parts: parts.with(1, 0) })).toBeNull();
  });
});

describe('a gap', () => {
  testScenarios(FILE, {
    'is a request that fails, unless it has no hits or no keep_periods':
      'down, user=a@4 failed gap=4, user=a@0;plain=a;other=a failed, +1s, +1s, usage unrecorded=1',
    'is not a reported cost that fails': `down, ${REPORTED}@4 failed, +1s, usage allowed=4`,
    'is a request in a forced mode':
      'force closed, user=a@4 rejected gap=4, +1s, usage unrecorded=1',
    'is a count that the totals still lack 2 s after the first request':
      'add user=a 5, user=a, user=a@4, +1999ms, +1ms gap=period, +2s, usage allowed=5 unrecorded=1',
    'is not a count that the totals reach in time':
      'add user=a 5, user=a, user=a@5 rejected, +2s, +2s, usage allowed=1 rejected=5 charged=5',
    'is not judged during an outage, or in the 2 s after it':
      'add user=a 5, user=a, down rejected, +2s, up, +1999ms, +1ms gap=period',
    'is still found after a customer without a count':
      'user=a, add user=b 5, user=b, +2s gap=period',
    'is not postponed by further customers':
      'add user=a 5, add user=b 5, user=a, +1s, user=b, +1s gap=period',
    'is an eviction, flagged once': 'user=a, +1s, evict, +1s, +1s, usage allowed=1 lost=1',
    'is an eviction that is noticed just after the period':
      'user=a, +22h, evict, +1999ms, evict, +1ms, usage previous.allowed=1 previous.lost=1',
  });

  // Each letter is a load, a second after the last: `k` with keep_periods, `-` without, and a space without the domain.
  test.each([
    ['added by a reload', '-k', 999, true],
    ['added at the start of the period', '-k', 1000, false],
    ['added before further reloads', '-kk', 999, true],
    ['added before the period, and reloaded in it', '-kk', 1000, false],
    ['there from the start', 'kk', 0, false],
    ['part of a new domain', ' k', 0, false],
  ])('if keep_periods was %s', (_, loads, start, isGap) => {
    const state = { now: 0, isGap: false, rule: {} as Rule };
    const gaps = new UsageGaps({
      store: { charge: () => {} },
      keyPrefix: '',
      wallNow: () => state.now,
      onUnrecorded: () => (state.isGap = true),
    });
    for (const load of loads) {
      const limit = {
        requestsPerUnit: 1,
        ...(load === 'k' && { keptPeriods: 1, displayLines: [] }),
      };
      const domain = compileDomain('d', [{ key: 'plain', limit: '1/day' }, { limit }]);
      const domains = new Map(load === ' ' ? [] : [['d', domain]]);
      gaps.onRulesLoaded({ version: 1, domains, brokenDomains: new Set() });
      [state.rule, state.now] = [domain.rules[1] as Rule, state.now + 1000];
    }
    const { window } = state.rule.limit;
    const period = new UsagePeriod({ keyPrefix: '', scope: 'd', window, start, keptPeriods: 1 });
    gaps.checkNewPeriod(period, state.rule);
    expect(state.isGap).toBe(isGap);
  });
});
