/** The type of a row in the table of limits-file keys. */
import type { LimitOptions } from '../../core/rules/limits-file.ts';

/**
 * A key's value type:
 *
 * - `word`: one of `words`, case-insensitive
 * - `list`: a list of maps
 * - `strings`: a list of strings
 * - `names`: a map of strings with arbitrary keys
 * - `free`: any YAML
 */
export type FieldKind =
  | 'text'
  | 'flag'
  | 'number'
  | 'word'
  | 'list'
  | 'strings'
  | 'names'
  | 'map'
  | 'free';

/**
 * The kind of map that contains a key. `rate_limits` means an entry of the `rate_limits` list, which accepts every
 * `rate_limit` key. `other` is a map where none is expected.
 */
export type Level =
  | 'root'
  | 'descriptor'
  | 'rate_limit'
  | 'rate_limits'
  | 'replaces'
  | 'on_limit'
  | 'concurrent'
  | 'other';

export interface Field {
  readonly name: string;
  readonly kind: FieldKind;
  /** The description at each level where the key has a meaning. */
  readonly docs: Readonly<Partial<Record<Level, string>>>;
  /** The level of the maps in the key's value. Defaults to `other`. */
  readonly innerLevel?: Level;
  /** The key must be present and not empty. */
  readonly isRequired?: true;
  /** The allowed values, in lowercase. For kind `text`, only the JSON Schema uses them. */
  readonly words?: readonly string[];
  readonly min?: number;
  readonly max?: number;
  /** envoyproxy/ratelimit does not support the key. */
  readonly isWeirOnly?: true;
  /** The release that added the key. Omitted for 0.1.0. */
  readonly since?: string;
  /** The release that allowed the key at the top level, if later than `since`. */
  readonly sinceAtTop?: string;
  /** The key has no meaning in an `unlimited` limit. */
  readonly conflictsWithUnlimited?: true;
  /**
   * The field of `LimitOptions` that the key's value is copied to, unless the value is `false`. A key with `property`
   * must also set `isShownInExplain`.
   */
  readonly property?: keyof LimitOptions;
  /** `weir explain` and /rlconfig show the key as `name: value`. */
  readonly isShownInExplain?: true;
}
