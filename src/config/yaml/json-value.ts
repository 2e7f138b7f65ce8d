/** Converts `metadata`, which can be any YAML, to JSON for a protobuf Struct. */
import {
  isMap,
  isScalar,
  type Node,
  type Pair,
  type Scalar,
  type YAMLMap,
  type YAMLSeq,
} from 'yaml';
import { isJsonObject, type JsonValue } from '../../core/rules/limits-file.ts';
import { isMergeKey, type NodeWalk, scalarToString, YAML_ERROR_PREFIX } from './node-walk.ts';

/** Keys keep their source text, and numbers become doubles. Infinity and NaN are errors. */
export function readJsonValue(walk: NodeWalk, node: Node | null): JsonValue {
  const target = walk.deref(node);
  if (target === null) return null;
  if (isScalar(target)) return readScalar(walk, target);
  if (!walk.enter(node, target)) return null;
  const value = isMap(target)
    ? // `fromEntries` defines own properties, so `__proto__` stays an ordinary key.
      Object.fromEntries(readEntries(walk, target))
    : (target as YAMLSeq).items.map((item) => readJsonValue(walk, item as Node | null));
  walk.leave(node, target);
  return value;
}

/** As elsewhere in a limits file, a `<<` merge overrides the keys before it, and later keys override the merge. */
function readEntries(walk: NodeWalk, map: YAMLMap): [string, JsonValue][] {
  const pairs = map.items as Pair<Node | null, Node | null>[];
  return pairs.flatMap((pair) =>
    isMergeKey(pair.key) ? readMergedEntries(walk, pair.value) : [readPair(walk, pair)],
  );
}

function readMergedEntries(walk: NodeWalk, node: Node | null): [string, JsonValue][] {
  const value = readJsonValue(walk, node);
  const sources = Array.isArray(value) ? value.toReversed() : [value];
  return sources.flatMap((source) => {
    if (isJsonObject(source)) return Object.entries(source);
    walk.error(node, `${YAML_ERROR_PREFIX}map merge requires map or sequence of maps as the value`);
    return [];
  });
}

function readPair(walk: NodeWalk, pair: Pair<Node | null, Node | null>): [string, JsonValue] {
  const key = walk.deref(pair.key);
  if (key !== null && !isScalar(key))
    walk.error(pair.key, 'error parsing metadata: a key must be a string');
  const text = isScalar(key) ? scalarToString(key.value) : '';
  return [text, readJsonValue(walk, pair.value)];
}

function readScalar(walk: NodeWalk, node: Scalar): JsonValue {
  const { value } = walk.resolve(node);
  const json = typeof value === 'bigint' ? Number(value) : value;
  if (typeof json !== 'number' || Number.isFinite(json)) return json;
  walk.error(node, `error parsing metadata: ${String(node.value)} cannot be represented in JSON`);
  return null;
}
