/** Builds the response that an outcome requires: the statuses, the limit headers, and `on_limit`. */
import { type Call, formatLimit, type OnLimit, type Settings } from '../inputs.ts';
import {
  ANY_TEXT,
  formatRange,
  NEAR_HEADER,
  type Range,
  type ResponseFields,
  type StatusFields,
} from '../transcript.ts';
import {
  type Choose,
  isBan,
  isBlockingBan,
  isKnownOver,
  isViolated,
  type Outcome,
  type Reading,
} from './decide.ts';
import type { Limit } from './limits.ts';
import { isQuota, type Plan, type PlanContext } from './plan.ts';
import { buildReport, longest, type Report } from './times.ts';

const UINT32_MAX = 4_294_967_295;
const NEAR_LIMIT_RATIO = 0.8;
const BLOCKED: Header = ['x-ratelimit-blocked', 'true'];
const PROBLEM_TYPE: Header = ['content-type', 'application/problem+json'];
const PLACEHOLDER = /\{(?:seconds|limit|name)\}/;

type Header = ResponseFields['headers'][number];
type Rejection = Pick<ResponseFields, 'headers' | 'body'>;

export interface ResponseContext extends PlanContext {
  readonly cacheAgeMs: number;
  /** Breaks the ties that the documentation leaves open. */
  readonly choose: Choose;
}

export function buildResponse(
  context: ResponseContext,
  call: Call,
  plan: Plan,
  { readings, isRejected, slots }: Outcome,
): ResponseFields {
  const { settings, operator, choose } = context;
  const code = isRejected ? 'OVER_LIMIT' : 'OK';
  const near = buildNearHeader(readings, choose);
  if (plan.missingKey === 'closed') {
    const response = buildMissingKeyResponse(context, call, code);
    return { ...response, headers: [...response.headers, ...near] };
  }
  const isAtomic = plan.policy === 'all_or_nothing';
  const hasCacheHit = readings.some((reading) =>
    isAtomic && isQuota(reading.limit, settings)
      ? isKnownOver(reading)
      : reading.isCached || isBlockingBan(reading) || reading.withheld !== undefined,
  );
  const timeContext = { ...context, isAtomic, hasCacheHit, isForced: operator.mode !== null };
  const reports = readings.map((reading) => buildReport(reading, timeContext));
  const deciding = listDecidingLimits(reports, settings, choose);
  const retryDelay = longest(deciding.map(({ delay }) => delay));
  const isExtended =
    (isAtomic && !isPlainReport(call, readings)) || !isReferenceCompatible(plan, reports, settings);
  const reported = plan.matches.map((_, index) => {
    const report = chooseReported(
      reports.filter((item) => item.index === index),
      choose,
    );
    if (report === undefined || !isExhausted(report) || !isExtended) return report;
    return { ...report, reset: longest([report.reset, retryDelay]) };
  });
  const limitHeaders = buildLimitHeaders(reported, settings);
  const headers = [
    ...(settings.LIMIT_RESPONSE_HEADERS_ENABLED ? limitHeaders : []),
    ...(settings.LIMIT_PER_UNIT_HEADERS_ENABLED ? buildUnitHeaders(reports) : []),
    ...(settings.LIMIT_POLICY_HEADERS ? buildPolicyHeaders(deciding, choose) : []),
  ];
  if (headers.length > 0 && operator.mode !== null)
    headers.push(['x-ratelimit-degraded', 'override']);
  const isBlockShown =
    isRejected &&
    operator.mode === null &&
    reports.some(({ limit }) => limit.isCustomerBlocked && !limit.isHidden);
  const rejection = isRejected
    ? buildRejection(context, reports, deciding, isBlockShown)
    : { headers: [], body: '' };
  return {
    code,
    mode: call.mode,
    statuses: reported.map((report, index) => ({
      ...buildStatus(report),
      ...(plan.matches[index]?.isUnlimited && { remaining: UINT32_MAX }),
      isShadowOver: reports.some(
        (item) => item.index === index && item.isOver && item.limit.isShadow,
      ),
    })),
    headers: [...headers, ...near, ...rejection.headers, ...(isBlockShown ? [BLOCKED] : [])],
    requestHeaders: settings.LIMIT_REQUEST_HEADERS_ENABLED ? limitHeaders : [],
    body: rejection.body,
    slots: isRejected ? 0 : slots.length,
  };
}

