import { expect, test } from 'vitest';
import { NAME_BYTES_MAX, SHARES_PER_SESSION_MAX } from '../../../src/core/rules/leased/bounds.ts';
import { toLeasedQuota } from '../../../src/core/rules/leased/quota.ts';
import { Unit } from '../../../src/core/rules/unit.ts';
import { SpendResult } from '../../../src/quota/ledger/spend-result.ts';
import { encodeLeaseRequest } from '../../../src/quota/peers/messages/lease-messages.ts';
import { LEASE, MESSAGE_BYTES_MAX } from '../../../src/quota/peers/transport/peer-rpc.ts';
import { Fleet } from './support/fleet.ts';

const QUOTA = toLeasedQuota(100, Unit.HOUR);

test('a replica leases again after an outage in which thousands of counters went idle', () => {
  const fleet = new Fleet('lead', 'a');
  fleet.renew('a');
  for (let minute = 0; minute < 3; minute++) {
    for (let index = 0; index < SHARES_PER_SESSION_MAX; index++)
      fleet.track(`${minute}-${index}`.padEnd(NAME_BYTES_MAX), QUOTA, 'a');
    fleet.now += 61_000;
    fleet.request('a');
    fleet.tick();
  }

  fleet.track('new', QUOTA, 'a');
  // The replica learns that its session has ended, opens another, and gets a share.
  for (let exchange = 0; exchange < 3; exchange++) {
    fleet.spend('a', 'new', 1);
    const request = fleet.request('a');
    const { length } = LEASE.request.toBytes(encodeLeaseRequest(request, 'shop'));
    if (length <= MESSAGE_BYTES_MAX) fleet.receive('a', fleet.respond(request));
  }
  expect(fleet.spend('a', 'new', 1)).toBe(SpendResult.SPENT);
});
