/** Names the ways in which a client can avoid a limit that is otherwise configured correctly. */
import type { DomainRules } from '../../core/rules/domain-rules.ts';
import { listLevels } from '../../core/rules/limit-name.ts';
import type { Rule } from '../../core/rules/rule.ts';
import { isExemptingRule } from '../../core/verdict/lifting-rules.ts';
import type { PredictedEntry } from './actions.ts';
import { readCondition, readRegex } from './conditions.ts';
import { select, toHeader } from './filter-effects.ts';
import type { Findings } from './findings.ts';
import type { Message } from './message.ts';
import { listEarlierSteps, type Step } from './request-steps.ts';
import { isAfterResponse, type SentDescriptor } from './sent-descriptors.ts';

/** The check cannot tell whether Envoy is at the edge, so the advice covers both cases. */
const ADDRESS_ADVICE =
  'Set use_remote_address: true. Behind proxies, also set xff_num_trusted_hops to the number of addresses that they append, or their clients share one counter: docs/guides/ip-addresses.md#find-the-clients-address-behind-a-proxy-or-load-balancer';

const HEADER_EVASIONS: ReadonlyMap<string, string> = new Map([
  [
    ':path',
    ':path includes the query string, so adding ?x=1 misses an exact value or gets a new counter. Use header_value_match with a prefix: docs/guides/everyday-limits.md#limit-per-route',
  ],
  [
    ':authority',
    ':authority keeps its case and port, so another spelling of the host evades the limit. Use header_value_match with a prefix and ignore_case: docs/guides/recipes.md#limit-per-host',
  ],
]);

/** A regular expression allows a query string if it mentions `?`, or ends with a repetition that can match one. */
const QUERY_PATTERN = /\\\?|\[[^\]^]*\?|(?:\.|\\[CS]|\[\^[^\]?]*\])[*+][)?$]*$/;

/** An open pattern accepts any start of a path, so a query string can supply the rest. */
const OPEN_REGEX = /^(?:\(\?\w+\)|[\^(/])*(?:\.|\\C)[*+]\)?[^)$]/;
const OPEN_WILDCARD = /^\/?\*./;

const BYTE_COST = /^%(?:REQ|RESP)\(content-length\)%$|^%\w*BYTES_(?:RECEIVED|SENT)%$/i;

interface LimitedDescriptor {
  readonly sent: SentDescriptor;
  readonly domain: DomainRules;
  readonly rules: readonly Rule[];
}

/** `limited` has the descriptors of one route that reach a limit, in the order of their filters. */
export function reportEvasions(
  limited: readonly LimitedDescriptor[],
  steps: readonly Step[],
  manager: Message | undefined,
  findings: Findings,
): void {
  for (const { sent, domain, rules } of limited) {
    const { item, entries } = sent;
    const earlier = isAfterResponse(sent) ? steps : listEarlierSteps(steps, sent);
    const exemptions = rules.filter(isExemptingRule);
    // A client gains nothing by missing an exemption, and the advice for a limit would widen the exemption.
    const hasLimit = exemptions.length < rules.length;
    const evasions = entries.flatMap((entry) => {
      const selected = exemptions.filter((rule) => isSelectedBy(rule, entry, entries));
      const forgery =
        selected.length > 0 ? findForgery(entry, selected, manager, earlier) : undefined;
      // Both notes would have the same cause and fix.
      if (forgery !== undefined && findUntrustedSource(entry, manager)) return forgery;
      return [forgery, hasLimit ? findEvasion(entry, manager, domain, earlier) : undefined];
    });
    if (isSelectedByQuery(item, entries, exemptions, hasLimit))
      evasions.push(
        `:path includes the query string, so a client that adds one ${formatGain(exemptions)}. Use header_value_match with a prefix, or with an expression such as '[^?]*[.]css(\\?\\C*)?'`,
      );
    if (hasLimit) evasions.push(findCostEvasion(item), findMatcherEvasion(item));
    else
      for (const name of select(item, 'actions', 'header_value_match', 'headers', 'name'))
        evasions.push(findHeaderForgery(name.toLowerCase(), exemptions, earlier));
    for (const evasion of evasions)
      if (evasion !== undefined) findings.add('evasion', item, evasion);
  }
  const first = limited.find(
    ({ sent, rules }) => isAddressLimit(sent) && !rules.every(isExemptingRule),
  )?.sent;
  const authentication = first && listEarlierSteps(steps, first).find(({ verified }) => verified);
  if (authentication)
    findings.add(
      'evasion',
      first.item,
      `this address limit does not count the requests that '${authentication.name}' rejects, so a client can guess credentials freely. Keep this item, and add an address limit with its own descriptor to an earlier filter: docs/guides/ip-addresses.md#add-a-filter-before-authentication`,
    );
}