/** Without a call mode or a ban, a call that only makes payments is not all-or-nothing. Envoy ignores its response. */
function isPlainReport({ mode }: Call, readings: readonly Reading[]): boolean {
  if (mode === 'CONSUME' || readings.some(isBan)) return false;
  const charged = readings.filter(({ isCached }) => !isCached);
  return charged.length > 0 && charged.every(({ action }) => action === 'payment');
}

/** Such responses keep the reset times of envoyproxy/ratelimit. */
function isReferenceCompatible(
  { matches }: Plan,
  reports: readonly Report[],
  settings: Settings,
): boolean {
  if (settings.LIMIT_RETRY_AFTER || settings.LIMIT_POLICY_HEADERS) return false;
  // An unlimited rule has no report.
  if (matches.some(({ isUnlimited, hasWeirKeys }) => isUnlimited && hasWeirKeys)) return false;
  return !reports.some(
    ({ limit, hasCostsKey }) =>
      hasCostsKey || limit.hasOwnKeys || limit.chargesAll || limit.onLimit,
  );
}

/** A limit that rejects a CHECK can have quota left. */
function isExhausted(report: Report): boolean {
  return report.remaining === 0 || isViolated(report);
}

/** Returns the items with the lowest score. */
function keepLowest<T>(items: readonly T[], score: (item: T) => number | boolean): T[] {
  const lowest = Math.min(...items.map((item) => Number(score(item))));
  return items.filter((item) => Number(score(item)) === lowest);
}

/** Returns one of the items whose time can be the longest. */
function chooseLongest<T>(items: readonly T[], time: (item: T) => Range, choose: Choose): T {
  const { min } = longest(items.map(time));
  const candidates = items.filter((item) => time(item).max >= min);
  return candidates[choose(candidates.length)] as T;
}

/** Returns all limits outside quota mode, and the quota limits of the descriptor that is available first. */
function listDecidingLimits(
  reports: readonly Report[],
  settings: Settings,
  choose: Choose,
): Report[] {
  const quotas = reports.filter(({ limit }) => isQuota(limit, settings));
  const others = reports.filter((report) => !quotas.includes(report));
  if (quotas.length === 0) return others;
  const groups = [...new Set(quotas.map(({ index }) => index))].map((index) => {
    const members = quotas.filter((report) => report.index === index);
    const enforced = members.filter(({ limit }) => !limit.isShadow);
    const remaining = Math.min(...enforced.map((report) => report.remaining));
    return { members, remaining, delay: longest(members.map(({ delay }) => delay)) };
  });
  const soonest = Math.min(...groups.map(({ delay }) => delay.max));
  const first = groups.filter(({ delay }) => delay.min <= soonest);
  const candidates = soonest === 0 ? keepLowest(first, ({ remaining }) => -remaining) : first;
  return [...others, ...(candidates[choose(candidates.length)]?.members ?? [])];
}

/** Returns the limit that the status of a descriptor reports. */
function chooseReported(reports: readonly Report[], choose: Choose): Report | undefined {
  if (reports.length <= 1) return reports[0];
  const criteria = [
    (report: Report) => !isViolated(report),
    ({ limit }: Report) => limit.isHidden,
    ({ limit }: Report) => limit.isShadow,
    (report: Report) => (isExhausted(report) ? 0 : report.remaining / report.limit.capacity),
  ];
  let candidates = reports;
  for (const criterion of criteria) candidates = keepLowest(candidates, criterion);
  const [first] = candidates;
  return first && isExhausted(first)
    ? chooseLongest(candidates, ({ reset }) => reset, choose)
    : first;
}

