/**
 * A marker is a flag that all replicas share, used for payments, `warn_near` and `block_for`. It is stored as an
 * ordinary counter, so it works in every store and on every Redis topology, and it expires with its window. A charge of
 * 1 hit sets a marker, and a charge of 0 hits reads it.
 */
import { createLimit, type Limit, NO_LIMIT } from '../core/rules/limit.ts';
import type { MonotonicMs } from '../core/time.ts';
import { Check } from '../core/verdict/check.ts';
import { type ChargeGroup, ChargePolicy, type StoreFailure } from './counter-store.ts';

export function createMarkerLimit(
  fields: Pick<Limit, 'capacity' | 'window'> & Partial<Pick<Limit, 'failureMode'>>,
): Limit {
  return createLimit({ ...NO_LIMIT, ...fields });
}

export function createMarkerCharge(
  fields: Pick<Check, 'key' | 'limit' | 'hits'> & Partial<Pick<Check, 'scope' | 'suffix'>>,
): Check {
  return Object.assign(new Check(), fields);
}

/** A store call that reads or writes markers. */
export class MarkerCall implements ChargeGroup {
  readonly domain: string;
  readonly charges: readonly Check[];
  readonly policy = ChargePolicy.ALL;
  readonly deadlineMs: MonotonicMs;
  readonly requestId = '';
  failure: StoreFailure | null = null;

  constructor(domain: string, charges: readonly Check[], deadlineMs: MonotonicMs) {
    this.domain = domain;
    this.charges = charges;
    this.deadlineMs = deadlineMs;
  }
}
