/** Explains the most common YAML mistakes and how to fix them. */
import { Lexer } from 'yaml';

export interface Advice {
  readonly text: string;
  /** Whether the parser's later errors are only consequences of this mistake. */
  readonly explainsLaterErrors: boolean;
}

/** Each row has a pattern for the line, the advice, and whether the mistake explains later errors. */
const LINE_MISTAKES: readonly (readonly [RegExp, string, boolean])[] = [
  [/^\s*(?:```|~~~)/, 'this is a Markdown fence: remove the opening and closing fence lines', true],
  [
    /^(?:<{7}|={7}$|>{7}|\|{7})/,
    'this is a merge conflict: resolve it and remove the markers',
    true,
  ],
  [/^ *\t/, 'tabs are not allowed in indentation, so use spaces', true],
  [
    /^ *[\u00a0\u2000-\u200b\u3000\ufeff]/,
    'the line is indented with a Unicode space, probably pasted from a web page: use ordinary spaces',
    true,
  ],
  [
    /^[^#"']*[:-][\u00a0\u2000-\u200b\u3000]/,
    'the colon or dash is followed by a Unicode space, probably pasted from a web page: use an ordinary space',
    false,
  ],
  [/^ *-(?=["'\w])(?!--)/, 'add a space after the dash', true],
  [/^ *(?:- +)?\w+:(?=[^\s:/])[^:]*$/, 'add a space after the colon', true],
  [
    /^ *(?:- +)?\w+: +[^\s"'{[,]+, *\w+: /,
    'put each key on its own line, or enclose them in { }',
    true,
  ],
  [/[:-] +\*/, 'a value that starts with * must be in quotes', false],
  [/[:-] +([@`%])/, 'a value that starts with @, ` or % must be in quotes', false],
];

/** Only this many characters of a line are examined. Longer lines are not handwritten. */
const LINE_LENGTH_MAX = 1000;
/** In spaces. A line that is misaligned by more than this is unlikely to be a typo. */
const MISALIGNMENT_MAX = 3;
const LIST_ENTRY = /^ *- /;
const LOOKBACK_LINES_MAX = 100;

/** Diagnoses an error from its own line. Returns null if no pattern matches. */
export function diagnoseLine(text: string, offset: number): Advice | null {
  const line = readLine(text, text.lastIndexOf('\n', offset - 1) + 1);
  const mistake = LINE_MISTAKES.find(([pattern]) => pattern.test(line));
  return mistake === undefined ? null : { text: mistake[1], explainsLaterErrors: mistake[2] };
}

/**
 * Diagnoses the first error from the text before it, looking for an unclosed quote or bracket, a Unicode space or wrong
 * indentation.
 */
export function diagnoseContext(text: string, offset: number): Advice | null {
  const advice =
    findUnclosedDelimiter(text, offset) ??
    findUnicodeSpace(text, offset) ??
    diagnoseIndentation(text, offset);
  return advice === null ? null : { text: advice, explainsLaterErrors: true };
}

/** Control tokens that the lexer inserts. They are not in the text. */
const LEXER_CONTROL_TOKEN = /^[\u0002\u0018\u001f]$/;

function findUnclosedDelimiter(text: string, offset: number): string | null {
  const open: { readonly delimiter: string; readonly position: number }[] = [];
  let position = 0;
  for (const lexeme of new Lexer().lex(text)) {
    if (LEXER_CONTROL_TOKEN.test(lexeme)) continue;
    const first = lexeme[0] as string;
    const isQuoted = first === '"' || first === "'";
    if (isQuoted && (lexeme.length === 1 || !lexeme.endsWith(first)))
      open.push({ delimiter: first, position });
    else if (lexeme === '{' || lexeme === '[') open.push({ delimiter: lexeme, position });
    else if (lexeme === '}' || lexeme === ']') open.pop();
    position += lexeme.length;
    if (position >= offset) break;
  }
  const last = open.at(-1);
  if (last === undefined) return null;
  return `the ${last.delimiter} on line ${toLineNumber(text, last.position)} is not closed`;
}

/**
 * If a Unicode space follows `domain:`, YAML reads a string instead of a key, and reports the error on a later line.
 */
