/** Classifies store calls and their outcomes for the circuit breakers. */
import type { CallOutcome } from '../../core/breaker/breaker.ts';
import type { ChargeGroup, StoreFailure } from '../../limiter/counter-store.ts';

/**
 * A `peek` only reads, a `refund` subtracts hits, and a `check` adds them. Each class has its own breaker, because a
 * failure may affect writes but not reads.
 */
export const COMMAND_CLASSES = ['check', 'refund', 'peek'] as const;
export type CommandClass = (typeof COMMAND_CLASSES)[number];

export function classifyCommand(groups: readonly ChargeGroup[]): CommandClass {
  let isPeek = true;
  for (const { charges } of groups) {
    for (const { isRefund, hits } of charges) {
      if (isRefund) return 'refund';
      if (hits > 0) isPeek = false;
    }
  }
  return isPeek ? 'peek' : 'check';
}

/**
 * Only a failure of the whole store can open the breaker. These cannot: an error for one counter, overload of this
 * process, a short caller deadline, a connection that just dropped, and an open breaker in an inner store.
 */
export function classifyOutcome(groups: readonly ChargeGroup[]): CallOutcome {
  let outcome: CallOutcome = 'success';
  for (const { failure } of groups) {
    if (failure === null || failure.code === 'refused' || failure.isSingleServer === true) continue;
    if (isStoreFault(failure)) return 'failure';
    outcome = 'ignored';
  }
  return outcome;
}

/** A store with several servers has failed only if all charges failed. */
export function classifyMultiServerOutcome(groups: readonly ChargeGroup[]): CallOutcome {
  let outcome: CallOutcome = 'ignored';
  for (const { charges, failure } of groups) {
    const failedCharges = failure?.parts?.reduce((sum, part) => sum + part.charges.length, 0);
    if (failure === null || failure.code === 'refused') return 'success';
    if (failedCharges !== undefined && failedCharges < charges.length) return 'success';
    if (isStoreFault(failure) || failure.code === 'breaker') outcome = 'failure';
  }
  return outcome;
}

/**
 * Whether the store was slow or unreachable. A short caller deadline or a connection that just dropped proves neither.
 */
function isStoreFault({ code, isCallerDeadline, isTransient }: StoreFailure): boolean {
  return code === 'timeout'
    ? isCallerDeadline !== true
    : code === 'unavailable' && isTransient !== true;
}
