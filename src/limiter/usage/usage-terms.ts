/**
 * Encodes the *terms* of a usage row: the limit, plan and limit names of the customer's last request in the period.
 *
 * Stores hold only numbers. So the customer's `terms` counter holds an ID, and the text of each ID is spread over a few
 * `text` counters, which all customers with these terms share. The ID is a hash of the text, so a reader notices a
 * missing part.
 */
import { listLimitNames } from '../../core/rules/overridden-limits.ts';
import type { Rule } from '../../core/rules/rule.ts';

export interface Terms {
  readonly limit: number;
  readonly plan: string;
  /** The names that select the limit, starting with `identifyLimit`. Empty for a request-supplied limit. */
  readonly names: readonly string[];
}

export interface EncodedTerms {
  /** 0 if the text is too long to be stored. */
  readonly id: number;
  readonly parts: readonly number[];
}

/** 48 bits fit a counter. */
const PART_BYTES = 6;
/** The low bits of an ID are the number of its parts, which must be below this. That allows 1,530 bytes. */
const PARTS_END = 256;

export function identifyLimit(rule: Rule): string {
  return rule.name || (listLimitNames(rule)[0] as string);
}

export function encodeTerms(rule: Rule, plan: string): EncodedTerms {
  const names = new Set(rule.isFromRequest ? [] : [identifyLimit(rule), ...listLimitNames(rule)]);
  names.delete('');
  const text = JSON.stringify([rule.limit.capacity, plan, ...names]);
  const count = Math.ceil(Buffer.byteLength(text) / PART_BYTES);
  if (count >= PARTS_END) return { id: 0, parts: [] };
  const bytes = Buffer.alloc(count * PART_BYTES, ' ');
  bytes.write(text);
  const parts = Array.from({ length: count }, (_, at) =>
    bytes.readUIntBE(at * PART_BYTES, PART_BYTES),
  );
  return { id: computeId(parts), parts };
}

/** Returns the key suffixes of the `text` counters that hold the parts of an ID. */
export function listPartSuffixes(id: number): string[] {
  return Array.from({ length: id % PARTS_END }, (_, at) => `${id.toString(36)}.${at}`);
}

/** Returns null if the parts do not belong to the ID, as after an eviction. */
export function decodeTerms({ id, parts }: EncodedTerms): Terms | null {
  if (id === 0 || computeId(parts) !== id) return null;
  const bytes = Buffer.alloc(parts.length * PART_BYTES);
  for (const [at, part] of parts.entries()) bytes.writeUIntBE(part, at * PART_BYTES, PART_BYTES);
  const [limit, plan, ...names] = JSON.parse(bytes.toString()) as [number, string, ...string[]];
  return { limit, plan, names };
}

/** A polynomial hash modulo the largest prime below 2^44, so that the ID stays below 2^52. */
function computeId(parts: readonly number[]): number {
  const hash = parts.reduce(
    (sum, part) => (sum * 6_364_136_223_846_793_005n + BigInt(part)) % 17_592_186_044_399n,
    1n,
  );
  return Number(hash) * PARTS_END + parts.length;
}
