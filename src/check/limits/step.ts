/** Parses one line of a limit test into a request and its expected result. */

import { parseDuration } from '../../core/duration.ts';
import type { Invalid } from '../../core/error-text.ts';
import { extractCostEntry } from '../../core/rules/cost-entry.ts';
import { parseDescriptor } from '../../core/rules/parse-descriptor.ts';
import type { Descriptor } from '../../core/rules/request.ts';
import { isTimeZone, TimeZone } from '../../core/rules/time-zone.ts';
import type { DurationMs, WallMs } from '../../core/time.ts';
import type { CustomerChange } from '../../customers/records/customer-change.ts';
import { parseCustomerAmount } from '../../customers/records/customer-record.ts';

export type Expected =
  | { readonly kind: 'allowed'; readonly times: number }
  /**
   * The first `after` requests are allowed, and the next is rejected. `by` names the limit that must reject it, or is
   * '' for any limit.
   */
  | { readonly kind: 'rejected'; readonly after: number; readonly by: string }
  /** The request matches the limit named `by`. If `by` is '', the request matches no limit. */
  | { readonly kind: 'limited'; readonly by: string }
  /** Any response is accepted. Used for refunds, and for a `costs 5` step that states no result. */
  | { readonly kind: 'any' };

export type Step =
  | { readonly kind: 'wait'; readonly ms: DurationMs }
  | { readonly kind: 'at'; readonly at: WallMs }
  /** Changes a customer's record, as `weir customer set` does. */
  | { readonly kind: 'set'; readonly descriptor: Descriptor; readonly change: CustomerChange }
  | {
      readonly kind: 'request';
      readonly descriptors: readonly Descriptor[];
      readonly expected: Expected;
      /** Sends the request in the call mode CHECK. */
      readonly isCheck?: boolean;
    };

/** The maximum number of requests that one step sends. Each takes a few microseconds. */
export const STEP_REQUESTS_MAX = 100_000;

const WAIT_SYNTAX = /^\d+[smhd]$/;
const CHECK_RESULT_SYNTAX = /^(?:allowed|rejected(?: by .+)?)$/;
const FIELD_EXAMPLES =
  "'plan NAME', '5000/hour', 'NAME=5000', 'billing day 15', 'blocked' or 'unblocked'";
const RESULT_EXAMPLES =
  "'allowed', 'rejected', '5 allowed, then rejected', 'costs 400, allowed', 'checks 400, rejected', 'no limit' or 'limited by NAME'";

/** Parses one line of a test. `text` is the part before the colon and `result` the part after it. */
export function parseStep(text: string, result: string): Step | Invalid {
  if (text === 'wait') return parseWait(result);
  if (text === 'at') return parseTime(result);
  const descriptors = text
    .split(' + ')
    .map((part) => (part.includes('=') ? parseDescriptor(part) : null));
  if (descriptors.includes(null)) {
    return {
      problem:
        'invalid request: use key=value. If this line is a test title, put a list of steps under it',
    };
  }
  let unknownCost: string | undefined;
  const requested = (descriptors as readonly Descriptor[]).map((descriptor) =>
    extractCostEntry(descriptor, (value) => (unknownCost = value)),
  );
  if (unknownCost !== undefined)
    return { problem: `invalid weir_cost '${unknownCost}': use reported, estimated or upfront` };
  if (result.startsWith('set ')) return parseSet(requested, result.slice('set '.length));
  const refund = /^gives back (\d+)$/.exec(result);
  if (refund !== null) {
    const refunds = requested.map((descriptor) => ({
      ...descriptor,
      isNegativeHits: true,
      hitsAddend: Number(refund[1]),
    }));
    return { kind: 'request', descriptors: refunds, expected: { kind: 'any' } };
  }
  const [, verb, costs = '', expectation = result] =
    /^(costs|checks) (\d+(?: \+ \d+)*)(?:, (.+))?$/.exec(result) ?? [];
  const hits = costs === '' ? [] : costs.split(' + ').map(Number);
  if (hits.length > 1 && hits.length !== requested.length) {
    const count = requested.length === 1 ? '1 descriptor' : `${requested.length} descriptors`;
    return { problem: `${verb} ${costs} has ${hits.length} amounts, but the request has ${count}` };
  }
  const isCheck = verb === 'checks';
  if (isCheck && !CHECK_RESULT_SYNTAX.test(expectation)) {
    return {
      problem: `invalid result '${result}': a check uses no quota, so use 'checks ${costs}, allowed' or 'checks ${costs}, rejected'`,
    };
  }
  const expected =
    costs !== '' && expectation === result ? { kind: 'any' as const } : parseExpected(expectation);
  if ('problem' in expected) return expected;
  const weighted = requested.map((descriptor, index) => {
    const hitsAddend = hits[index] ?? hits[0];
    return hitsAddend === undefined ? descriptor : { ...descriptor, hitsAddend };
  });
  return { kind: 'request', descriptors: weighted, expected, ...(isCheck && { isCheck }) };
}

