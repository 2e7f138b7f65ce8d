/**
 * A *closure* says that Redis owns the rest of one unit's counters until the window ends. It must outlive the leader,
 * so the ledger stores it as a *marker*: an account without shares, whose limit is the closure's end in minutes. To a
 * voter that knows no closures, a marker is an idle account.
 */
import { RESOURCES_MAX } from '../../../core/rules/leased/bounds.ts';
import { formatUnit, getUnitMs, isUnit, Unit } from '../../../core/rules/unit.ts';
import type { WallMs } from '../../../core/time.ts';
import type { SetQuota } from '../command.ts';
import type { Ledger } from '../ledger.ts';

export interface Closure {
  /** A `closed` unit keeps its accounts. In an `evicted` unit, Redis also takes over all but the named ones. */
  readonly kind: 'closed' | 'evicted';
  readonly unit: Unit;
  readonly endsAt: WallMs;
}

const MINUTE_MS = 60_000;
const KINDS = ['closed', 'evicted'] as const;
/** An eviction comes last, because it overrides an ordinary closure. */
const MARKERS = new Map(
  Object.values(Unit)
    .filter(isUnit)
    .flatMap((unit) => KINDS.map((kind) => [formatMarker({ kind, unit }), { kind, unit }])),
);

/** Every counter key contains `=`, so no key equals a marker. */
function formatMarker({ kind, unit }: Pick<Closure, 'kind' | 'unit'>): string {
  return `(${kind}:${formatUnit(unit)})`;
}

export function buildMarker(closure: Closure, ts: WallMs): SetQuota {
  const quota = { kind: 'count', unit: closure.unit, limit: closure.endsAt / MINUTE_MS } as const;
  return { kind: 'set-quota', ts, resource: formatMarker(closure), quota };
}

export function isMarker(resource: string): boolean {
  return MARKERS.has(resource);
}

/** Counts the accounts of leased counters. */
export function countCounters(ledger: Ledger | null): number {
  if (ledger === null) return 0;
  const { accounts } = ledger;
  return accounts.size - [...MARKERS.keys()].filter((marker) => accounts.has(marker)).length;
}

/** A second is too short to tell every replica, so per-second limits are closed for the rest of the minute. */
function computeEnd(unit: Unit, time: WallMs): WallMs {
  const lengthMs = Math.max(MINUTE_MS, getUnitMs(unit));
  return time - (time % lengthMs) + lengthMs;
}

export class Closures {
  readonly #ledger: Ledger;
  /** Includes closures that are not stored yet, so that no account of their unit follows the marker in the log. */
  readonly #byUnit = new Map<Unit, Closure>();

  constructor(ledger: Ledger) {
    this.#ledger = ledger;
    for (const [marker, { kind, unit }] of MARKERS) {
      const endsAt = (ledger.accounts.get(marker)?.quota.limit ?? 0) * MINUTE_MS;
      if (endsAt === computeEnd(unit, ledger.time)) this.#byUnit.set(unit, { kind, unit, endsAt });
    }
  }

  get isEmpty(): boolean {
    return this.#byUnit.size === 0;
  }

  find(unit: Unit, time: WallMs): Closure | undefined {
    const closure = this.#byUnit.get(unit);
    return closure?.endsAt === computeEnd(unit, time) ? closure : undefined;
  }

  add(kind: Closure['kind'], unit: Unit, time: WallMs): void {
    this.#byUnit.set(unit, { kind, unit, endsAt: computeEnd(unit, time) });
  }

  /** Lists the closures that the next leader would have too. Only these may be announced. */
  listDurable(time: WallMs): Closure[] {
    return this.#list(time).filter((closure) => this.#isDurable(closure));
  }

  listPending(time: WallMs): Closure[] {
    return this.#list(time).filter((closure) => !this.#isDurable(closure));
  }

  #list(time: WallMs): Closure[] {
    return [...this.#byUnit.keys()].flatMap((unit) => this.find(unit, time) ?? []);
  }

  /** A ledger without room for a marker is so large that the next leader would evict its accounts too. */
  #isDurable(closure: Closure): boolean {
    const { accounts } = this.#ledger;
    const marker = accounts.get(formatMarker(closure));
    if (marker === undefined) return accounts.size >= RESOURCES_MAX;
    return marker.quota.limit * MINUTE_MS === closure.endsAt;
  }
}
