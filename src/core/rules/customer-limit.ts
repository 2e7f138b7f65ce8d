/**
 * The short syntax of a customer limit. It gives a number of requests or a name from the rule's `plans`. It may add the
 * day on which monthly and yearly windows start.
 */

import { REQUESTS_MAX } from './limit.ts';
import { parseStartDay, type StartDay } from './start-day.ts';

export type CustomerLimitSpec = {
  /** 0 if no start day is given. */
  readonly start: StartDay;
} & AmountOrPlan;

type AmountOrPlan =
  | {
      readonly kind: 'limit';
      readonly requests: number;
      /**
       * The suffix of the number, such as `/hour` or ` at once` (a concurrency limit). It selects the limits to
       * replace, and '' selects all.
       */
      readonly per: string;
      /** The name of the limit to replace, or '' for all. */
      readonly name: string;
    }
  | { readonly kind: 'plan'; readonly plan: string }
  /** The amount in the limits file applies. */
  | { readonly kind: 'default' };

/** Matches `starts_on DAY`, alone or after an amount. */
const STARTS_ON_PATTERN = /^(?:(.*\S) +)?starts_on:? +(\S+)$/;

/**
 * Parses `5000/hour`, `5000`, `20 at once`, `steady=5000/hour` or a plan name. `starts_on 15` may follow or stand
 * alone. Returns null if the text is invalid.
 */
export function parseCustomerLimitSpec(text: string): CustomerLimitSpec | null {
  const [, amount = '', day] = STARTS_ON_PATTERN.exec(text) ?? [];
  if (day === undefined) return buildSpec(parseAmount(text), 0);
  const start = parseStartDay(day);
  if (start === 0) return null;
  return buildSpec(amount === '' ? { kind: 'default' } : parseAmount(amount), start);
}

function buildSpec(amount: AmountOrPlan | null, start: StartDay): CustomerLimitSpec | null {
  return amount && { ...amount, start };
}

function parseAmount(text: string): AmountOrPlan | null {
  const [, name = '', digits, per = ''] =
    /^(?:([^=]+)=)?(\d{1,16})(\/.+| at once)?$/.exec(text) ?? [];
  if (digits !== undefined) {
    const requests = Number(digits);
    return requests > REQUESTS_MAX ? null : { kind: 'limit', requests, per, name };
  }
  return isPlanName(text) ? { kind: 'plan', plan: text } : null;
}

/** A plan name must not look like a limit. */
export function isPlanName(text: string): boolean {
  return /^[^\s=,/\d][^\s=,/]*$/.test(text);
}
