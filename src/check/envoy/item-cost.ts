/** Reads an item's `hits_addend`. The check looks at the shape of a CEL expression, and never evaluates one. */
import type { Message } from './message.ts';

export interface Cost {
  /** Null if Envoy computes the cost for each request. */
  readonly hits: number | null;
  readonly refund: boolean;
}

/** A longer expression is not examined, because the search for its strings can take quadratic time. */
const EXPRESSION_LENGTH_MAX = 4096;
const STRING_OR_COMMENT = /\b[rR](?:'[^']*'|"[^"]*")|'(?:\\.|[^'\\])*'|"(?:\\.|[^"\\])*"|\/\/.*/g;
/** `a ? 5 : b ? 2 : 1` */
const POSITIVE_CHOICE = /^(?:[^?]+\?\s*[1-9]\d*u?\s*:)+\s*[1-9]\d*u?\s*$/;
/** These reads fail for a request that lacks the value, and Envoy then drops the item. */
const OPTIONAL_INPUT = /\w\[|headers\.|metadata|filter_state|referer|useragent/;
/** `has()` tolerates a missing attribute, and a name before a parenthesis is a function. */
const UNKNOWN_ATTRIBUTE =
  /(?<![\w.]|has\()request\.(?!(?:path|url_path|host|scheme|method|headers|headers_bytes|referer|useragent|time|id|protocol|query|duration|size|total_size)\b)\w+\b(?!\()/;

/** Returns null if the item sets no cost. */
export function readCost(item: Message): Cost | null {
  const cost = item.getChild('hits_addend');
  if (cost === undefined) return null;
  const hits = cost.has('number') ? Number(cost.getText('number')) : null;
  return { hits, refund: cost.isTrue('is_negative_hits') };
}

/** Returns the cost's CEL without comments and strings, except that `'5'` becomes `5`. Returns '' for any other cost. */
function readExpression(item: Message): string {
  const format = item.getChild('hits_addend')?.getText('format').trim() ?? '';
  if (format.length > EXPRESSION_LENGTH_MAX) return '';
  const [, code = ''] = /^%CEL\((.*)\)%$/s.exec(format) ?? [];
  return code.replace(STRING_OR_COMMENT, (text) => /^['"](\d+)['"]$/.exec(text)?.[1] ?? ' ');
}

/** Whether the item certainly costs something before the request, unlike a surcharge that can be 0. */
export function isAlwaysCharged(item: Message): boolean {
  const { hits = 1, refund = false } = readCost(item) ?? {};
  if (refund || item.isTrue('apply_on_stream_done')) return false;
  if (hits !== null) return hits > 0;
  const code = readExpression(item);
  return POSITIVE_CHOICE.test(code) && !OPTIONAL_INPUT.test(code);
}

/** Returns a request attribute that the cost reads and Envoy lacks, such as `request.urlpath`. */
export function findUnknownAttribute(item: Message): string | undefined {
  return UNKNOWN_ATTRIBUTE.exec(readExpression(item))?.[0];
}
