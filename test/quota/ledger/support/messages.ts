/** Grants with neutral defaults, for tests that play the leader. */
import type { CountGrant, RateGrant } from '../../../../src/quota/ledger/message.ts';

export const buildCountGrant = (fields: Partial<CountGrant> = {}): CountGrant => ({
  kind: 'count',
  resource: 'c',
  window: 0,
  endsInMs: 60_000,
  granted: 0,
  used: 0,
  returned: 0,
  isRevoked: false,
  free: 0,
  beyond: 'request-more',
  ...fields,
});

export const buildRateGrant = (fields: Partial<RateGrant> = {}): RateGrant => ({
  kind: 'rate',
  resource: 'r',
  rate: 0,
  burst: 0,
  tokens: 0,
  beyond: 'request-more',
  ...fields,
});
