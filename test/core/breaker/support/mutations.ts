/**
 * Generates mutations of source text. It replaces operators, numbers, enum strings, conditions and state transitions,
 * and removes statements and object fields.
 *
 * The input is the output of `stripTypeScriptTypes`, which preserves token positions.
 */

export interface Mutation {
  /** One-based. */
  readonly line: number;
  /** For example, `>= => >`. */
  readonly name: string;
  /** The mutated source. */
  readonly text: string;
}

interface Token {
  readonly kind: 'word' | 'number' | 'string' | 'operator';
  readonly text: string;
  readonly offset: number;
}

interface Change {
  readonly from: number;
  readonly to: number;
  readonly replacement: string;
}

/** Sets of strings that are substituted for each other. */
export type WordSets = readonly (readonly string[])[];

const OPERATORS = new Map<string, readonly string[]>([
  ['<', ['<=', '>=']],
  ['<=', ['<', '>']],
  ['>', ['>=', '<=']],
  ['>=', ['>', '<']],
  ['===', ['!==']],
  ['!==', ['===']],
  ['&&', ['||']],
  ['||', ['&&']],
  ['+', ['-']],
  ['-', ['+']],
  ['*', ['/']],
  ['/', ['*']],
  ['%', ['/']],
  ['**', ['*']],
  ['++', ['--']],
  ['+=', ['-=']],
  ['-=', ['+=']],
  ['!', ['']],
]);
const WORDS = new Map<string, readonly string[]>([
  ['true', ['false']],
  ['false', ['true']],
  ['Infinity', ['0']],
  ['min', ['max']],
  ['max', ['min']],
  ['floor', ['ceil']],
]);

const TOKEN =
  /\/\*[\s\S]*?\*\/|\/\/[^\n]*|\s+|(?<string>'[^'\n]*')|(?<number>\d[\d_.]*)|(?<word>#?[A-Za-z_$][\w$]*)|(?<operator>\.\.\.|===|!==|\*\*|=>|\?\?=|\?\?|\?\.|<=|>=|&&|\|\||\+\+|--|\+=|-=|[-+*/%<>=!?:;,.(){}[\]])/y;
const OPENING = '([{';
const CLOSING = ')]}';
/** The first tokens of the statements that can be removed. */
const STATEMENT_STARTS = new Set(['this', 'return']);

/** The text before offset `start` is not mutated. */
export function generateMutations(source: string, sets: WordSets, start: number): Mutation[] {
  const tokens = tokenize(source).filter(({ offset }) => offset >= start);
  const changes = tokens.flatMap((token, index) => [
    ...mutateToken(token, sets),
    ...mutateCondition(tokens, index),
    ...mutateTernary(tokens, index),
    ...removeStatement(tokens, index),
    ...removeField(tokens, index),
    ...mutateTransition(tokens, index),
  ]);
  return changes.map((change) => applyChange(source, change));
}

function applyChange(source: string, { from, to, replacement }: Change): Mutation {
  const original = source.slice(from, to).replaceAll(/\s+/g, ' ').trim();
  return {
    line: source.slice(0, from).split('\n').length,
    name: `${original} => ${replacement.trim()}`.trim(),
    text: source.slice(0, from) + replacement + source.slice(to),
  };
}

function tokenize(source: string): Token[] {
  const tokens: Token[] = [];
  TOKEN.lastIndex = 0;
  while (TOKEN.lastIndex < source.length) {
    const offset = TOKEN.lastIndex;
    const match = TOKEN.exec(source);
    if (match === null) throw new Error(`cannot tokenize: ${source.slice(offset, offset + 20)}`);
    const found = Object.entries(match.groups ?? {}).find(([, text]) => text !== undefined);
    if (found) tokens.push({ kind: found[0] as Token['kind'], text: found[1], offset });
  }
  return tokens;
}

function getEnd({ offset, text }: Token): number {
  return offset + text.length;
}

function mutateToken(token: Token, sets: WordSets): Change[] {
  const [from, to] = [token.offset, getEnd(token)];
  return replacements(token, sets).map((replacement) => ({ from, to, replacement }));
}

function replacements({ kind, text }: Token, sets: WordSets): readonly string[] {
  switch (kind) {
    case 'operator':
      return OPERATORS.get(text) ?? [];
    case 'word':
      return WORDS.get(text) ?? [];
    case 'number': {
      const number = Number(text.replaceAll('_', ''));
      return [number + 1, number - 1].map(String);
    }
    case 'string': {
      const word = text.slice(1, -1);
      const others = sets.find((set) => set.includes(word))?.filter((other) => other !== word);
      return (others ?? []).map((other) => `'${other}'`);
    }
  }
}