function findUnicodeSpace(text: string, offset: number): string | null {
  const found = /^[^#"'\n]*[:-][\u00a0\u2000-\u200b\u3000]/m.exec(text.slice(0, offset));
  if (found === null) return null;
  const line = toLineNumber(text, found.index);
  return `the colon or dash on line ${line} is followed by a Unicode space: use an ordinary space`;
}

function diagnoseIndentation(text: string, offset: number): string | null {
  const start = text.lastIndexOf('\n', offset - 1) + 1;
  const line = readLine(text, start);
  const next = text.indexOf('\n', start) + 1;
  const column = findKeyColumn(line);
  const below = next === 0 ? '' : readLine(text, next);
  if (/: *[^\s#]/.test(line) && /^ *[^\s#-]/.test(below) && findKeyColumn(below) > column) {
    return `line ${toLineNumber(text, next)} is indented too far: start it in column ${column + 1}`;
  }
  if (/^ *(?:- +)*\w[^:#]*: +[^\s"'{[|>#][^#]*: /.test(line)) {
    return "a value that contains ': ' must be in quotes";
  }
  const above = findEnclosingLine(text, start, column);
  if (above !== null && LIST_ENTRY.test(above) && above.search(/\S/) === column) {
    return `increase the indentation by ${findKeyColumn(above) - column}: this line belongs to the '- ' entry above it`;
  }
  return findMisalignment(text, start);
}

function findMisalignment(text: string, start: number): string | null {
  const line = readLine(text, start);
  const isEntry = LIST_ENTRY.test(line);
  const getColumn = (lineText: string): number =>
    isEntry ? lineText.search(/\S/) : findKeyColumn(lineText);
  const column = getColumn(line);
  let smallestColumn = Number.POSITIVE_INFINITY;
  let nearest: { readonly shift: number; readonly line: string; readonly position: number } | null =
    null;
  for (const above of iterateLinesAbove(text, start)) {
    const aboveColumn = getColumn(above.line);
    // Skips lines that cannot be siblings. A line is inside a finished block if a later line is indented less.
    if ((isEntry && !LIST_ENTRY.test(above.line)) || aboveColumn >= smallestColumn) continue;
    smallestColumn = aboveColumn;
    const shift = aboveColumn - column;
    if (nearest === null || Math.abs(shift) < Math.abs(nearest.shift))
      nearest = { shift, ...above };
    if (shift <= 0) break;
  }
  if (nearest === null || nearest.shift === 0 || Math.abs(nearest.shift) > MISALIGNMENT_MAX)
    return null;
  const distance =
    Math.abs(nearest.shift) === 1 ? 'one space' : `${Math.abs(nearest.shift)} spaces`;
  const side = nearest.shift > 0 ? 'left' : 'right';
  const name = /^[ -]*([^:#]{1,40})/.exec(nearest.line)?.[1] ?? '';
  const sibling = `'${name}' on line ${toLineNumber(text, nearest.position)}`;
  return `line ${toLineNumber(text, start)} starts ${distance} to the ${side} of ${sibling}: align them`;
}

/** Returns the nearest preceding line that is not indented further than `column`. */
function findEnclosingLine(text: string, start: number, column: number): string | null {
  for (const { line } of iterateLinesAbove(text, start)) {
    if (line.search(/\S/) <= column) return line;
  }
  return null;
}

/** Yields the preceding lines that have content, nearest first. */
function* iterateLinesAbove(
  text: string,
  start: number,
): Generator<{ readonly line: string; readonly position: number }> {
  let end = start - 1;
  for (let seen = 0; seen < LOOKBACK_LINES_MAX && end > 0; seen++) {
    const position = text.lastIndexOf('\n', end - 1) + 1;
    const line = readLine(text, position);
    if (/^\s*[^\s#]/.test(line)) yield { line, position };
    end = position - 1;
  }
}

/** Returns the 0-based column at which a line's content starts, after any dashes. */
function findKeyColumn(line: string): number {
  return (/^ *(?:- +)*/.exec(line) as RegExpExecArray)[0].length;
}

function readLine(text: string, start: number): string {
  const end = text.indexOf('\n', start);
  return text.slice(start, Math.min(end < 0 ? text.length : end, start + LINE_LENGTH_MAX));
}

function toLineNumber(text: string, offset: number): number {
  let line = 1;
  for (
    let position = text.indexOf('\n');
    position >= 0 && position < offset;
    position = text.indexOf('\n', position + 1)
  )
    line++;
  return line;
}
