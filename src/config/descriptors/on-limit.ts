/**
 * Reads `on_limit`: the headers and body of a 429 response. Characters that a proxy or client could misinterpret are
 * not allowed.
 */
import type { OnLimit } from '../../core/rules/limits-file.ts';
import { ON_LIMIT_BYTES_MAX } from '../size-limits.ts';
import { isTreeMap, type TreeMap, type TreeValue } from '../yaml/tree.ts';
import { asString, type DescriptorProblems } from './matchers.ts';

/** A field name as defined by RFC 9110. */
const HEADER_NAME = /^[!#$%&'*+.^_`|~0-9a-z-]+$/;
/** Printable ASCII and tabs, which all clients decode identically. */
const HEADER_VALUE = /^[\t\x20-\x7e]*$/;
const SINGLE_LINE = /^[^\p{Cc}\p{Cs}]*$/u;
const FRAMING_HEADERS = new Set([
  'connection',
  'content-length',
  'keep-alive',
  'proxy-connection',
  'te',
  'trailer',
  'transfer-encoding',
  'upgrade',
]);

/** The placeholders that are filled in when a request is rejected. */
const PLACEHOLDER = /\{(?:seconds|time|limit|name)\}/;
/** Caps the size of the response, because each placeholder can expand to a limit's full name. */
const PLACEHOLDERS_MAX = 20;
/** Likely misspellings of placeholders, which would be sent literally. */
const MISSPELLED_PLACEHOLDER = /\{(?:second|retry_after|retry-after|limits|names|times)\}/;

export function readOnLimit(
  tree: TreeValue | undefined,
  problems: DescriptorProblems,
): OnLimit | undefined {
  if (!isTreeMap(tree)) return undefined;
  const headers = isTreeMap(tree['headers']) ? readHeaders(tree['headers'], problems) : [];
  const body = asString(tree['body']);
  if (!SINGLE_LINE.test(body)) {
    const message =
      'body cannot contain line breaks or control characters: to wrap long text, use the YAML block style >-';
    problems.error(['on_limit', 'body'], message);
  }
  const texts = [body, ...headers.flatMap(({ key, value }) => [key, value])];
  const bytes = Buffer.byteLength(texts.join(''));
  if (bytes > ON_LIMIT_BYTES_MAX) {
    const message = `on_limit is ${bytes} bytes, but the maximum is ${ON_LIMIT_BYTES_MAX}: shorten it, or link to a page with the details`;
    problems.error(['on_limit'], message);
  }
  const placeholderCount = texts.join('').split(PLACEHOLDER).length - 1;
  if (placeholderCount > PLACEHOLDERS_MAX) {
    const message = `on_limit has ${placeholderCount} placeholders, but the maximum is ${PLACEHOLDERS_MAX}`;
    problems.error(['on_limit'], message);
  }
  const [misspelling] = MISSPELLED_PLACEHOLDER.exec(texts.join('\n')) ?? [];
  if (misspelling !== undefined) {
    const message = `${misspelling} is not a placeholder and is sent literally: use {seconds}, {time}, {limit} or {name}`;
    problems.warn(['on_limit'], message);
  }
  const { problem } = tree;
  const isProblem = typeof problem === 'boolean' ? problem : undefined;
  if (isProblem === true && headers.some(({ key }) => key === CONTENT_TYPE)) {
    const message = `${CONTENT_TYPE} conflicts with problem: true, which sets that header. Remove one of them`;
    problems.error(['on_limit', 'headers'], message);
  }
  if (headers.length === 0 && body === '' && isProblem === undefined) return undefined;
  return {
    headers,
    body,
    ...(isProblem !== undefined && { isProblem }),
    ...(texts.some((text) => PLACEHOLDER.test(text)) && { hasPlaceholders: true }),
  };
}

const CONTENT_TYPE = 'content-type';

/** Merges a descriptor's `on_limit` over the file's. */
export function inheritOnLimit(defaults: OnLimit, own: OnLimit | undefined): OnLimit {
  if (own === undefined) return defaults;
  const names = new Set(own.headers.map(({ key }) => key));
  // `problem: true` would replace the content type, so a descriptor that sets one does not inherit `problem`.
  const isProblem = own.isProblem ?? (names.has(CONTENT_TYPE) ? false : defaults.isProblem);
  const inheritedHeaders = defaults.headers.filter(
    ({ key }) => !names.has(key) && !(isProblem && key === CONTENT_TYPE),
  );
  return {
    headers: [...inheritedHeaders, ...own.headers],
    body: own.body || defaults.body,
    ...(isProblem !== undefined && { isProblem }),
    ...((own.hasPlaceholders || defaults.hasPlaceholders) && { hasPlaceholders: true }),
  };
}

function readHeaders(map: TreeMap, problems: DescriptorProblems): OnLimit['headers'] {
  const headers = new Map<string, string>();
  for (const [name, text] of Object.entries(map)) {
    const path = ['on_limit', 'headers', name];
    const key = name.toLowerCase();
    const value = asString(text);
    if (!HEADER_NAME.test(key)) problems.error(path, `invalid header name '${name}'`);
    else if (FRAMING_HEADERS.has(key))
      problems.error(path, `${name} is set by the proxy and cannot be overridden: remove it`);
    else if (headers.has(key))
      problems.error(path, `duplicate header ${name}: header names are case-insensitive`);
    if (!HEADER_VALUE.test(value)) {
      problems.error(path, `${name} must be a single line of printable ASCII`);
    }
    headers.set(key, value);
  }
  return [...headers].map(([key, value]) => ({ key, value }));
}
