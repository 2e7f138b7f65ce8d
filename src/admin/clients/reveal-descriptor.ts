/** Restores the values of a rejected descriptor that the replicas know only by their hash or their start. */

import { crc32 } from 'node:zlib';
import type { DomainRules } from '../../core/rules/domain-rules.ts';
import type { ValueHasher } from '../../core/rules/key-format.ts';
import { formatDescriptor } from '../../core/rules/parse-descriptor.ts';
import type { Entries } from '../../core/rules/request.ts';
import type { RuleNode } from '../../core/rules/rule-node.ts';
import {
  findSoughtIndex,
  type RejectionQuery,
  type StoredEntries,
  type StoredEntry,
} from '../replica/rejections.ts';
import { LISTED_VALUES_MAX } from './descriptor-search.ts';

/** Hashing this many values of one level of a limits file takes a few milliseconds. */
const SPELLED_VALUES_MAX = 1000;
/** The values that a node's children spell out, by the checksum of their stored form. A process has only one hash key. */
const SPELLED_VALUES = new WeakMap<RuleNode, Map<number, string>>();

export interface KnownValues {
  readonly query: RejectionQuery;
  /** The query's entries, as the caller supplied them. */
  readonly supplied: Entries;
  readonly rules: DomainRules | undefined;
  readonly hashValue: ValueHasher | null;
}

/** Shows a value in full if the caller supplied it, or the limits file spells it out. Otherwise the result is partial. */
export function revealDescriptor(
  entries: StoredEntries,
  { query, supplied, rules, hashValue }: KnownValues,
): { descriptor: string; isPartial: boolean } {
  let node = rules?.root ?? null;
  let isPartial = false;
  const shown = entries.map((stored) => {
    const { key, value, checksum } = stored;
    const plain =
      hashValue === null && checksum === undefined
        ? value
        : (supplied[findSoughtIndex(stored, query)]?.value ?? findSpelled(node, stored, hashValue));
    isPartial ||= plain === undefined;
    const hidden = checksum === undefined ? value : `${value}…${checksum.toString(16)}`;
    const entry = { key, value: plain ?? hidden };
    node = node?.step(entry) ?? null;
    return entry;
  });
  return { descriptor: formatDescriptor(shown), isPartial };
}

function findSpelled(
  node: RuleNode | null,
  { value, checksum = crc32(value) }: StoredEntry,
  hashValue: ValueHasher | null,
): string | undefined {
  if (node === null) return undefined;
  const spelled = SPELLED_VALUES.getOrInsertComputed(node, () => {
    // A longer list may hold API keys, and no other method lists its values.
    const texts = node
      .children()
      .map(({ spec }) => spec.values ?? [spec.value])
      .flatMap((values) => (values.length <= LISTED_VALUES_MAX ? values : []));
    return new Map(
      texts.take(SPELLED_VALUES_MAX).map((text) => [crc32(hashValue?.(text) ?? text), text]),
    );
  }).get(checksum);
  if (spelled === undefined) return undefined;
  return (hashValue?.(spelled) ?? spelled).startsWith(value) ? spelled : undefined;
}
