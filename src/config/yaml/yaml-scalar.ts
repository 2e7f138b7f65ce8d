/**
 * Resolves scalars as envoyproxy/ratelimit's YAML 1.1 library does: `on`, `off`, `yes` and `no` are booleans, `010` is
 * octal, `1_000`, `0o17` and `0b1` are numbers, and dates stay strings. Callers that expect a string use the source
 * text instead.
 */

/** A bigint is an integer outside the signed 64-bit range. */
export type ScalarValue = string | number | bigint | boolean | null;

export interface ScalarSource {
  readonly text: string;
  readonly isPlain: boolean;
  /** The long form, such as `tag:yaml.org,2002:int`. */
  readonly tag: string | undefined;
}

/** `kind` distinguishes `1` from `1.0`, because envoyproxy/ratelimit does not accept `1.0` as an integer. */
export interface ResolvedScalar {
  readonly kind: 'null' | 'bool' | 'int' | 'float' | 'string';
  readonly value: ScalarValue;
}

const KEYWORDS = new Map<string, ResolvedScalar>();
for (const word of ['', '~', 'null', 'Null', 'NULL'])
  KEYWORDS.set(word, { kind: 'null', value: null });
for (const word of ['y', 'Y', 'yes', 'Yes', 'YES', 'true', 'True', 'TRUE', 'on', 'On', 'ON']) {
  KEYWORDS.set(word, { kind: 'bool', value: true });
}
for (const word of ['n', 'N', 'no', 'No', 'NO', 'false', 'False', 'FALSE', 'off', 'Off', 'OFF']) {
  KEYWORDS.set(word, { kind: 'bool', value: false });
}
for (const word of ['.nan', '.NaN', '.NAN'])
  KEYWORDS.set(word, { kind: 'float', value: Number.NaN });
for (const word of ['.inf', '.Inf', '.INF']) {
  KEYWORDS.set(word, { kind: 'float', value: Number.POSITIVE_INFINITY });
  KEYWORDS.set(`+${word}`, { kind: 'float', value: Number.POSITIVE_INFINITY });
  KEYWORDS.set(`-${word}`, { kind: 'float', value: Number.NEGATIVE_INFINITY });
}

const NUMBER_START = /^[-+.0-9]/;
/** Decimal integers that can be parsed without a bigint. The pattern excludes a leading zero, which means octal. */
const SMALL_INTEGER = /^(0|[1-9][0-9]{0,14})$/;
const INTEGER = /^([-+]?)(0[xX][0-9a-fA-F]+|0[oO][0-7]+|0[bB][01]+|0[0-7]*|[1-9][0-9]*)$/;
const FLOAT = /^[-+]?(\.[0-9]+|[0-9]+(\.[0-9]*)?)([eE][-+]?[0-9]+)?$/;
const INT64_MAX = 2n ** 63n - 1n;
const UINT64_MAX = 2n ** 64n - 1n;
const TAG_PREFIX = 'tag:yaml.org,2002:';

/** Returns null if the text does not match its tag, as in `!!int abc`. */
export function resolveScalar(source: ScalarSource): ResolvedScalar | null {
  const { text, isPlain, tag } = source;
  const kind = tag?.startsWith(TAG_PREFIX) === true ? tag.slice(TAG_PREFIX.length) : undefined;
  if (tag === undefined) return isPlain ? resolvePlain(text) : { kind: 'string', value: text };
  if (kind === 'bool' || kind === 'int' || kind === 'float' || kind === 'null') {
    const resolved = resolvePlain(text);
    if (kind === resolved.kind) return resolved;
    return kind === 'float' && resolved.kind === 'int' ? { kind, value: resolved.value } : null;
  }
  return { kind: 'string', value: text };
}

function resolvePlain(text: string): ResolvedScalar {
  const word = KEYWORDS.get(text);
  if (word !== undefined) return word;
  if (!NUMBER_START.test(text)) return { kind: 'string', value: text };
  const digits = text.replaceAll('_', '');
  if (SMALL_INTEGER.test(digits)) return { kind: 'int', value: Number(digits) };
  const integer = text.startsWith('.') ? null : parseInteger(digits);
  if (integer !== null) return { kind: 'int', value: integer };
  if (FLOAT.test(digits)) return { kind: 'float', value: Number(digits) };
  return { kind: 'string', value: text };
}

/** Returns null if the text is not an integer or needs more than 64 bits. The caller then tries to read a float. */
function parseInteger(digits: string): number | bigint | null {
  const match = INTEGER.exec(digits);
  if (match === null) return null;
  const [, sign, body] = match as unknown as [string, string, string];
  const isOctal = body.length > 1 && /^0[0-7]+$/.test(body);
  const magnitude = BigInt(isOctal ? `0o${body.slice(1)}` : body.toLowerCase());
  const integer = sign === '-' ? -magnitude : magnitude;
  if (integer > UINT64_MAX || integer < -INT64_MAX - 1n) return null;
  return integer > INT64_MAX ? integer : Number(integer);
}
