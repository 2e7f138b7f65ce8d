/** Rebuilds a server's overrides and customer limits, which an edit of the limits files does not change. */

import { NEAR_LIMIT_RATIO } from '../../../config/edits/compile-descriptors.ts';
import { parseDescriptor } from '../../../core/rules/parse-descriptor.ts';
import { ActiveOverrides } from '../../../customers/overrides/active-overrides.ts';
import { NO_OVERRIDES, type Override } from '../../../customers/overrides/override-set.ts';
import {
  type CustomerRecord,
  formatCustomerRecord,
} from '../../../customers/records/customer-record.ts';

export type LiveOverride = Pick<Override, 'domain' | 'what'>;

export interface LiveCustomer {
  readonly domain: string;
  readonly descriptor: string;
  readonly record: CustomerRecord;
}

export function buildOverrides(
  overrides: readonly LiveOverride[],
  customers: readonly LiveCustomer[],
): ActiveOverrides {
  const now = Date.now();
  const active = new ActiveOverrides({
    nearLimitRatio: NEAR_LIMIT_RATIO,
    wallNow: () => now,
    monotonicNow: () => now,
  });
  const lasting = overrides.map((override) => ({
    ...override,
    untilMs: now + 1,
    by: '',
    reason: '',
  }));
  active.put({ ...NO_OVERRIDES, overrides: lasting });
  for (const { domain, descriptor, record } of customers)
    active.setCustomerLimits(domain, [
      [parseDescriptor(descriptor)?.entries ?? [], formatCustomerRecord(record)],
    ]);
  return active;
}
