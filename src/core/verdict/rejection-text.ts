/** Renders `on_limit` for a rejection: fills in its placeholders and builds RFC 9457 problem details. */
import { formatInstant } from '../rules/civil-month.ts';
import { formatRuleLimit } from '../rules/format-rule-limit.ts';
import type { OnLimit } from '../rules/limits-file.ts';
import type { Rule } from '../rules/rule.ts';
import type { WallMs } from '../time.ts';
import type { Check } from './check.ts';
import { chooseBodyEscape, type Escape, escapeHeader } from './escaping.ts';
import { Code, type Header, type Rejection } from './response.ts';

export const RETRY_AFTER = 'retry-after';
const CONTENT_TYPE = 'content-type';
const PROBLEM_TYPE: Header = { key: CONTENT_TYPE, value: 'application/problem+json' };
const PLACEHOLDERS = /\{(seconds|time|limit|name)\}/g;
/** Defined by draft-ietf-httpapi-ratelimit-headers-10. */
const QUOTA_EXCEEDED = 'https://iana.org/assignments/http-problem-types#quota-exceeded';
const TITLE = 'Too many requests';

export interface RejectionContext {
  /** The checks that determine the retry delay. */
  readonly checks: readonly Check[];
  /** The time until the request can be allowed. */
  readonly seconds: number;
  readonly now: WallMs;
}

/** Limit names are truncated to keep the responses to rejected requests small. */
const NAME_LENGTH_MAX = 100;

const BLOCKED_DETAIL = 'This client is blocked. Retrying does not help.';
const MISSING_KEY_DETAIL =
  'The request lacks a value that rate limiting requires. Retrying does not help.';

/** Clients see a limit's name, or its rate if it has none. */
function getPublicName(rule: Rule): string {
  return rule.name.slice(0, NAME_LENGTH_MAX) || formatRuleLimit(rule);
}

/**
 * Identifies a limit in headers and in `violated-policies`, in printable ASCII. A truncated name ends with a hash of the
 * full name, so that different names stay different.
 */
export function formatPolicyName(rule: Rule): string {
  const name = escapeHeader(getPublicName(rule));
  if (rule.name.length <= NAME_LENGTH_MAX) return name;
  let hash = 0;
  for (const character of rule.name)
    hash = (Math.imul(hash, 31) + (character.codePointAt(0) ?? 0)) >>> 0;
  return `${name}~${hash.toString(36)}`;
}

/** `rule.onLimit` must not be null. */
export function renderRejection(rule: Rule, context: RejectionContext): Rejection {
  const { headers, body, isProblem } = rule.onLimit as OnLimit;
  // A `retry-after` header in `on_limit` also sets the time in the placeholders and the body.
  const fixedSeconds = Number(headers.find(({ key }) => key === RETRY_AFTER)?.value);
  const effectiveContext = fixedSeconds > 0 ? { ...context, seconds: fixedSeconds } : context;
  const values = buildPlaceholderValues(rule, effectiveContext);
  const filledHeaders = headers.flatMap(({ key, value }) =>
    disclosesHiddenLimit(value, rule)
      ? []
      : [{ key, value: fillPlaceholders(value, values, escapeHeader) }],
  );
  const template = disclosesHiddenLimit(body, rule) ? '' : body;
  if (isProblem !== true) {
    const contentType = headers.find(({ key }) => key === CONTENT_TYPE)?.value;
    return {
      headers: filledHeaders,
      body: fillPlaceholders(template, values, chooseBodyEscape(contentType, template)),
    };
  }
  const problem = buildProblem(fillPlaceholders(template, values, String), rule, effectiveContext);
  const names = new Set(filledHeaders.map(({ key }) => key));
  return {
    headers: [...filledHeaders, ...problem.headers.filter(({ key }) => !names.has(key))],
    body: JSON.stringify(problem.body),
    ...(problem.isFinal && { isFinal: true }),
  };
}

/** Whether an operator's block rejects the check, and the client may be told so. */
export function disclosesBlock({ rule, degraded }: Check): boolean {
  return rule?.whenUnblocked !== undefined && degraded === null && rule.options.isHidden !== true;
}

function disclosesHiddenLimit(text: string, { options }: Rule): boolean {
  return options.isHidden === true && /\{(?:limit|name)\}/.test(text);
}

