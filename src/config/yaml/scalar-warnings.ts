/** Warnings for values that may not mean what their author intended. The values are not changed. */
import type { Scalar } from 'yaml';

const CURLY_QUOTE = /^[\u2018-\u201f]/;
/** Characters that are invisible or look like an ordinary space. */
export const INVISIBLE = /[\u00a0\u00ad\u2000-\u200b\u200e\u200f\u2028-\u202f\u2060\u3000\ufeff]/;
const COMBINING_ACCENT = /[\u0300-\u036f]/;
/** Full-width ASCII, as typed by East Asian input methods. */
const FULL_WIDTH = /[\uff01-\uff5e]/;
const NULL_LITERAL = /^(?:~|null|Null|NULL)$/;
const TEMPLATE = /\{\{.*\}\}|\$\{\w+\}/s;

export function findStringWarning(name: string, text: string, node: Scalar): string | null {
  if (
    name === 'value' &&
    node.type === 'PLAIN' &&
    node.tag === undefined &&
    NULL_LITERAL.test(text)
  ) {
    return `value: ${text} is read as omitted, so the rule matches any value. To match this text, put it in quotes`;
  }
  if (text === '') return findCommentWarning(name, node);
  if (CURLY_QUOTE.test(text)) {
    return `${name} starts with a curly quote, which YAML treats as part of the string: use ' or "`;
  }
  const invisible = INVISIBLE.exec(text)?.[0];
  if (invisible !== undefined) {
    const code = (invisible.codePointAt(0) as number).toString(16).toUpperCase().padStart(4, '0');
    return `${name} contains an invisible character (U+${code}): remove it or retype the value`;
  }
  if (COMBINING_ACCENT.test(text) && text !== text.normalize('NFC')) {
    return `${name} contains combining accents (Unicode NFD), which do not match the precomposed letters that requests usually contain: retype it`;
  }
  const hasFullWidth = FULL_WIDTH.test(text) && (name === 'domain' || name === 'key');
  if (hasFullWidth)
    return `${name} contains full-width characters. Did you mean '${text.normalize('NFKC')}'?`;
  if (TEMPLATE.test(text)) return `${name} looks like an unrendered template`;
  if (text.endsWith('\n')) {
    return `${name} ends with a line break, so no request will match it: use |- instead of |, or put the text on the same line as the key`;
  }
  if (text !== text.trim())
    return `${name} starts or ends with whitespace, which is kept as part of the string`;
  return null;
}

/** In `value: #general`, the missing space after `#` suggests that the author meant a value, not a comment. */
function findCommentWarning(name: string, { comment, type }: Scalar): string | null {
  const looksLikeValue = type === 'PLAIN' && typeof comment === 'string' && /^[^\s#]/.test(comment);
  if (!looksLikeValue) return null;
  const [word] = comment.split('\n');
  return `${name} is empty because #${word} is read as a comment: to use it as the ${name}, put it in quotes`;
}

/** Warns that a number such as `0100` is octal. */
export function findOctalWarning(name: string, text: string, value: unknown): string | null {
  if (!/^[-+]?0[0-7_]+$/.test(text) || Number(text.replaceAll('_', '')) === value) return null;
  return `${name} is read as ${String(value)} because ${text} is octal: remove the leading 0`;
}

/** YAML reads `100,000` as a string or, inside `{…}`, as the number 100 and the key 000. */
export const NO_COMMAS_ADVICE = 'write numbers without commas, such as 100000';
