/**
 * Makes `charge: all_or_nothing` hold for limits in `quota_mode`, which reject a request only if all of their groups are
 * exhausted. A store can only require that every binding limit has room, so the request is sent with one group binding.
 * If that group is exhausted, nothing was charged, and the request is sent again with a group that still had room.
 *
 * A request takes one store call if its first group has room or no group has, and otherwise usually two.
 */
import type { Descriptor } from '../core/rules/request.ts';
import type { GlobalModes } from '../core/verdict/beyond-limit.ts';
import type { Check } from '../core/verdict/check.ts';
import { exceedsLimit } from '../core/verdict/evaluate.ts';
import { getGroupName, isInQuotaMode } from '../core/verdict/quota-groups.ts';
import { isOver } from '../core/verdict/reading.ts';
import { convertToReads } from './charge.ts';
import { createZeroHitCheck, isUpfrontPayment } from './costs.ts';
import { COUNT_MAX } from './counter-store.ts';
import type { Decision } from './decision.ts';

type Reading = Pick<Check, 'before' | 'after' | 'left' | 'resetMs' | 'degraded' | 'isGuess'>;

/** Prepares the first store call of an all-or-nothing request, if the request has limits in `quota_mode`. */
export function planQuotaAttempts(decision: Decision, modes: GlobalModes): void {
  if (modes.isGlobalShadowMode) return;
  const { checks, descriptors } = decision;
  let groups: Map<string, Check[]> | null = null;
  for (let index = 0; index < checks.length; index++) {
    const check = checks[index] as Check;
    if (!isInQuotaMode(check.rule, modes.isGlobalQuotaMode)) continue;
    const name = getGroupName((descriptors[index] as Descriptor).entries);
    const group = (groups ??= new Map()).get(name) ?? [];
    groups.set(name, check.rule?.shadowMode ? group : [...group, check]);
  }
  if (groups !== null) decision.quotaAttempts = new QuotaAttempts(decision, [...groups.values()]);
}

class QuotaAttempts {
  readonly #decision: Decision;
  /** The limits that can exhaust each group. */
  readonly #groups: readonly (readonly Check[])[];
  readonly #charges: readonly Check[];
  readonly #requestId: string;
  /** The readings that showed limits to be exhausted, which a later call overwrites. */
  readonly #exhausted = new Map<Check, Reading>();
  /** The index of the binding group, or -1. It only increases, which bounds the number of calls. */
  #index = -1;
  #binding: readonly Check[] = [];

  constructor(decision: Decision, groups: readonly (readonly Check[])[]) {
    this.#decision = decision;
    this.#groups = groups;
    this.#charges = decision.charges;
    this.#requestId = decision.requestId;
    decision.isOutOfQuota = !this.#bindNextGroup(decision.charges);
    if (decision.isOutOfQuota) convertToReads(decision.charges);
  }

  /** Call this after each store call. Returns true if `decision.charges` must be sent again. */
  retry(): boolean {
    const decision = this.#decision;
    const isGroupExhausted = this.#binding.some(isOver);
    for (const check of this.#binding) check.isBinding = false;
    const isRejectedByOthers =
      decision.charges.some((check) => check.isBinding && isOver(check)) ||
      decision.checks.some((check) => check.isBinding && check.isKnownOver);
    if ((isGroupExhausted || isRejectedByOthers) && decision.failure === null) {
      this.#recordExhausted();
      if (!isRejectedByOthers && this.#prepareRetry()) return true;
      for (const [check, reading] of this.#exhausted) Object.assign(check, reading);
      decision.isOutOfQuota = this.#groups.every((group) =>
        group.some((check) => exceedsLimit(check) || this.#isWithheld(check)),
      );
    }
    decision.charges = this.#charges;
    decision.requestId = this.#requestId;
    decision.quotaAttempts = null;
    return false;
  }

  /** A rejected call only reads the limits that are not binding, so their readings lack the request's hits. */
  #recordExhausted(): void {
    for (const check of this.#groups.flat()) {
      if (check.isPayment || check.isKnownOver) continue;
      const { before, hits, isRefund, limit, left, resetMs, degraded, isGuess } = check;
      // A reading of a leased limit shows only this replica's share.
      const after = limit.isLeased
        ? check.after
        : Math.max(check.after, Math.min(before + hits, COUNT_MAX));
      if (isOver({ isRefund, after, limit }))
        this.#exhausted.set(check, { before, after, left, resetMs, degraded, isGuess });
    }
  }

  #prepareRetry(): boolean {
    const decision = this.#decision;
    // Refunds apply even if a call is rejected.
    const charges = this.#charges.filter(({ isRefund }) => !isRefund);
    if (!this.#bindNextGroup(charges) || decision.charges.length === 0) return false;
    for (const check of charges) Object.assign(check, { degraded: null, isGuess: false, left: -1 });
    // With the same key, the store would repeat the rejection.
    if (this.#requestId !== '') decision.requestId = `${this.#requestId} group ${this.#index}`;
    return true;
  }

  /** A lockout exhausts its limit, whatever the count. */
  #isWithheld(check: Check): boolean {
    return this.#decision.withheld?.has(check) === true;
  }

  /** Returns false if no group is left that may have room. */
  #bindNextGroup(charges: readonly Check[]): boolean {
    const decision = this.#decision;
    const isExhausted = (check: Check): boolean =>
      check.isKnownOver ||
      this.#isWithheld(check) ||
      // A retried request must make the calls of the original, which may have used up the group that allowed it.
      (this.#requestId === '' && this.#exhausted.has(check));
    const index = this.#groups.findIndex((group, i) => i > this.#index && !group.some(isExhausted));
    const group = this.#groups[index];
    if (group === undefined) return false;
    const paid = group
      .filter((check) => check.isPayment && isUpfrontPayment(check))
      .map(createZeroHitCheck);
    this.#index = index;
    this.#binding = [...group.filter((check) => charges.includes(check)), ...paid];
    for (const check of this.#binding) check.isBinding = true;
    decision.charges = [...charges, ...paid];
    return true;
  }
}
