/** A read-only view of a protobuf message or Kubernetes object, which knows where it was written. */
import type { Position } from '../../config/problem.ts';

export interface Location extends Position {
  readonly file: string;
}

/** The check cannot interpret its input. The message never quotes the input, which may hold secrets. */
export class InputError extends Error {
  readonly location: Location;

  constructor(location: Location, message: string) {
    super(message);
    this.location = location;
  }
}

export type Value = Message | Value[] | string | number | boolean | null;
export type Fields = Record<string, Value>;
export type Locate = (offset: number) => Location;

/** The keys are the field names in this folder's code, so the map is small. */
const camelCaseNames = new Map<string, string>();

function toCamelCase(name: string): string {
  return camelCaseNames.getOrInsertComputed(name, () =>
    name.replace(/_(.)/g, (_, letter: string) => letter.toUpperCase()),
  );
}

export function toSnakeCase(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
}

/** Methods take field names in snake case. Like Envoy, they also find the camel case spelling. */
export class Message {
  readonly fields: Fields;
  readonly #locate: Locate;
  readonly #offset: number;

  constructor(fields: Fields, locate: Locate, offset: number) {
    const { '@type': type, value } = fields;
    const isWrapped = typeof type === 'string' && type.endsWith('.TypedStruct');
    this.fields =
      isWrapped && value instanceof Message
        ? { ...value.fields, '@type': fields['type_url'] ?? fields['typeUrl'] ?? '' }
        : fields;
    this.#locate = locate;
    this.#offset = offset;
  }

  get location(): Location {
    return this.#locate(this.#offset);
  }

  get type(): string {
    return this.getText('@type');
  }

  /** Returns another message at this message's location. */
  derive(fields: Fields): Message {
    return new Message(fields, this.#locate, this.#offset);
  }

  get(name: string): Value {
    return this.fields[name] ?? this.fields[toCamelCase(name)] ?? null;
  }

  has(name: string): boolean {
    return this.get(name) !== null;
  }

  /** Returns the names of the fields that are neither the type nor one of `known`, as written. */
  listOtherFields(known: readonly string[]): string[] {
    return Object.keys(this.fields).filter(
      (name) => name !== '@type' && !known.some((own) => name === own || name === toCamelCase(own)),
    );
  }

  /** Returns '' unless the field is a scalar. */
  getText(name: string): string {
    const value = this.get(name);
    return typeof value === 'object' ? '' : String(value);
  }

  /** Envoy and Kubernetes accept the booleans of YAML 1.1. */
  isTrue(name: string): boolean {
    return /^(?:true|yes|y|on)$/i.test(this.getText(name));
  }

  isFalse(name: string): boolean {
    return /^(?:false|no|n|off)$/i.test(this.getText(name));
  }

  getChild(name: string, ...rest: string[]): Message | undefined {
    const value = this.get(name);
    if (value === null) return undefined;
    if (!(value instanceof Message)) throw new InputError(this.location, `${name} must be a map`);
    return rest.length === 0 ? value : value.getChild(...(rest as [string]));
  }

  /** Like Envoy, this treats a single message as a one-element list. */
  getList(name: string): readonly Message[] {
    const value = this.get(name) ?? [];
    const list = Array.isArray(value) ? value : [value];
    if (list.every((item) => item instanceof Message)) return list;
    throw new InputError(this.location, `${name} must be a list of maps`);
  }

  /** Equal messages give equal JSON, whatever the order and spelling of their fields. */
  toJSON(): unknown {
    return Object.keys(this.fields)
      .toSorted()
      .map((name) => [toSnakeCase(name), this.fields[name]]);
  }
}