function buildStatus(report: Report | undefined): Omit<StatusFields, 'isShadowOver'> {
  const code = report !== undefined && isViolated(report) ? 'OVER_LIMIT' : 'OK';
  if (report?.limit.whenLimited) return { code, remaining: UINT32_MAX };
  if (report === undefined || report.limit.isHidden) return { code, remaining: 0 };
  const { requests, unit, multiplier, name } = report.limit;
  const { min, max } = report.reset;
  const reset = formatRange({ min: Math.min(min, UINT32_MAX), max: Math.min(max, UINT32_MAX) });
  const limit = { requests, unit, multiplier, name, reset };
  return { code, limit, remaining: report.remaining };
}

/** An exceeded limit comes first, and then the one with the least remaining quota. */
function findTightest(reports: readonly Report[]): Report | undefined {
  const exceeded = keepLowest(reports, (report) => !isViolated(report));
  return keepLowest(exceeded, ({ remaining }) => remaining)[0];
}

/** Of the limits that reject outside quota mode, the headers show the last with the least remaining quota. */
function buildLimitHeaders(
  reported: readonly (Report | undefined)[],
  settings: Settings,
): Header[] {
  const visible = reported.flatMap((report) => (report?.limit.isHidden === false ? [report] : []));
  const rejecting = visible.filter(
    (report) => isViolated(report) && !isQuota(report.limit, settings),
  );
  const shown = keepLowest(rejecting, ({ remaining }) => remaining).at(-1) ?? findTightest(visible);
  if (shown === undefined) return [];
  return [
    ['RateLimit-Limit', String(shown.limit.requests)],
    ['RateLimit-Remaining', String(shown.remaining)],
    ['RateLimit-Reset', formatRange(shown.reset)],
  ];
}

function groupEnforced(
  reports: readonly Report[],
  name: (limit: Limit) => string,
): [string, Report[]][] {
  const visible = reports.filter(({ limit }) => !limit.isHidden && !limit.isShadow);
  return [...new Set(visible.map(({ limit }) => name(limit)))].map((group) => {
    const members = visible.filter(({ limit }) => name(limit) === group);
    return [group, members];
  });
}

function buildUnitHeaders(reports: readonly Report[]): Header[] {
  const suffix = ({ unit, multiplier }: Limit): string =>
    `${multiplier > 1 ? `${multiplier}-` : ''}${unit?.[0]?.toUpperCase()}${unit?.slice(1)}s`;
  const timed = reports.filter(({ limit }) => limit.unit !== null);
  return groupEnforced(timed, suffix).flatMap(([name, members]): Header[] => {
    const { limit, remaining } = findTightest(members) as Report;
    return [
      [`RateLimit-Limit-${name}`, String(limit.requests)],
      [`RateLimit-Remaining-${name}`, String(remaining)],
    ];
  });
}

function formatPolicyName(limit: Limit): string {
  return limit.name || formatLimit(limit);
}

function buildPolicyHeaders(deciding: readonly Report[], choose: Choose): Header[] {
  const listed = deciding.filter(({ limit }) => limit.requests > 0);
  const items = groupEnforced(listed, formatPolicyName).map(([name, members]) => {
    const { limit, remaining, nextQuota } = chooseLongest(
      keepLowest(members, (item) => item.remaining),
      (item) => item.nextQuota,
      choose,
    );
    const [quota, state] = [`"${name}";q=${limit.requests}`, `"${name}";r=${remaining}`];
    if (limit.kind === 'concurrent') return [`${quota};qu="concurrent-requests"`, state];
    const lengthMs = limit.window.end - limit.window.start;
    return [`${quota};w=${lengthMs / 1000}`, `${state};t=${formatRange(nextQuota)}`];
  });
  if (items.length === 0) return [];
  return [
    ['ratelimit-policy', items.map(([policy]) => policy).join(', ')],
    ['ratelimit', items.map(([, state]) => state).join(', ')],
  ];
}

/** Any call at the threshold may get the warning here. test/limiter checks that only one per window does. */
function buildNearHeader(readings: readonly Reading[], choose: Choose): Header[] {
  const names = readings
    .filter(({ limit, count, action, isCached }) => {
      const isNear = count >= Math.max(1, Math.floor(limit.capacity * NEAR_LIMIT_RATIO));
      const isVisible = limit.warnsNear && !limit.isHidden && limit.capacity > 0;
      return isVisible && isNear && action !== 'refund' && !isCached && choose(2) === 1;
    })
    .map(({ limit }) => formatPolicyName(limit));
  const distinct = [...new Set(names)].sort();
  return distinct.length === 0 ? [] : [[NEAR_HEADER, distinct.join(', ')]];
}