/** Makes the condition of an `if` or `while` constant. */
function mutateCondition(tokens: readonly Token[], index: number): Change[] {
  const word = tokens[index]?.text;
  if (word !== 'if' && word !== 'while') return [];
  const open = index + 1;
  const [from, to] = [
    getEnd(tokens[open] as Token),
    (tokens[findClosingBracket(tokens, open)] as Token).offset,
  ];
  return ['true', 'false'].map((replacement) => ({ from, to, replacement }));
}

/** Makes the condition of a ternary constant. */
function mutateTernary(tokens: readonly Token[], index: number): Change[] {
  const token = tokens[index] as Token;
  if (token.text !== '?') return [];
  let first = index;
  for (let depth = 0; first > 0; first -= 1) {
    const { text } = tokens[first - 1] as Token;
    if (CLOSING.includes(text)) depth += 1;
    else if (OPENING.includes(text)) depth -= 1;
    const isBefore = depth === 0 && ['=', ',', 'return', '=>', ';', ':', '?'].includes(text);
    if (depth < 0 || isBefore) break;
  }
  const [from, to] = [(tokens[first] as Token).offset, token.offset];
  return [' true ', ' false '].map((replacement) => ({ from, to, replacement }));
}

/** Removes a statement. */
function removeStatement(tokens: readonly Token[], index: number): Change[] {
  const token = tokens[index] as Token;
  const before = tokens[index - 1]?.text ?? '';
  const isFirst = [';', '{', '}', ')', 'else'].includes(before);
  // After a colon, only the `return` of a case starts a statement.
  const isCaseReturn = before === ':' && token.text === 'return';
  if (!STATEMENT_STARTS.has(token.text) || !(isFirst || isCaseReturn)) return [];
  let last = index;
  for (let depth = 0; (tokens[last] as Token).text !== ';' || depth > 0; last += 1) {
    const { text } = tokens[last] as Token;
    if (OPENING.includes(text)) depth += 1;
    else if (CLOSING.includes(text)) depth -= 1;
  }
  return [{ from: token.offset, to: (tokens[last] as Token).offset, replacement: '' }];
}

/** Removes one field from `{ ...before, a, b: 1 }`. */
function removeField(tokens: readonly Token[], index: number): Change[] {
  if (tokens[index]?.text !== '{' || tokens[index + 1]?.text !== '...') return [];
  const last = findClosingBracket(tokens, index);
  const commas: number[] = [];
  for (let offset = index + 1, depth = 0; offset < last; offset += 1) {
    const { text } = tokens[offset] as Token;
    if (OPENING.includes(text)) depth += 1;
    else if (CLOSING.includes(text)) depth -= 1;
    else if (text === ',' && depth === 0) commas.push(offset);
  }
  return commas.map((comma, commaIndex) => ({
    from: (tokens[comma] as Token).offset,
    to: (tokens[commas[commaIndex + 1] ?? last] as Token).offset,
    replacement: '',
  }));
}

/** Each state transition is replaced with each of the others. */
const TRANSITIONS = new Map([
  ['#open', "this.#open('probe-failed', now, 0)"],
  ['#halfOpen', "this.#halfOpen('waited', now)"],
  ['#ramp', "this.#enter({ kind: 'ramping', since: now }, 'probes-succeeded', now)"],
  ['#close', 'this.#close(now)'],
]);

function mutateTransition(tokens: readonly Token[], index: number): Change[] {
  const name = tokens[index]?.text ?? '';
  const isCall = tokens[index - 1]?.text === '.' && tokens[index + 1]?.text === '(';
  if (!isCall || !TRANSITIONS.has(name)) return [];
  const from = (tokens[index - 2] as Token).offset;
  const to = getEnd(tokens[findClosingBracket(tokens, index + 1)] as Token);
  const others = [...TRANSITIONS].filter(([other]) => other !== name);
  return others.map(([, replacement]) => ({ from, to, replacement }));
}

function findClosingBracket(tokens: readonly Token[], open: number): number {
  let depth = 0;
  for (let offset = open; offset < tokens.length; offset += 1) {
    const { text } = tokens[offset] as Token;
    if (OPENING.includes(text)) depth += 1;
    else if (CLOSING.includes(text)) depth -= 1;
    if (depth === 0) return offset;
  }
  throw new Error('unclosed bracket');
}
