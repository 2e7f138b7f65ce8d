import { describe, expect, test } from 'vitest';
import { runScenario, testScenarios } from '../scenario.ts';

const FILE = `
descriptors:
  - { key: ip, cidr: [10.0.0.0/8], exempt: true }
  - { key: ip, cidr: [10.6.6.6], rate_limit: { unit: day, requests_per_unit: 0 } }
  - { key: role, values: [admin, "job-*"], exempt: true }
  - { key: role, value: guest, exempt: false }
  - { key: user, rate_limit: { unit: day, requests_per_unit: 2 } }
  - { key: user, value: banned, rate_limit: { name: ban, unit: day, requests_per_unit: 0 } }
  - { key: pardon, rate_limit: { unit: day, requests_per_unit: 1, replaces: [{ name: ban }] } }
  - key: several
    rate_limits:
      - { unit: hour, requests_per_unit: 1, algorithm: token_bucket }
      - { unit: day, requests_per_unit: 1, algorithm: sliding_window }
  - { key: login, rate_limit: { unit: minute, requests_per_unit: 1, block_for: 1h } }
  - { key: billed, rate_limit: { unit: day, requests_per_unit: 5, keep_periods: 1 } }
  - { key: monthly, rate_limit: { unit: month, requests_per_unit: 5, starts_on: day } }
  - { key: export, concurrent: { requests: 1, expires: 1m } }
  - { key: strict, on_store_failure: closed, rate_limit: { unit: day, requests_per_unit: 5 } }
  - { key: own, quota_mode: true, rate_limit: { unit: day, requests_per_unit: 0 } }
  - { key: pool, quota_mode: true, rate_limit: { unit: day, requests_per_unit: 1 } }
`;

describe('an exempt request', () => {
  testScenarios(FILE, {
    'is allowed without a store call': 'user=a + ip=10.1.2.3 x3 calls=0, count user=a 0',
    'passes an exhausted limit': 'user=a x2, user=a + ip=192.0.2.1 rejected, ip=10.1.2.3 + user=a',
    'can match a list or a wildcard': 'user=a + role=admin, user=a + role=job-7, count user=a 0',
    'is one whose last entry matches':
      'user=a + role=admin,path=/a, user=a + role=guest, count user=a 2',
    'skips all limits of a descriptor': 'several=a + role=admin x3, count several=a 0 0',
    'passes a lockout': 'login=a, login=a rejected lockout, login=a + role=admin, login=a rejected',
    'adds no usage':
      'billed=a + role=admin, billed=a,weir_cost=reported@3 + role=admin, +5s, usage',
    'refunds nothing': 'user=a x2, user=a@-1 + role=admin, count user=a 2',
    'refunds nothing to a blocked customer':
      'user=a x2, customer user=a blocked, user=a@-1 + role=admin, count user=a 2',
    'needs no billing day': 'monthly=a + role=admin, monthly=a dayless',
    'needs no required key': 'with required_keys: [user], role=admin, role=guest rejected keyless',
    'ignores supplied limits': 'user=a~1/hour + role=admin x3, user=a + role=admin~1/hour x3',
    'takes no slot': 'export=a + role=admin x2, export=a, export=a + role=admin',
    'frees no slot of another request': 'export=a, export=a@-1 + role=admin, export=a rejected',
    'releases the slot that it took before it was exempt':
      'export=a, export=a,weir_place=SLOT@-1 + role=admin, export=a',
    'passes a limit that fails closed': 'down, strict=a rejected, strict=a + role=admin',
    'is not throttled by an override': 'limit user=a 1, user=a + role=admin x3',
  });

  test('records which key lifted each limit', () => {
    const { statuses } = runScenario(FILE, 'user=banned + pardon=a + role=admin + x=y').response;
    expect(statuses).toMatchObject(
      ['replaces', 'exempt', null, null].map((liftedBy) => ({ liftedBy })),
    );
  });
});

describe('a limit of 0 rejects an exempt request', () => {
  testScenarios(FILE, {
    'as a ban': 'user=banned + role=admin rejected, ip=10.6.6.6 rejected',
    'and charges no other limit': 'user=a + ip=10.6.6.6 + role=admin rejected, count user=a 0',
    'as an override': 'limit user=a 0, user=a + role=admin rejected, user=b + role=admin',
    'as the block of a customer': 'customer export=a blocked, export=a + role=admin rejected',
    'as a supplied limit': 'user=a~0/hour + role=admin rejected, role=admin~0/hour rejected',
    'unless it is replaced': 'user=banned + pardon=a + role=admin x2',
    'as its only quota': 'own=a + role=admin rejected, own=a + pool=a + role=admin x2',
    "unless it refunds a blocked customer's quota, like any request":
      'customer pool=a blocked, own=a + pool=a@-1, own=a + pool=a@-1 + role=admin',
    'even if the blocked customer also gets a refund':
      'customer pool=a blocked, pool=a + pool=a@-1 + role=admin rejected',
    'with QUOTA_MODE, only if it would reject any request':
      'with QUOTA_MODE, ip=10.6.6.6 + role=admin rejected, ip=10.6.6.6 + user=a + role=admin x3',
  });
});
