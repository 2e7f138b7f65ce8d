/**
 * The rejections that a stopping replica keeps for the others. Later releases read this JSON from Redis, so never rename
 * or remove a field.
 */
import type { WallMs } from '../../core/time.ts';
import {
  identifyCause,
  isByValue,
  isSought,
  type RejectionQuery,
  type RejectionRow,
  type StoredEntry,
} from './rejections.ts';

/** About 55 KB of JSON. */
export const KEPT_ROWS_MAX = 250;

/** A row of the rejection table. It has no whole request, because those link addresses to users. */
export interface KeptRow extends Omit<RejectionRow, 'client' | 'request' | 'isCrowd'> {
  readonly domain: string;
  /** Set in the additional row that the table keeps for a request's customer. */
  readonly customer?: StoredEntry;
  /** The requests may have had other descriptors, whose clients this row does not name. */
  readonly hasOthers?: true;
  /** The table's rank. Rows with the highest ranks are kept. */
  readonly rank: number;
}

export interface KeptRejections {
  readonly rows: readonly KeptRow[];
  /** The time of the latest rejection that `rows` may lack, or 0. */
  readonly droppedMs: WallMs;
}

/** Adds up the rows of several workers, and keeps the most important. Rows of shadow mode come last. */
export function mergeKeptRejections(parts: readonly KeptRejections[]): KeptRejections {
  const merged = new Map<string, KeptRow>();
  for (const row of parts.flatMap(({ rows }) => rows)) {
    const id = identifyCause(row) + JSON.stringify(row.customer ?? null);
    const other = merged.get(id);
    merged.set(id, other === undefined ? row : addRows(other, row));
  }
  const rows = [...merged.values()].sort(
    (a, b) => Number(a.isShadow) - Number(b.isShadow) || b.rank - a.rank,
  );
  const droppedMs = Math.max(0, ...parts.map((part) => part.droppedMs));
  return keepFirstRows({ rows, droppedMs }, KEPT_ROWS_MAX);
}

export function keepFirstRows({ rows, droppedMs }: KeptRejections, count: number): KeptRejections {
  const times = rows.slice(count).map(({ lastMs }) => lastMs);
  return { rows: rows.slice(0, count), droppedMs: Math.max(droppedMs, ...times) };
}

function addRows(a: KeptRow, b: KeptRow): KeptRow {
  return {
    ...a,
    ...b,
    requests: a.requests + b.requests,
    firstMs: Math.min(a.firstMs, b.firstMs),
    lastMs: Math.max(a.lastMs, b.lastMs),
    rank: Math.max(a.rank, b.rank),
  };
}

/** Returns the row as the table would report it, or null if the query does not select it. The caller checks the domain. */
export function selectKeptRow(kept: KeptRow, query: RejectionQuery): RejectionRow | null {
  const { domain, customer, entries, rule, name, displayName, allows, cause, isShadow } = kept;
  if (!isSought(customer ? [...entries, customer] : entries, query)) return null;
  // Any other query also selects the descriptor's own row, which counts the same requests.
  const isForCustomer = isByValue(query)
    ? !isSought(entries, query)
    : query.entries[0]?.key === customer?.key;
  if (customer && !isForCustomer) return null;
  const { requests, firstMs, lastMs } = kept;
  return {
    ...(query.domain === '' && { domain }),
    ...(customer && isByValue(query) && { client: [customer] }),
    entries,
    rule,
    name,
    displayName,
    allows,
    cause,
    isShadow,
    requests,
    firstMs,
    lastMs,
  };
}
