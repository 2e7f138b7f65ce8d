/**
 * Parses text into YAML nodes. Like envoyproxy/ratelimit, it reads only the first document. Scalars stay unresolved
 * until their expected type is known (see yaml-scalar.ts).
 */
import { LineCounter, type Node, parseDocument, type YAMLError } from 'yaml';

/** A syntax error. `message` uses envoyproxy/ratelimit's wording where an equivalent error exists. */
export interface YamlSyntaxError {
  readonly offset: number;
  readonly message: string;
  /** The prefix that envoyproxy/ratelimit prints, such as `line 3: `. It can be empty. */
  readonly linePrefix: string;
}

export interface YamlText {
  /** Null if the document is empty or could not be parsed at all. */
  readonly root: Node | null;
  readonly lines: LineCounter;
  readonly syntaxErrors: readonly YamlSyntaxError[];
  readonly extraDocumentOffset: number | null;
}

/** Leaves scalars unresolved and allows duplicate keys. */
export const YAML_OPTIONS = {
  version: '1.1',
  schema: 'failsafe',
  resolveKnownTags: false,
  uniqueKeys: false,
  prettyErrors: false,
  keepSourceTokens: false,
  logLevel: 'error',
} as const;

/** Only a warning, because envoyproxy/ratelimit accepts such a file and silently ignores the later documents. */
export const EXTRA_DOCUMENT_WARNING =
  'the rest of the file is ignored because only the first YAML document is read: put each domain in its own file';

/** Few errors are reported, because most are consequences of the first one. */
const SYNTAX_ERRORS_MAX = 20;

/** Characters that YAML does not allow unescaped anywhere in a stream. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: the pattern exists to find control characters
const FORBIDDEN_CHARACTER = /[\0-\x08\x0b\x0c\x0e-\x1f\x7f-\x84\x86-\x9f\ufffe\uffff]/;

/**
 * envoyproxy/ratelimit's message for a syntax error. Its YAML library numbers lines from 1 for `scan` errors and from 0
 * for `grammar` errors.
 */
interface CompatibleMessage {
  readonly text: string;
  readonly kind: 'scan' | 'grammar';
}
const EXPECTED_KEY: CompatibleMessage = { text: 'did not find expected key', kind: 'grammar' };
const INVALID_TOKEN_START: CompatibleMessage = {
  text: 'found character that cannot start any token',
  kind: 'scan',
};
const EXPECTED_FLOW_END: CompatibleMessage = {
  text: "did not find expected ',' or '}'",
  kind: 'grammar',
};
const COMPATIBLE_MESSAGES: Partial<Record<YAMLError['code'], CompatibleMessage>> = {
  TAB_AS_INDENT: INVALID_TOKEN_START,
  BAD_SCALAR_START: INVALID_TOKEN_START,
  BAD_INDENT: EXPECTED_KEY,
  BLOCK_IN_FLOW: EXPECTED_FLOW_END,
  BLOCK_AS_IMPLICIT_KEY: { text: 'mapping values are not allowed in this context', kind: 'scan' },
  MULTILINE_IMPLICIT_KEY: { text: "could not find expected ':'", kind: 'scan' },
};

/**
 * YAML 1.1 also breaks lines at a lone CR, U+0085, U+2028 and U+2029, but the `yaml` package does not. It would read `#
 * note\r- key: a` as one comment. Replacing each of these characters with `\n` keeps all offsets.
 */
const UNUSUAL_LINE_BREAKS = /\r(?!\n)|[\u0085\u2028\u2029]/g;

export function hasForbiddenCharacters(text: string): boolean {
  return FORBIDDEN_CHARACTER.test(text);
}

/** Never throws. */
export function readYaml(text: string): YamlText {
  const forbidden = FORBIDDEN_CHARACTER.exec(text);
  if (forbidden !== null) {
    return createFailure(indexLines(text), forbidden.index, 'control characters are not allowed');
  }
  const lines = new LineCounter();
  try {
    const document = parseDocument(text, { ...YAML_OPTIONS, lineCounter: lines });
    const extraDocument = document.errors.find((error) => error.code === 'MULTIPLE_DOCS');
    const extraDocumentOffset =
      extraDocument === undefined ? null : findContent(text, extraDocument.pos[0]);
    return {
      root: document.contents,
      lines,
      syntaxErrors: toSyntaxErrors(document.errors, text, lines),
      extraDocumentOffset,
    };
  } catch (error) {
    // An exception in the YAML library must fail only this file.
    return createFailure(lines, 0, `cannot be parsed: ${String(error)}`);
  }
}

export function toSyntaxErrors(
  errors: readonly YAMLError[],
  text: string,
  lines: LineCounter,
): readonly YamlSyntaxError[] {
  return errors
    .filter((error) => error.code !== 'MULTIPLE_DOCS')
    .slice(0, SYNTAX_ERRORS_MAX)
    .map((error) => toSyntaxError(error, text, lines));
}

/** Matches any line except blank lines, comments and document markers. */
const CONTENT_LINE = /^(?!(?:---|\.\.\.)?[ \t]*(?:#.*)?$)/m;

/** Returns the offset of the first line with content at or after `offset`, or null. */
export function findContent(text: string, offset: number): number | null {
  const found = text.slice(offset).search(CONTENT_LINE);
  return found === -1 ? null : offset + found;
}

function createFailure(lines: LineCounter, offset: number, message: string): YamlText {
  return {
    root: null,
    lines,
    syntaxErrors: [{ offset, message, linePrefix: '' }],
    extraDocumentOffset: null,
  };
}

export function indexLines(text: string): LineCounter {
  const lines = new LineCounter();
  for (let start = 0; start !== -1;) {
    lines.addNewLine(start);
    const end = text.indexOf('\n', start);
    start = end === -1 ? -1 : end + 1;
  }
  return lines;
}

function toSyntaxError(error: YAMLError, text: string, lines: LineCounter): YamlSyntaxError {
  const [start, end] = error.pos;
  const isUnclosed = error.code === 'MISSING_CHAR' && error.message.includes('closing');
  if (isUnclosed)
    return createSyntaxError(
      text.length,
      { text: 'found unexpected end of stream', kind: 'scan' },
      lines,
    );
  // The YAML library builds nodes recursively, so deeply nested brackets overflow the stack.
  if (error.message.startsWith('Maximum call stack')) {
    return createSyntaxError(start, { text: 'nested too deeply', kind: 'scan' }, lines);
  }
  const offset = error.code === 'BLOCK_AS_IMPLICIT_KEY' ? Math.max(start, end - 1) : start;
  return createSyntaxError(
    offset,
    COMPATIBLE_MESSAGES[error.code] ?? { text: error.message, kind: 'scan' },
    lines,
  );
}

function createSyntaxError(
  offset: number,
  compatible: CompatibleMessage,
  lines: LineCounter,
): YamlSyntaxError {
  const { line } = lines.linePos(offset);
  const reportedLine = compatible.kind === 'grammar' ? line - 1 : line === 1 ? 0 : line;
  const linePrefix = reportedLine > 0 ? `line ${reportedLine}: ` : '';
  return { offset, message: compatible.text, linePrefix };
}

export function normalizeLineBreaks(text: string): string {
  return text.search(UNUSUAL_LINE_BREAKS) === -1 ? text : text.replace(UNUSUAL_LINE_BREAKS, '\n');
}
