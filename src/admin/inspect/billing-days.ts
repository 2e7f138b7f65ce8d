/**
 * Finds a customer's billing day when requests supply it (`starts_on: KEY`). Weir does not store that day, but each day
 * has its own counter. If an operator omits the day, a lookup would read the unused counter for the 1st of the month.
 * So this module infers the day from the counters that have usage.
 */
import { daysInMonth } from '../../core/rules/civil-month.ts';
import type { DomainRules } from '../../core/rules/domain-rules.ts';
import type { Descriptor, StartDays } from '../../core/rules/request.ts';
import type { StartDay } from '../../core/rules/start-day.ts';
import { Unit } from '../../core/rules/unit.ts';
import type { Check } from '../../core/verdict/check.ts';
import { liftCustomerBlock } from '../../limiter/blocked-customers.ts';
import type { CounterStore } from '../../limiter/counter-store.ts';
import type { DomainOverride } from '../../limiter/override-source.ts';
import { chargeCheck } from './descriptor-checks.ts';

export interface DayInUse {
  /** The key of the entry that supplies the day. */
  readonly key: string;
  /** The days whose counters have usage, the highest usage first. Never empty. */
  readonly days: readonly StartDay[];
}

export interface ResolvedDescriptor {
  /** Includes the billing day: from the customer's record if it has one, otherwise the day with the most usage. */
  readonly descriptor: Descriptor;
  readonly inferred: readonly DayInUse[];
}

const LEAP_YEAR = 2024;

/** Reads one counter per possible day, unless the customer's record or `requested` already specifies the day. */
export async function resolveBillingDays(
  rules: DomainRules,
  requested: Descriptor,
  override: DomainOverride | null,
  store: Pick<CounterStore, 'charge'>,
): Promise<ResolvedDescriptor> {
  let descriptor = rules.extractStartDays(requested, override?.customerLimits ?? null);
  const inferred: DayInUse[] = [];
  // A yearly limit comes first, because its date also determines the day of a monthly limit.
  for (const unit of [Unit.YEAR, Unit.MONTH]) {
    for (const [index, { rule }] of rules.matchEach(descriptor).entries()) {
      const key = rule?.startsOn?.key ?? '';
      if (key === '' || rule?.limit.window.unit !== unit || rule.limit.isLeased) continue;
      const base = descriptor;
      if (base.starts?.entries.some((entry) => entry.key === key)) continue;
      const usage = await Promise.all(
        listDays(unit).map(async (day) => {
          const check = rules.matchEach(addDay(base, key, day))[index] as Check;
          override?.applyLimits(check, rules, base.entries);
          liftCustomerBlock(check);
          // A store failure counts as no usage here. The caller reads the counter again and reports the failure.
          return { day, used: (await chargeCheck(check, store)) === null ? check.after : 0 };
        }),
      );
      const inUse = usage.filter(({ used }) => used > 0).sort((a, b) => b.used - a.used);
      if (inUse[0] === undefined) continue;
      descriptor = addDay(base, key, inUse[0].day);
      inferred.push({ key, days: inUse.map(({ day }) => day) });
    }
  }
  return { descriptor, inferred };
}

function addDay(descriptor: Descriptor, key: string, day: StartDay): Descriptor {
  const { customerDay, entries } = descriptor.starts as StartDays;
  return { ...descriptor, starts: { customerDay, entries: [...entries, { key, day }] } };
}

function listDays(unit: Unit): StartDay[] {
  if (unit === Unit.MONTH) return countUpTo(31);
  return countUpTo(12).flatMap((month) =>
    countUpTo(daysInMonth(LEAP_YEAR * 12 + month - 1)).map((day) => month * 100 + day),
  );
}

function countUpTo(length: number): number[] {
  return Array.from({ length }, (_, index) => index + 1);
}
