/**
 * Finds the conditions and costs that Envoy loads, but that work for no ordinary request. In doubt, they work. No message
 * quotes a matcher's value, which may be a secret.
 */
import { readCondition, readRegex } from './conditions.ts';
import { toHeader } from './filter-effects.ts';
import type { Findings } from './findings.ts';
import { findUnknownAttribute } from './item-cost.ts';
import type { Message } from './message.ts';
import { listEarlierSteps, type Step } from './request-steps.ts';
import type { SentDescriptor } from './sent-descriptors.ts';

const PATH_GUIDE = 'docs/guides/everyday-limits.md#limit-paths-that-match-a-pattern';
const PSEUDO_HEADER = /^:(?:path|method|authority|scheme|protocol)$/;
/** A longer value is not examined, which bounds the time of the expressions below. */
const VALUE_LENGTH_MAX = 1024;

/** Real paths can have these characters too, as in `/users/auth0|7`, `/logs-*` and `/v1/jobs:cancel`. */
const PATH_PATTERNS = [
  /\/\*+(?:[/.]|$)|\w\*$|^\*\./, // A glob.
  /\/(?:\{\w+\}|:[a-z]\w+(?:\/|$))/i, // A template's variable.
  /\/\.[*+]|\w\.\*$|\][*+]|\\d|\|\/|\/\([\w-]+\|/, // A regular expression.
];
/** A regular expression that only lists words, as in `^(POST|PUT)$`. */
const WORD_LIST = /^\^?(?:\((?:\?:)?)?([a-z ,|]+)\)?\$?$/i;

export function reportDeadMatchers(
  sent: SentDescriptor,
  steps: readonly Step[],
  findings: Findings,
): void {
  const { item, isPlain } = sent;
  for (const action of item.getList('actions')) {
    for (const matcher of action.getChild('header_value_match')?.getList('headers') ?? []) {
      const reason = explainMatcher(matcher);
      if (reason === undefined) continue;
      // A filter can give a header any name and value.
      const header = toHeader(matcher.getText('name'));
      if (listEarlierSteps(steps, sent).some(({ adds }) => adds.includes(header))) continue;
      const message = `a condition of this item misses the requests that it is meant for: ${reason}`;
      findings.add('never-sent', item, message);
    }
  }
  const attribute = isPlain ? undefined : findUnknownAttribute(item);
  if (attribute !== undefined)
    findings.add(
      'never-sent',
      item,
      `the cost reads the unknown attribute ${attribute}, so Envoy drops the whole item. Correct the name, as in request.url_path or request.method`,
    );
}

function explainMatcher(matcher: Message): string | undefined {
  const { header, kind, text } = readCondition(matcher);
  const value = kind === 'other' ? (readRegex(matcher) ?? '') : text;
  if (value.length > VALUE_LENGTH_MAX) return undefined;
  return (
    explainName(header, value) ??
    (kind === 'other' ? explainRegex(header, value) : explainLiteral(header, kind, value))
  );
}

function explainName(header: string, value: string): string | undefined {
  if (/^(?:user_?agent|:user-agent)$/.test(header))
    return `requests have no header '${header}'. Use 'user-agent'`;
  if (header.startsWith(':') && !PSEUDO_HEADER.test(header))
    return `requests have no header '${header}'. Use ':path', ':method', ':authority' or a name without a colon`;
  // An application may have its own header with such a name, so the value must fit too.
  const lacksColon =
    (header === 'path' && /^(?:\(\?i\)|[(^])*\//.test(value)) ||
    (header === 'method' && /\b(?:GET|HEAD|POST|PUT|PATCH|DELETE|OPTIONS)\b/.test(value)) ||
    (header === 'authority' && /^[^/]+\.[a-z]/.test(value));
  return lacksColon ? `the request's ${header} is in ':${header}'. Add the colon` : undefined;
}

function explainLiteral(header: string, kind: string, value: string): string | undefined {
  const cause = `'${kind}' compares ${header} with literal text, but the value is a pattern`;
  switch (header) {
    case ':path': {
      // A query string can hold anything, and `contains` often looks for the punctuation of an attack.
      const [path = ''] = value.split('?');
      const isPath = !path.includes('=') && (kind !== 'contains' || /^\/\w/.test(path));
      return isPath && PATH_PATTERNS.some((pattern) => pattern.test(path))
        ? `${cause}. Use a plain prefix, or safe_regex without ignore_case: ${PATH_GUIDE}`
        : undefined;
    }
    case ':method':
      return /[|,*]/.test(value)
        ? `${cause}. Use safe_regex without ignore_case, and | between methods`
        : undefined;
    case ':authority':
      return /[|*]/.test(value)
        ? `${cause}. Use plain text, in an item for each host or domain`
        : undefined;
    case 'user-agent':
      // Some applications start their user-agent with fields such as `shop|ios`.
      return /^\.?\*\w|[a-z]\.?\*$/i.test(value) ||
        (kind === 'contains' && /^\(?[\w-]+(?:\|[a-z][\w-]*)+\)?$/i.test(value))
        ? `${cause}. Use contains with one plain name, in an item for each name`
        : undefined;
    default:
      return undefined;
  }
}

function explainRegex(header: string, regex: string): string | undefined {
  if (header === ':path' && /\w\/\*\/|\/\{[a-z]\w*\}/i.test(regex))
    return `in a regular expression, neither * nor a name in braces stands for a path segment. Use [^/?]+ instead: ${PATH_GUIDE}`;
  if (header !== ':method') return undefined;
  // Any uppercase word may be a custom method, and a second spelling of a listed method is harmless.
  const words = WORD_LIST.exec(regex)?.[1]?.split('|') ?? [];
  return words.some((word) => /[ ,]/.test(word) || !words.includes(word.toUpperCase()))
    ? 'methods are uppercase, and have no spaces or commas. Separate them with only |'
    : undefined;
}
