/** Names the ways in which a client can avoid a limit that is otherwise configured correctly. */
import type { DomainRules } from '../../core/rules/domain-rules.ts';
import type { PredictedEntry } from './actions.ts';
import { toHeader } from './filter-effects.ts';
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

const BYTE_COST = /^%(?:REQ|RESP)\(content-length\)%$|^%\w*BYTES_(?:RECEIVED|SENT)%$/i;

/** `limited` has the descriptors of one route that reach a limit, in the order of their filters. */
export function reportEvasions(
  limited: readonly { readonly sent: SentDescriptor; readonly domain: DomainRules }[],
  steps: readonly Step[],
  manager: Message | undefined,
  findings: Findings,
): void {
  for (const { sent, domain } of limited) {
    const { item, entries } = sent;
    const earlier = isAfterResponse(sent) ? steps : listEarlierSteps(steps, sent);
    const evasions = entries.map((entry) => findEvasion(entry, manager, domain, earlier));
    if (BYTE_COST.test(item.getChild('hits_addend')?.getText('format') ?? ''))
      evasions.push(
        'Envoy drops a descriptor whose cost exceeds 1,000,000,000, so a larger body is free. Count KiB instead of bytes',
      );
    for (const evasion of [...evasions, findMatcherEvasion(item)])
      if (evasion !== undefined) findings.add('evasion', item, evasion);
  }
  const first = limited.find(({ sent }) => isAddressLimit(sent))?.sent;
  const authentication = first && listEarlierSteps(steps, first).find(({ verified }) => verified);
  if (authentication)
    findings.add(
      'evasion',
      first.item,
      `this address limit does not count the requests that '${authentication.name}' rejects, so a client can guess credentials freely. Send the item from an earlier filter: docs/guides/ip-addresses.md#add-a-filter-before-authentication`,
    );
}

function isAddressLimit({ entries }: SentDescriptor): boolean {
  const variable = entries.filter(({ value }) => value === null);
  return variable.length > 0 && variable.every(({ action }) => action.includes('remote_address'));
}

/** Finds a matcher for `:path` that a query string defeats. */
function findMatcherEvasion(item: Message): string | undefined {
  const isDefeated = item
    .getList('actions')
    .flatMap((action) => action.getChild('header_value_match') ?? [])
    .filter((test) => !test.isFalse('expect_match'))
    .flatMap((test) => test.getList('headers'))
    .filter((matcher) => matcher.getText('name') === ':path' && !matcher.isTrue('invert_match'))
    .some((matcher) => {
      const strings = matcher.getChild('string_match');
      const regex = strings?.getChild('safe_regex') ?? matcher.getChild('safe_regex_match');
      if (regex !== undefined) return !QUERY_PATTERN.test(regex.getText('regex'));
      return ['exact', 'suffix'].some((kind) => strings?.has(kind) || matcher.has(`${kind}_match`));
    });
  return isDefeated
    ? ':path includes the query string, so adding ?x=1 evades this matcher. Use a prefix, or an expression that allows a query string: docs/guides/everyday-limits.md#limit-paths-that-match-a-pattern'
    : undefined;
}

function findEvasion(
  { key, action, header }: PredictedEntry,
  manager: Message | undefined,
  { requiredKeys }: DomainRules,
  earlier: readonly Step[],
): string | undefined {
  if (action === 'jwt_claim')
    return 'the jwt_claim action does not verify the token, so a client can choose its claims. Put jwt_authn first, with forward: true';
  // Envoy refuses use_remote_address beside these extensions, which find the address themselves.
  const detectsAddress = manager?.has('original_ip_detection_extensions') === true;
  if (header === 'x-forwarded-for')
    return `clients can add to x-forwarded-for, and each value gets a new counter. Use remote_address as the action and as the rule's key${detectsAddress ? '' : `. ${ADDRESS_ADVICE}`}`;
  if (action.includes('remote_address')) {
    if (manager === undefined || manager.isTrue('use_remote_address') || detectsAddress)
      return undefined;
    return `the address comes from x-forwarded-for, so a client that reaches Envoy directly can choose it. ${ADDRESS_ADVICE}`;
  }
  if (header === '' || header.startsWith(':') || HEADER_EVASIONS.has(header))
    return HEADER_EVASIONS.get(header);
  if (requiredKeys?.some((required) => required.key === key && !required.isOpen)) return undefined;
  if (earlier.some(({ verified }) => verified?.includes(toHeader(header)))) return undefined;
  if (header === 'user-agent')
    return 'clients choose their user-agent, so the limit holds only for those that identify themselves. To slow the others, also limit addresses: docs/guides/ip-addresses.md#limit-each-address-on-every-path';
  const hidden = earlier.findLast(({ verified, isOpaque }) => verified && isOpaque);
  return `a client that can omit or change ${header} evades the limit. ${hidden ? `Check that '${hidden.name}' always sets the header` : 'Set the header during authentication'}`;
}
