/** Which calls start a lockout, and what a call is still charged during one. */
import { describe } from 'vitest';
import { testScenarios } from '../scenario.ts';

const LOCKS = 'unit: minute, requests_per_unit: 2, block_for: 1h';
const DAILY = 'unit: day, requests_per_unit';
const FILE = `descriptors:
  - { key: user, rate_limit: { ${LOCKS}, keep_periods: 1 } }
  - { key: all, charge: all, rate_limit: { ${LOCKS} } }
  - { key: quota, quota_mode: true, rate_limit: { ${LOCKS} } }
  - { key: trial, shadow_mode: true, rate_limit: { ${LOCKS} } }
  - { key: local, on_store_failure: local, rate_limit: { ${LOCKS} } }
  - { key: closed, on_store_failure: closed, rate_limit: { ${LOCKS} } }
  - { key: bucket, rate_limit: { ${DAILY}: 2, algorithm: token_bucket, block_for: 1m } }
  - { key: daily, on_store_failure: local, rate_limit: { ${DAILY}: 2, block_for: 1m } }
  - { key: site, rate_limit: { ${DAILY}: 9 } }
  - { key: pool, quota_mode: true, rate_limit: { ${DAILY}: 9 } }
  - { key: tokens, rate_limit: { ${DAILY}: 1, algorithm: token_bucket } }
  - { key: slots, concurrent: { requests: 9, expires: 1h } }`;
/** Locks a client out, and waits until its counter is empty again. */
const lockOut = (key: string) => `${key}=a x2, ${key}=a rejected lockout, +1m`;
const REPORTED = 'weir_cost=reported';

describe('a lockout starts', () => {
  testScenarios(FILE, {
    'at the report that uses up a limit with charge: all, which reads no lockout': `all=a,${REPORTED}@1 calls=1,
      all=a,${REPORTED}@1 lockout calls=2, all=a@0 rejected retry=3600`,
    'not at a report beyond such a limit': `all=a x2, all=a,${REPORTED}@1 rejected, +1m, all=a`,
    'at such a report although another lockout rejects the call': `${lockOut('user')},
      user=a;all=a,${REPORTED}@2 rejected lockout`,
    'not at a limit that rejects a locked-out request':
      'daily=a x2, add daily=a 1, user=a@3 rejected lockout, user=a;daily=a rejected',
    'beside a lockout in quota_mode or shadow mode': `${lockOut('quota')}, trial=a@3 lockout,
      quota=a;pool=a;trial=a;user=a@3 rejected lockout`,
    'at a rejected zero-hit check beside the payment of another counter': `add user=a 3,
      user=a@0;local=a,${REPORTED}@1 rejected lockout`,
    'at a rejected request beside a payment of its counter': `user=a,${REPORTED}@2;user=a rejected lockout`,
    'only once in shadow mode, and costs other limits no store call':
      'trial=a@3 lockout, trial=a calls=2, site=a calls=1',
    'only in this process if its read or its counter has failed': `user=a@2, down ^block, user=a rejected lockout calls=2,
      down ^m1, local=a x2, local=a rejected lockout calls=2, up, +1m, b: user=a;local=a`,
    'during an outage, and is forgotten once the store shows none':
      '+59s, down, local=a@3 rejected lockout, +1s, up, local=a, down, local=a',
    'not at a request without a required key': 'with required_keys: [site], all=a@3 rejected',
    'not at a failure mode or a failed call':
      '+1s, down, closed=a rejected, user=a@3 failed gap=3, up, closed=a;user=a',
    'in a forced local mode, whatever the failure mode': `+1s, force local,
      user=a@3 rejected lockout gap=3 calls=1, +2m, user=a rejected gap=1 retry=3480 calls=1, count user=a 0`,
    'in the store of a forced local mode if that is the memory store': `with no Redis, ${lockOut('all')},
      force local, b: all=a rejected`,
  });
});

describe('during a lockout', () => {
  testScenarios(FILE, {
    'refunds and slot releases apply': `site=a@5;slots=a, ${lockOut('user')}, user=a@-1, user=a;site=a@-2 rejected,
      user=a;slots=a,weir_place=SLOT@-1, count site=a 3, count slots=a 0`,
    'reported costs count, and upfront costs do not': `${lockOut('all')}, all=a,weir_cost=upfront@2 rejected,
      all=a;site=a,${REPORTED}@4 rejected, count all=a 0, count site=a 4`,
    'an undeclared cost counts only with charge: all or a marker, and takes no slot': `${lockOut('user')}, tokens=a@0,
      b: user=a@2;all=a@2;tokens=a@2;slots=a@2;site=a@2 rejected,
      count user=a 0, count all=a 2, count tokens=a 2, count slots=a 0, count site=a 0`,
    'the default cost is withheld from a marked counter in the cache': `with cache, with stop-when-over, site=a@0,
      b: site=a x9, b: site=a rejected, ${lockOut('user')}, user=a@0;site=a addend=1 rejected,
      b: user=a@0;site=a addend=1 rejected, count site=a 10`,
    'only its own counter is spared in quota_mode': `${lockOut('quota')}, quota=a;pool=a;site=a,
      count quota=a 0, count pool=a 1, count site=a 1`,
    'an all-or-nothing request borrows from another quota, or else is charged nothing': `with charge: all_or_nothing,
      ${lockOut('quota')}, quota=a;pool=a@9;site=a, quota=a;pool=a;site=a rejected, quota=a;site=a rejected, count site=a 1`,
    'every replica counts an inferred payment of 1 in QUOTA_MODE': `with QUOTA_MODE, with charge: all_or_nothing,
      user=a@0;tokens=a@0, tokens=a, user=a x2, user=a rejected lockout, user=a;tokens=a addend=1 rejected,
      b: user=a;tokens=a addend=1 rejected, count tokens=a 3, count user=a 2, usage allowed=2 rejected=3`,
    'everything is counted in shadow mode':
      'trial=a@3 lockout, +1m, trial=a;site=a, count trial=a 1, count site=a 1',
    'the client waits for a bucket to cover its cost':
      'bucket=a@2, bucket=a rejected lockout retry=43200, bucket=a rejected retry=43200, bucket=a@2 rejected retry=86400, bucket=a@0 rejected retry=43200',
    'the client waits for a counter only if its cost does not fit': `with charge: all_or_nothing, daily=a,
      daily=a,weir_cost=upfront@2 rejected lockout retry=79200, daily=a rejected retry=60`,
    'the client waits for the fallback only if its count is over the limit':
      'daily=a@3 rejected lockout, down, daily=a rejected retry=60, daily=b@3 rejected lockout retry=79200',
    'overload saves the store calls, and keeps the wait for the counter': `with overload, daily=a@3 rejected lockout,
      +999ms, daily=a rejected calls=0 retry=79200, daily=a;site=a rejected calls=1, +1ms, daily=a rejected calls=2`,
    'a replica remembers the end from a reading': `${lockOut('local')}, b: local=a rejected, +1s, b: local=b, down,
      +3538999ms, b: local=a rejected retry=1, +1ms, b: local=a`,
  });
});
