/** Reads and validates a limit's `block_for`. */
import { parseDuration } from '../../core/duration.ts';
import type { LimitOptions } from '../../core/rules/limits-file.ts';
import type { TreeMap } from '../yaml/tree.ts';
import { asString, type DescriptorProblems } from './matchers.ts';

const KEY = 'block_for';
const DURATION_SYNTAX = /^(?:\d{1,9} ?[smhd] ?){1,4}$/;
const LOCKOUT_MS_MAX = 365 * 86_400_000;

export function readBlockFor(tree: TreeMap, problems: DescriptorProblems): LimitOptions {
  if (tree[KEY] === undefined) return {};
  const text = asString(tree[KEY]);
  const blockMs = parseDuration(text, DURATION_SYNTAX);
  if (blockMs === null) {
    problems.error([KEY], `invalid duration '${text}': use a value such as 30s, 15m, 1h30m or 1d`);
  } else if (blockMs === 0 || blockMs > LOCKOUT_MS_MAX) {
    problems.error([KEY], `${KEY} must be between 1s and 365d, not ${text}`);
  } else return { blockMs };
  return {};
}