type PlaceholderValues = Readonly<Record<string, string>>;

function buildPlaceholderValues(rule: Rule, { seconds, now }: RejectionContext): PlaceholderValues {
  const time = formatInstant(now + seconds * 1000);
  return {
    seconds: String(seconds),
    time,
    limit: formatRuleLimit(rule),
    name: getPublicName(rule),
  };
}

function fillPlaceholders(text: string, values: PlaceholderValues, escapeValue: Escape): string {
  return text.replaceAll(PLACEHOLDERS, (_, name: string) => escapeValue(values[name] as string));
}

/** Whether an `on_limit` body or header value contains a placeholder such as `{seconds}`. */
function hasPlaceholder(text: string): boolean {
  return text.search(PLACEHOLDERS) >= 0;
}

/** An RFC 9457 response. */
interface ProblemResponse {
  readonly headers: readonly Header[];
  readonly body: object;
  /** Retrying does not help. */
  readonly isFinal: boolean;
}

function createNonRetryableProblem(detail: string): ProblemResponse {
  const body = { type: 'about:blank', title: TITLE, detail };
  return { headers: [PROBLEM_TYPE], body, isFinal: true };
}

function buildProblem(
  customDetail: string,
  reportedRule: Rule,
  { checks, seconds }: RejectionContext,
): ProblemResponse {
  // If an override or a Redis outage caused the rejection, no limit was violated.
  const exceededRules = checks.flatMap(({ code, rule, degraded, isLockedOut, isBanned }) =>
    code === Code.OVER_LIMIT && rule !== null && (degraded === null || isLockedOut || isBanned)
      ? [rule]
      : [],
  );
  if (exceededRules.some(({ limit }) => limit.capacity === 0))
    return createNonRetryableProblem(customDetail || 'Retrying does not help.');
  const retrySentence = `Retry in ${seconds} ${seconds === 1 ? 'second' : 'seconds'}.`;
  const name = reportedRule.name && getPublicName(reportedRule);
  const limit = formatRuleLimit(reportedRule);
  const limitSentence =
    reportedRule.options.isHidden || !exceededRules.includes(reportedRule)
      ? ''
      : name === ''
        ? `The limit is ${limit}. `
        : `${name} allows ${limit}. `;
  const violated = exceededRules.filter(({ options }) => !options.isHidden).map(formatPolicyName);
  return {
    isFinal: false,
    headers: [PROBLEM_TYPE, { key: RETRY_AFTER, value: String(seconds) }],
    body: {
      type: QUOTA_EXCEEDED,
      title: TITLE,
      detail: customDetail || `${limitSentence}${retrySentence}`,
      'violated-policies': [...new Set(violated)],
      retry_after: seconds,
    },
  };
}

/**
 * The headers and body of a request that is rejected because it lacks one of the `required_keys`.
 *
 * No limit was exceeded and waiting never helps, so `retry-after` and any header or body with a placeholder are left
 * out.
 */
export function buildMissingKeyRejection(onLimit: OnLimit): Rejection {
  const headers = onLimit.headers.filter(
    ({ key, value }) => key !== RETRY_AFTER && !hasPlaceholder(value),
  );
  const body = hasPlaceholder(onLimit.body) ? '' : onLimit.body;
  if (onLimit.isProblem !== true) return { headers, body };
  const problem = createNonRetryableProblem(body || MISSING_KEY_DETAIL);
  return { headers: [...headers, ...problem.headers], body: JSON.stringify(problem.body) };
}

/** The body of `on_limit` describes an exhausted limit, which is not the cause. Weir's own text keeps its format. */
export function buildBlockRejection({ headers: all, body, isProblem }: OnLimit): Rejection {
  const headers = all.filter(({ value }) => !hasPlaceholder(value));
  if (isProblem === true) {
    const problem = createNonRetryableProblem(BLOCKED_DETAIL);
    return {
      headers: [...headers, ...problem.headers],
      body: JSON.stringify(problem.body),
      isFinal: true,
    };
  }
  if (!/^\s*\{\s*"/.test(body)) return { headers, body: body && BLOCKED_DETAIL };
  return { headers, body: JSON.stringify({ error: { message: BLOCKED_DETAIL, code: 'blocked' } }) };
}