/** The last rejecting limit that has an `on_limit` provides it. Quota limits do so only if no other limit rejects. */
function buildRejection(
  { settings, operator }: ResponseContext,
  reports: readonly Report[],
  deciding: readonly Report[],
  isBlockShown: boolean,
): Rejection {
  const seconds = formatRange(longest(deciding.map(({ delay }) => delay)));
  const retryAfter: Header = ['retry-after', seconds];
  const rejecting = keepLowest(reports.filter(isViolated), ({ limit }) => isQuota(limit, settings));
  const source = rejecting.findLast(({ limit }) => limit.onLimit !== null)?.limit;
  const own = source?.onLimit
    ? fillOnLimit(isBlockShown ? describeBlock(source.onLimit) : source.onLimit, source, seconds)
    : { headers: [], body: '' };
  if (source?.onLimit?.problem !== true) {
    return settings.LIMIT_RETRY_AFTER ? { ...own, headers: [...own.headers, retryAfter] } : own;
  }
  const violated =
    operator.mode === null ? deciding.filter(isViolated).map(({ limit }) => limit) : [];
  if (isBlockShown || violated.some(({ capacity }) => capacity === 0))
    return buildFinalProblem(own);
  const policies = violated.filter(({ isHidden }) => !isHidden).map(formatPolicyName);
  const body = JSON.stringify({
    type: 'https://iana.org/assignments/http-problem-types#quota-exceeded',
    title: 'Too many requests',
    detail: own.body || ANY_TEXT,
    'violated-policies': [...new Set(policies)],
  });
  return {
    headers: [...own.headers, PROBLEM_TYPE, retryAfter],
    body: `${body.slice(0, -1)},"retry_after":${seconds}}`,
  };
}

/** A blocked customer gets no text about a limit. */
function describeBlock({ headers = {}, body }: OnLimit): OnLimit {
  return {
    headers: Object.fromEntries(Object.entries(headers).filter(([, text]) => !text.includes('{'))),
    ...(body && { body: 'This client is blocked. Retrying does not help.' }),
  };
}

/** A text that would reveal a hidden limit is left out. */
function fillOnLimit(
  { headers = {}, body = '' }: OnLimit,
  limit: Limit,
  seconds: string,
): Rejection {
  const fill = (text: string): string =>
    limit.isHidden && /\{(?:limit|name)\}/.test(text)
      ? ''
      : text
          .replace('{seconds}', seconds)
          .replace('{limit}', formatLimit(limit))
          .replace('{name}', formatPolicyName(limit));
  return {
    headers: Object.entries(headers).map(([name, value]) => [name, fill(value)]),
    body: fill(body),
  };
}

/** A problem without a retry delay, for requests that are never allowed. */
function buildFinalProblem({ headers, body }: Rejection): Rejection {
  const problem = { type: 'about:blank', title: 'Too many requests', detail: body || ANY_TEXT };
  return { headers: [...headers, PROBLEM_TYPE], body: JSON.stringify(problem) };
}

/** The response names no limit and no time, so texts with placeholders are left out. */
function buildMissingKeyResponse(
  { file }: ResponseContext,
  call: Call,
  code: string,
): ResponseFields {
  const { headers = {}, body = '', problem } = code === 'OK' ? {} : (file.on_limit ?? {});
  const own: Rejection = {
    headers: Object.entries(headers).filter(([, value]) => !PLACEHOLDER.test(value)),
    body: PLACEHOLDER.test(body) ? '' : body,
  };
  const statuses = call.descriptors.map(({ isRefund }) => ({
    code: isRefund ? 'OK' : 'OVER_LIMIT',
    remaining: 0,
    isShadowOver: false,
  }));
  return {
    code,
    mode: call.mode,
    statuses,
    requestHeaders: [],
    slots: 0,
    ...(problem ? buildFinalProblem(own) : own),
  };
}
