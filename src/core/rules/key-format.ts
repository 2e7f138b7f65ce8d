/**
 * The format of counter keys. A key is a scope followed by a suffix.
 *
 * The scope encodes the domain, the descriptor's keys, the window and `Rule.keyTag`. All counters of a rule therefore
 * have the same scope, and several rules can share a scope.
 *
 * The suffix has a key part and a value part for each descriptor entry. In the envoyproxy/ratelimit format, a head with
 * the domain comes first. node-compiler.ts joins the constant parts in advance.
 */
import type { Rule } from './rule.ts';
import type { LimitWindow } from './window.ts';

export interface KeyFormat {
  readonly name: 'exact' | 'reference';
  /**
   * The format for kinds of counter that envoyproxy/ratelimit lacks, such as token buckets. It is always the `exact`
   * format (see `createExactKeyFormat`).
   */
  readonly extended: KeyFormat;
  /** Absent unless the format hashes values. */
  readonly hashValue?: ValueHasher;
  /**
   * Returns the format for keys with values that are not UTF-8. `encodingFlags` has `%` for each such entry and `.` for
   * each other entry. Keys in the returned format never collide with keys in this one.
   */
  withEncodingFlags(encodingFlags: string): KeyFormat;
  formatScope(domain: string, window: LimitWindow, keys: readonly string[], keyTag: string): string;
  formatHead(domain: string): string;
  formatKeyPart(key: string): string;
  formatValuePart(value: string, isLast: boolean): string;
}

/**
 * An unambiguous format: every part except the last is prefixed with its length in UTF-16 code units.
 *
 *   h4:shop,4:path=/checkout                  an hourly counter in domain `shop`
 *   h4:shop,4:user,4:path=5:alice,/checkout   two entries
 *   h4:shop,4:user%=bÿ                        a value that is not UTF-8
 *   h#5:trial,4:shop,4:user=alice             one of several limits (`h#1,…` if unnamed)
 */
export function createExactKeyFormat(prefix: string): KeyFormat {
  return createExactFormat(prefix, '');
}

function createExactFormat(prefix: string, encodingFlags: string): KeyFormat {
  const format: KeyFormat = {
    name: 'exact',
    get extended() {
      return format;
    },
    withEncodingFlags: (flags) => createExactFormat(prefix, flags),
    formatScope: (domain, window, keys, keyTag) => {
      const parts = [domain, ...keys].map((part) => `${part.length}:${part}`);
      return `${prefix}${window.id}${keyTag}${parts.join()}${encodingFlags}=`;
    },
    formatHead: () => '',
    formatKeyPart: () => '',
    formatValuePart: (value, isLast) => (isLast ? value : `${value.length}:${value},`),
  };
  return format;
}

/** Replaces a value with a deterministic substitute. */
export type ValueHasher = (value: string) => string;

/** The exact format, with request values replaced by their hashes. */
export function createHashingKeyFormat(prefix: string, hashValue: ValueHasher): KeyFormat {
  return withHashedValues(createExactFormat(prefix, ''), hashValue);
}

function withHashedValues(plain: KeyFormat, hashValue: ValueHasher): KeyFormat {
  const format: KeyFormat = {
    ...plain,
    hashValue,
    get extended() {
      return format;
    },
    withEncodingFlags: (encodingFlags) =>
      withHashedValues(plain.withEncodingFlags(encodingFlags), hashValue),
    formatValuePart: (value, isLast) => plain.formatValuePart(hashValue(value), isLast),
  };
  return format;
}

/**
 * The format of envoyproxy/ratelimit, which lets both services share counters in one Redis. A key is
 * `domain_key_value_`, and the store appends the window's start in seconds. Parts may contain `_`, so these keys are
 * ambiguous and have no scope. If a value is not UTF-8, the encoding flags precede the domain.
 */
export function createReferenceKeyFormat(prefix: string): KeyFormat {
  return createReferenceFormat(prefix, '');
}

function createReferenceFormat(prefix: string, encodingFlags: string): KeyFormat {
  return {
    name: 'reference',
    extended: createExactKeyFormat(prefix),
    withEncodingFlags: (flags) => createReferenceFormat(prefix, flags),
    formatScope: () => '',
    formatHead: (domain) => `${prefix}${encodingFlags}${domain}_`,
    formatKeyPart: (key) => `${key}_`,
    formatValuePart: (value) => `${value}_`,
  };
}

export function selectKeyFormat({ keyTag }: Pick<Rule, 'keyTag'>, format: KeyFormat): KeyFormat {
  return keyTag === null ? format : format.extended;
}