function isAddressLimit({ entries }: SentDescriptor): boolean {
  const variable = entries.filter(({ value }) => value === null);
  return variable.length > 0 && variable.every(({ action }) => action.includes('remote_address'));
}

function findCostEvasion(item: Message): string | undefined {
  return BYTE_COST.test(item.getChild('hits_addend')?.getText('format') ?? '')
    ? 'Envoy drops a descriptor whose cost exceeds 1,000,000,000, so a larger body is free. Count KiB instead of bytes'
    : undefined;
}

function listPathMatchers(item: Message): Message[] {
  return item
    .getList('actions')
    .flatMap((action) => action.getChild('header_value_match') ?? [])
    .filter((test) => !test.isFalse('expect_match'))
    .flatMap((test) => test.getList('headers'))
    .filter((matcher) => matcher.getText('name') === ':path' && !matcher.isTrue('invert_match'));
}

const isOpenMatcher = (matcher: Message): boolean =>
  /suffix|contains/.test(readCondition(matcher).kind) || OPEN_REGEX.test(readRegex(matcher) ?? '');

/** Whether a query string can make any path exempt, as `?x=.css` does for the suffix `.css`. */
function isSelectedByQuery(
  item: Message,
  entries: readonly PredictedEntry[],
  exemptions: readonly Rule[],
  hasLimit: boolean,
): boolean {
  const matchers = hasLimit ? [] : listPathMatchers(item);
  if (matchers.length > 0) return matchers.every(isOpenMatcher);
  const key = entries.find(({ header }) => header === ':path')?.key;
  return exemptions
    .flatMap(({ position }) => (position === undefined ? [] : listLevels(position)))
    .flatMap(({ spec }) => (spec.key === key ? (spec.values ?? spec.value) : []))
    .some((value) => OPEN_WILDCARD.test(value));
}

/** Finds a matcher for `:path` that a query string defeats. */
function findMatcherEvasion(item: Message): string | undefined {
  const isDefeated = listPathMatchers(item).some((matcher) => {
    const strings = matcher.getChild('string_match');
    const regex = readRegex(matcher);
    if (regex !== undefined) return !QUERY_PATTERN.test(regex);
    return ['exact', 'suffix'].some((kind) => strings?.has(kind) || matcher.has(`${kind}_match`));
  });
  return isDefeated
    ? ':path includes the query string, so adding ?x=1 evades this matcher. Use a prefix, or an expression that allows a query string: docs/guides/everyday-limits.md#limit-paths-that-match-a-pattern'
    : undefined;
}

/** Explains why a client can choose the claim or address that an entry holds. */
function findUntrustedSource(
  { action, header }: PredictedEntry,
  manager: Message | undefined,
): { readonly cause: string; readonly fix: string } | undefined {
  if (action === 'jwt_claim')
    return {
      cause: 'the jwt_claim action does not verify the token, so a client can choose its claims',
      fix: 'Put jwt_authn first, with forward: true',
    };
  // Envoy refuses use_remote_address beside these extensions, which find the address themselves.
  const detectsAddress = manager?.has('original_ip_detection_extensions') === true;
  if (header === 'x-forwarded-for')
    return {
      cause: 'clients can add to x-forwarded-for',
      fix: `Use remote_address as the action and as the rule's key${detectsAddress ? '' : `. ${ADDRESS_ADVICE}`}`,
    };
  if (!action.includes('remote_address') || manager === undefined) return undefined;
  if (manager.isTrue('use_remote_address') || detectsAddress) return undefined;
  return {
    cause:
      'the address comes from x-forwarded-for, so a client that reaches Envoy directly can choose it',
    fix: ADDRESS_ADVICE,
  };
}

