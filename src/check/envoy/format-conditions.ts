/** Puts an item's conditions into words, for the table of routes. */
import { readCondition, readRegex } from './conditions.ts';
import type { Message } from './message.ts';

/** Any other header, and any query parameter, can hold a secret. */
const PUBLIC_HEADERS = new Set([':path', ':method', ':authority']);
const HIDDEN = '<hidden>';
/** `:path` includes the query string. */
const QUERY_VALUES = /(?<==).+/s;
/** Each kind of matcher has a verb and its negation. */
const VERBS = {
  exact: ['is', 'is not'],
  prefix: ['starts with', 'does not start with'],
  suffix: ['ends with', 'does not end with'],
  contains: ['contains', 'does not contain'],
  present: ['is present', 'is absent'],
  other: ['matches', 'does not match'],
} as const;

/** Envoy sends the item only if all of the returned conditions hold. */
export function formatConditions(item: Message): string[] {
  return item.getList('actions').flatMap((action) => {
    const addresses = action.getChild('remote_address_match', 'address_matcher');
    if (addresses !== undefined)
      return `the address is ${addresses.isTrue('invert_match') ? 'not in' : 'in'} ${HIDDEN}`;
    const test =
      action.getChild('header_value_match') ?? action.getChild('query_parameter_value_match');
    if (test === undefined) return [];
    const texts = [
      ...test
        .getList('headers')
        .map((own) => formatMatcher(own, own.getText('name').toLowerCase())),
      ...test
        .getList('query_parameters')
        .map((own) => formatMatcher(own, `the query parameter ${own.getText('name')}`)),
    ];
    return test.isFalse('expect_match') ? `not (${texts.join(' and ')})` : texts;
  });
}

function formatMatcher(matcher: Message, subject: string): string {
  const { kind, text, ignoresCase, isNegated } = readCondition(matcher);
  const verb = VERBS[kind][isNegated ? 1 : 0];
  if (kind === 'present') return `${subject} ${verb}`;
  // A request without the header fails an inverted matcher too.
  const needsHeader =
    isNegated && !/^(?::|host$)/.test(subject) && !matcher.isTrue('treat_missing_header_as_empty');
  const value = kind === 'other' ? readRegex(matcher) : text;
  const shown =
    value !== undefined && PUBLIC_HEADERS.has(subject)
      ? `'${value.replace(QUERY_VALUES, HIDDEN)}'`
      : HIDDEN;
  return `${subject} ${needsHeader ? 'is present and ' : ''}${verb} ${shown}${ignoresCase ? ' (any case)' : ''}`;
}