/** Parses a list of fields, such as `plan pro, monthly=25000, billing day 15`. */
function parseSet([descriptor, second]: readonly Descriptor[], text: string): Step | Invalid {
  if (descriptor === undefined || second !== undefined)
    return { problem: 'set takes one descriptor: use a step for each customer' };
  let change: CustomerChange = {};
  for (const field of text.split(/, */)) {
    const [, name, value] = /^(plan|billing day) (\S+)$/.exec(field) ?? [];
    const amount = parseCustomerAmount(field);
    if (name !== undefined) change = { ...change, [name === 'plan' ? name : 'billingDay']: value };
    else if (/^(?:un)?blocked$/.test(field)) change = { ...change, blocked: field === 'blocked' };
    else if (amount === null) return { problem: `invalid field '${field}': use ${FIELD_EXAMPLES}` };
    else {
      const limit = { name: amount.name, amount: `${amount.requests}${amount.per}` };
      change = { ...change, limits: [...(change.limits ?? []), limit] };
    }
  }
  return { kind: 'set', descriptor, change };
}

function parseWait(text: string): Step | Invalid {
  const ms = parseDuration(text, WAIT_SYNTAX) ?? 0;
  return ms > 0
    ? { kind: 'wait', ms }
    : { problem: `invalid duration '${text}': use a value such as 30s, 5m, 2h or 1d` };
}

function parseTime(text: string): Step | Invalid {
  const [, day, time, zone = 'UTC'] =
    /^(\d{4}-\d\d-\d\d) (\d\d:\d\d(?::\d\d)?)(?: (\S+))?$/.exec(text) ?? [];
  const local = Date.parse(`${day}T${time}Z`);
  if (Number.isNaN(local) || !isTimeZone(zone)) {
    return {
      problem: `invalid time '${text}': use 2026-01-31 23:59 for UTC, or append a time zone such as Europe/Berlin`,
    };
  }
  return { kind: 'at', at: new TimeZone(zone).toInstant(local) };
}

/** Also accepts `passes` and `5 pass, then refused`, which existing test files use. */
function parseExpected(text: string): Expected | Invalid {
  if (text === 'no limit') return { kind: 'limited', by: '' };
  const [, limit] = /^limited by (.+)$/.exec(text) ?? [];
  if (limit !== undefined) return { kind: 'limited', by: limit };
  const rejected =
    /^(?:(\d+) (?:allowed|pass(?:es)?), then )?(?:rejected|refused)(?: by (.+))?$/.exec(text);
  const allowed = /^(?:(\d+) )?(?:allowed|pass(?:es)?)$/.exec(text);
  if (rejected === null && (allowed === null || text === 'pass')) {
    return { problem: `invalid result '${text}': use ${RESULT_EXAMPLES}` };
  }
  const times = Number((rejected ?? allowed)?.[1] ?? (rejected === null ? 1 : 0));
  if (times > STEP_REQUESTS_MAX) {
    return {
      problem: `a step can send at most ${STEP_REQUESTS_MAX} requests: give each a higher cost, as in: costs 1000, 50 allowed, then rejected`,
    };
  }
  if (rejected === null) return { kind: 'allowed', times };
  return { kind: 'rejected', after: times, by: rejected[2] ?? '' };
}