function findEvasion(
  entry: PredictedEntry,
  manager: Message | undefined,
  { requiredKeys }: DomainRules,
  earlier: readonly Step[],
): string | undefined {
  const { key, header } = entry;
  const source = findUntrustedSource(entry, manager);
  if (source !== undefined)
    return `${source.cause}${header === 'x-forwarded-for' ? ', and each value gets a new counter' : ''}. ${source.fix}`;
  if (header === '' || header.startsWith(':') || HEADER_EVASIONS.has(header))
    return HEADER_EVASIONS.get(header);
  if (requiredKeys?.some((required) => required.key === key && !required.isOpen)) return undefined;
  if (earlier.some(({ verified }) => verified?.includes(toHeader(header)))) return undefined;
  if (header === 'user-agent')
    return 'clients choose their user-agent, so the limit holds only for those that identify themselves. To slow the others, also limit addresses: docs/guides/ip-addresses.md#limit-each-address-on-every-path';
  const hidden = earlier.findLast(({ verified, isOpaque }) => verified && isOpaque);
  return `a client that can omit or change ${header} evades the limit. ${hidden ? `Check that '${hidden.name}' always sets the header` : 'Set the header during authentication'}`;
}

/** For the rule `tenant=internal,user`, only the tenant decides. If a rule lists no value, sending the entry is enough. */
function isSelectedBy(
  { position }: Rule,
  entry: PredictedEntry,
  entries: readonly PredictedEntry[],
): boolean {
  const levels = position === undefined ? [] : listLevels(position);
  const deciding = entries.filter(
    ({ key, value }) =>
      value === null && levels.some(({ spec }) => spec.key === key && spec.value !== ''),
  );
  return deciding.length === 0 || deciding.includes(entry);
}

const formatGain = (exemptions: readonly Rule[]): string =>
  `can claim the exemption, and so evade every limit${exemptions.some(({ options }) => options.isExemption) ? '' : ' that the exemption replaces'}`;

/** Explains how a client can get an exemption that is meant for others. */
function findForgery(
  entry: PredictedEntry,
  exemptions: readonly Rule[],
  manager: Message | undefined,
  earlier: readonly Step[],
): string | undefined {
  const source = findUntrustedSource(entry, manager);
  return source === undefined
    ? findHeaderForgery(entry.header, exemptions, earlier)
    : `${source.cause}. Such a client ${formatGain(exemptions)}. ${source.fix}`;
}

function findHeaderForgery(
  header: string,
  exemptions: readonly Rule[],
  earlier: readonly Step[],
): string | undefined {
  // An exemption for a path, method or host is meant for every client, and Envoy itself sets x-envoy-internal.
  if (/^(?::|(?:host|x-envoy-internal|)$)/.test(header)) return undefined;
  if (earlier.some(({ verified }) => verified?.includes(toHeader(header)))) return undefined;
  const effect = `a client that can choose ${header} ${formatGain(exemptions)}`;
  if (header === 'user-agent' || header === 'x-forwarded-for')
    return `${effect}. Exempt by remote_address or by path instead: docs/guides/everyday-limits.md#exempt-internal-traffic`;
  const hidden = earlier.findLast(({ verified, isOpaque }) => verified && isOpaque);
  return `${effect}. ${hidden ? `Check that '${hidden.name}' always overwrites the header` : 'Overwrite the header during authentication, unless its value is a secret'}`;
}
