/** Lists the counters of the memory store. A Map has no cursor, so each scan keeps its iterator between pages. */
import { randomUUID } from 'node:crypto';
import { OperationError } from '../../core/operation-error.ts';
import type { WallMs } from '../../core/time.ts';
import type { MemoryCounterStore } from '../../counters/memory/memory-counter-store.ts';
import type { WindowTable } from '../../counters/memory/window-table.ts';
import {
  type CounterAddress,
  type CounterSource,
  type KeyFilter,
  PAGE_KEYS,
  type ScannedKey,
  type ScanPage,
} from './counter-source.ts';

/** Beyond this many unfinished scans, the one that has waited longest is dropped. */
const SCANS_MAX = 16;
/** A page ends after this many keys even if the filter accepts none, so that it does not delay requests. */
const KEYS_EXAMINED_MAX = 2000;

export class MemorySource implements CounterSource {
  readonly createdAt: WallMs;
  readonly #store: Pick<MemoryCounterStore, 'listTables'>;
  readonly #now: () => WallMs;
  /** The unfinished scans, by cursor. A cursor works only once, because a retry would otherwise skip a page. */
  readonly #scans = new Map<string, Iterator<ScannedKey>>();

  constructor(store: Pick<MemoryCounterStore, 'listTables' | 'createdAt'>, now: () => WallMs) {
    this.createdAt = store.createdAt;
    this.#store = store;
    this.#now = now;
  }

  async now(): Promise<WallMs> {
    return this.#now();
  }

  async scan(prefixes: readonly string[], cursor: string, filter?: KeyFilter): Promise<ScanPage> {
    const scan =
      cursor === '' ? this.#listKeys(prefixes, filter?.infix ?? '') : this.#scans.get(cursor);
    this.#scans.delete(cursor);
    if (scan === undefined) {
      throw new OperationError(
        'conflict',
        'the page token has expired or is from another replica: start the listing again',
      );
    }
    const keys: ScannedKey[] = [];
    for (let examined = 0; examined < KEYS_EXAMINED_MAX && keys.length < PAGE_KEYS; examined += 1) {
      const next = scan.next();
      if (next.done === true) return { keys, cursor: '' };
      if (filter?.accepts(next.value.key) !== false) keys.push(next.value);
    }
    const [oldest = ''] = this.#scans.keys();
    if (this.#scans.size >= SCANS_MAX) this.#scans.delete(oldest);
    const nextCursor = randomUUID();
    this.#scans.set(nextCursor, scan);
    return { keys, cursor: nextCursor };
  }

  /** Sums over tables, because after a change of `keep_periods`, the same period is counted in a second table. */
  async read(counters: readonly CounterAddress[]): Promise<number[]> {
    const allTables = this.#store.listTables();
    const tablesByScope = new Map<string, WindowTable[]>();
    return counters.map(({ scope, suffix, isInWindow, holdsValue }) => {
      const tables =
        tablesByScope.get(scope) ??
        allTables.filter(([id]) => isInWindow(id)).map(([, table]) => table);
      tablesByScope.set(scope, tables);
      const name = { key: scope + suffix, scope, suffix };
      const counts = tables.flatMap((table) => table.get(name)?.count ?? []);
      return holdsValue ? (counts.at(-1) ?? 0) : counts.reduce((sum, count) => sum + count, 0);
    });
  }

  close(): void {
    this.#scans.clear();
  }

  *#listKeys(prefixes: readonly string[], infix: string): Generator<ScannedKey> {
    const isWanted = (scope: string): boolean =>
      scope.includes(infix) && prefixes.some((prefix) => scope.startsWith(prefix));
    for (const [, table] of this.#store.listTables()) yield* table.keys(isWanted);
  }
}
