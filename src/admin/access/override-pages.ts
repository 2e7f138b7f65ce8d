/** Splits long lists of overrides into pages, because encoding thousands would block the event loop. */

import { createPageTokenError } from '../../core/operation-error.ts';
import type { ActiveOverrides } from '../../customers/overrides/active-overrides.ts';
import {
  findAffectedRules,
  formatOverrideTarget,
  type Override,
} from '../../customers/overrides/override-set.ts';
import type { Override as OverrideMessage } from '../../gen/weir/admin/v1/admin_pb.ts';
import { nextTurn } from '../../runtime/pacer.ts';
import type { ReadContext } from './context.ts';
import { toOverrideMessage } from './override-messages.ts';
import { formatDomain } from './override-scope.ts';

/** Encoding this many overrides takes a few milliseconds. */
const PAGE_SIZE_MAX = 200;

/**
 * An override's sort key, which is also the page token. It stays valid when overrides are added or expire. `rank` is 0
 * for an override of a domain's mode, 1 for a rule override and 2 for a descriptor override.
 */
type Position = readonly [rank: number, untilMs: number, targetKey: string];

export interface OverridePage {
  readonly overrides: readonly Override[];
  /** Empty on the last page. */
  readonly nextPageToken: string;
}

/** 0 means the whole list, because a client that sends no page size may not fetch further pages. */
export function resolvePageSize(requested: number): number {
  return requested === 0 ? Infinity : Math.min(requested, PAGE_SIZE_MAX);
}

/**
 * A list that fits on one page keeps its order. A longer list is sorted by `Position`, which puts the overrides with
 * the widest effect on the first page.
 */
export function pageOverrides(
  all: readonly Override[],
  pageToken: string,
  pageSize: number,
): OverridePage {
  if (pageToken === '' && all.length <= pageSize) {
    return { overrides: all, nextPageToken: '' };
  }
  const start = pageToken === '' ? null : parseToken(pageToken);
  const remaining = all
    .map((override) => ({ override, position: computePosition(override) }))
    .filter(({ position }) => start === null || compare(position, start) >= 0)
    .sort((a, b) => compare(a.position, b.position));
  const next = remaining[pageSize]?.position;
  return {
    overrides: remaining.slice(0, pageSize).map(({ override }) => override),
    nextPageToken: next === undefined ? '' : next.join(':'),
  };
}

/** Yields to requests after each page's worth of messages. */
export async function buildMessages(
  overrides: readonly Override[],
  { ruleSource: { current } }: ReadContext,
  active?: ActiveOverrides,
): Promise<OverrideMessage[]> {
  const messages: OverrideMessage[] = [];
  for (const override of overrides) {
    const domain = formatDomain(override.domain, current);
    messages.push(
      toOverrideMessage({ ...override, domain }, findAffectedRules(override, current), active),
    );
    if (messages.length % PAGE_SIZE_MAX === 0) await nextTurn();
  }
  return messages;
}

function computePosition(override: Override): Position {
  const { what: effect, untilMs } = override;
  if (effect.kind === 'force') return [0, untilMs, formatOverrideTarget(override)];
  return [effect.descriptor === undefined ? 1 : 2, untilMs, formatOverrideTarget(override)];
}

function compare(a: Position, b: Position): number {
  return a[0] - b[0] || a[1] - b[1] || Number(a[2] > b[2]) - Number(a[2] < b[2]);
}

function parseToken(token: string): Position {
  const [, rank, untilMs, targetKey] = /^([012]):(\d{1,16}):(.+)$/s.exec(token) ?? [];
  if (targetKey === undefined) throw createPageTokenError();
  return [Number(rank), Number(untilMs), targetKey];
}
