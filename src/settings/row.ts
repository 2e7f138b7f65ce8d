/**
 * A row of the settings table defines one environment variable. Parsing, validation, startup notes and
 * docs/reference/settings.md are all derived from the rows.
 */

export type RowType =
  'string' | 'path' | 'bool' | 'int' | 'float' | 'duration' | 'enum' | 'address' | 'header-name';

export type RowGroup =
  | 'Server'
  | 'Limits files'
  | 'Counting and responses'
  | 'Redis'
  | 'Second Redis'
  | 'Circuit breaker'
  | 'Global quotas'
  | 'Events'
  | 'Metrics and logs'
  | 'Resource limits'
  | 'xDS'
  | 'Memcached'
  | 'Tracing';

export interface Row {
  readonly name: string;
  readonly group: RowGroup;
  readonly type: RowType;
  /** The default, written as it would be in the environment. It is '' if there is no default. */
  readonly default: string;
  /** One or two sentences for the settings reference. A row with `noEffectReason` may leave this ''. */
  readonly doc: string;
  /** `reference` marks variables that envoyproxy/ratelimit also has. */
  readonly origin: 'reference' | 'weir';
  /** The unit of a numeric setting. Durations need none, because their text includes the unit. */
  readonly unit?: string;
  /** The inclusive range of a number, or of a duration in milliseconds. */
  readonly min?: number;
  readonly max?: number;
  /** The canonical spellings of an enum's values. Input is case-insensitive. */
  readonly values?: readonly string[];
  /** A keyword, such as `auto`, that a numeric setting also accepts. */
  readonly word?: string;
  /** Maps enum values that only envoyproxy/ratelimit supports to an error message. */
  readonly unsupportedValues?: Readonly<Record<string, string>>;
  /** The message for an unknown enum value. The allowed values are appended, and `{value}` stands for the input. */
  readonly unknownText?: string;
  /** The entire message for an invalid value, matching envoyproxy/ratelimit. `{value}` stands for the value. */
  readonly invalidMessage?: string;
  /** Weir ignores `default`, which is envoyproxy/ratelimit's. `doc` says what Weir does if the variable is unset. */
  readonly hasInferredDefault?: true;
  /** Why the variable has no effect in Weir. A non-default value produces a note at startup. */
  readonly noEffectReason?: string;
  /** The value may contain a secret, so messages must never show it. */
  readonly secret?: true;
}

/** A listen address. An empty host means all interfaces. */
export interface Address {
  readonly host: string;
  readonly port: number;
}

/** A row before `defineRows` adds the shared fields, such as `group` and `origin`. */
type PartialRow = Pick<Row, 'name' | 'type' | 'default'> & Partial<Row>;

/** `parsed` exists only at compile time, to carry the type of the parsed value. */
export type TypedRow<N extends string, V> = PartialRow & { readonly name: N; readonly parsed?: V };

type RowOptions = Partial<
  Omit<Row, 'name' | 'type' | 'default' | 'min' | 'max' | 'values' | 'word'>
>;
/** A variable without a default is '' if it is unset. */
type OrUnset<D extends string, V> = D extends '' ? V | '' : V;

/** Completes each row with the fields in `shared`, unless the row sets them itself. */
export function defineRows<R extends PartialRow>(
  shared: Pick<Row, 'group' | 'origin'> & Partial<Row>,
  rows: readonly R[],
): readonly (R & Row)[] {
  return rows.map((row) => ({ doc: '', ...shared, ...row }));
}

const createRowBuilder =
  <V>(type: RowType) =>
  <N extends string>(name: N, defaultText: string, options: RowOptions = {}): TypedRow<N, V> => ({
    name,
    type,
    default: defaultText,
    ...options,
  });

export const text = createRowBuilder<string>('string');
export const path = createRowBuilder<string>('path');
export const headerName = createRowBuilder<string>('header-name');
export const bool = createRowBuilder<boolean>('bool');
export const address = createRowBuilder<Address>('address');

const createRangeRowBuilder =
  (type: RowType) =>
  <N extends string, D extends string, W extends string = never>(
    name: N,
    defaultText: D,
    [min, max]: readonly [min: number, max: number],
    options: RowOptions & { readonly word?: W } = {},
  ): TypedRow<N, OrUnset<D, number | W>> => ({
    name,
    type,
    default: defaultText,
    min,
    max,
    ...options,
  });

export const int = createRangeRowBuilder('int');
export const float = createRangeRowBuilder('float');
/** The range is in milliseconds. */
export const duration = createRangeRowBuilder('duration');

export function port<N extends string>(name: N, defaultText: string, options: RowOptions) {
  return int(name, defaultText, [0, 65_535], { unit: 'port', ...options });
}

export function choice<N extends string, D extends string, V extends string>(
  name: N,
  defaultText: D,
  values: readonly V[],
  options: RowOptions,
): TypedRow<N, OrUnset<D, V>> {
  return { name, type: 'enum', default: defaultText, values, ...options };
}
