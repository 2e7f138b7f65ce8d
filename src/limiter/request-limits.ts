/**
 * Applies overrides to request-supplied limits (a descriptor's `limit` field), and records recent ones.
 *
 * `weir explain` and `weir counter` need these records to find a client's counter. The counter depends on the limit's
 * unit, which is in no limits file.
 */
import { digestLongKey } from '../core/kept-text.ts';
import type { DomainRules } from '../core/rules/domain-rules.ts';
import type { Descriptor, LimitOverride } from '../core/rules/request.ts';
import { findCounterpart } from '../core/rules/request-rule.ts';
import type { Rule } from '../core/rules/rule.ts';
import { isUnit, UNIT_NAMES } from '../core/rules/unit.ts';
import type { DurationMs, MonotonicMs, WallMs } from '../core/time.ts';
import type { Check } from '../core/verdict/check.ts';
import { getLockoutMs } from './lockouts/lockout-marker.ts';
import type { DomainOverride } from './override-source.ts';

/**
 * Applies overrides to `supplied`, the check of a request-supplied limit, and returns the checks to enforce. If the
 * descriptor has a customer limit or a `--limit` override, the request-supplied limit is ignored. The limits file then
 * applies, with that customer limit or override on top. Otherwise a `--scale` override multiplies the request-supplied
 * limit.
 */
export function applyOverrides(
  supplied: Check,
  rules: DomainRules,
  descriptor: Descriptor,
  override: DomainOverride,
): Check[] {
  const { entries } = descriptor;
  const fileChecks = rules.matchEach({ ...descriptor, limit: null });
  // A refund or a reported cost belongs to a request from before the block, which used the request-supplied limit.
  const ignoresBlock = descriptor.isNegativeHits || supplied.cost === 'reported';
  const hasAbsoluteLimit = fileChecks.map((check) =>
    override.hasAbsoluteLimit(check, rules, entries, ignoresBlock),
  );
  if (hasAbsoluteLimit.includes(true)) {
    for (const [index, check] of fileChecks.entries()) {
      override.applyLimits(check, rules, entries);
      // The request-supplied limit would have been enforced, so its replacement must be too, even if the file's rule is
      // in shadow mode.
      if (hasAbsoluteLimit[index]) check.rule = enforce(check.rule as Rule);
    }
    return fileChecks;
  }
  const counterpart = findCounterpart(fileChecks, descriptor.limit as LimitOverride);
  override.adjustSuppliedLimit(supplied, counterpart as Check, rules, entries);
  return [supplied];
}

/** Turns off shadow mode. A shadow rule also loses its `block_for`, so that enforcing it does not start to lock clients out. */
function enforce(rule: Rule): Rule {
  const dropsLockout = rule.shadowMode && rule.options.blockMs !== undefined;
  const options = dropsLockout ? { ...rule.options, blockMs: 0 } : rule.options;
  return { ...rule, shadowMode: false, options };
}

/**
 * Stores the records of request-supplied limits for all processes. `id` is from `DomainRules.identify`, and a
 * descriptor has one record per unit.
 */
export interface RequestLimitStore {
  put(id: string, limit: LimitOverride, ttlMs: DurationMs): Promise<void>;
  get(id: string, unit: number): Promise<LimitOverride | null>;
  close(): void;
}

/** A record outlives its window by this much, so that per-second limits can be inspected too. */
const GRACE_MS: DurationMs = 60_000;
/** A record is rewritten this often, because another replica may have overwritten it with an outdated limit. */
const REFRESH_MS: DurationMs = 1000;
/** Bounds the store writes per process. A limit that is skipped is recorded with a later request. */
const WRITES_PER_SECOND_MAX = 2000;
/** At this many writes per second, unchanged records are skipped, which leaves capacity for new ones. */
const REFRESHES_PER_SECOND_MAX = 100;
/** The cache of written records is cleared at this size: about 8 MB, or 30,000 typical descriptors. */
const CACHE_CHARACTERS_MAX = 4_000_000;
const ENTRY_OVERHEAD_CHARACTERS = 100;

const UNITS = UNIT_NAMES.map((_, unit) => unit).filter(isUnit);

interface LastWrite {
  readonly limit: LimitOverride;
  readonly refreshAt: MonotonicMs;
  readonly expiresAt: MonotonicMs;
}

export interface RequestLimitLogOptions {
  readonly store: RequestLimitStore;
  readonly monotonicNow: () => MonotonicMs;
  readonly wallNow: () => WallMs;
}

/**
 * Records request-supplied limits in the background. No request waits for a write, and a failed write affects no
 * decision.
 */
export class RequestLimitLog {
  readonly #options: RequestLimitLogOptions;
  /** By unit and counter key, or the digest of a long key. With KEY_FORMAT=reference the key does not contain the unit. */
  readonly #lastWrites = UNIT_NAMES.map(() => new Map<string, LastWrite>());
  #cacheCharacters = 0;
  #secondEndsAt: MonotonicMs = 0;
  #writesThisSecond = 0;

  constructor(options: RequestLimitLogOptions) {
    this.#options = options;
  }

  /** Records the limit that `descriptor` supplies. `check` identifies the limit's counter. */
  record(rules: DomainRules, descriptor: Descriptor, check: Check): void {
    const limit = descriptor.limit as LimitOverride;
    const now = this.#options.monotonicNow();
    const written = this.#lastWrites[limit.unit] as Map<string, LastWrite>;
    const key = digestLongKey(check.key);
    const last = written.get(key);
    const isCurrent = last !== undefined && now < last.expiresAt && isSameLimit(last.limit, limit);
    if (isCurrent && now < last.refreshAt) return;
    if (!this.#tryAcquireWrite(now, isCurrent ? REFRESHES_PER_SECOND_MAX : WRITES_PER_SECOND_MAX))
      return;
    if (last === undefined) this.#reserveCacheSpace(key);
    const remainingMs = check.limit.window.computeRemainingMs(this.#options.wallNow());
    const expiresAt = now + Math.max(remainingMs, GRACE_MS / 2);
    written.set(key, { limit, refreshAt: now + REFRESH_MS, expiresAt });
    // A lockout can outlast the window, and `weir counter reset` needs the record to lift it.
    this.#options.store
      .put(
        rules.identify(descriptor),
        limit,
        Math.ceil(remainingMs) + GRACE_MS + getLockoutMs(check),
      )
      .catch(() => written.delete(key));
  }

  /** The limits that recent requests supplied for a descriptor. Rejects if the store fails. */
  async find(rules: DomainRules, descriptor: Descriptor): Promise<LimitOverride[]> {
    const id = rules.identify(descriptor);
    const limits = await Promise.all(UNITS.map((unit) => this.#options.store.get(id, unit)));
    return limits.filter((limit) => limit !== null);
  }

  close(): void {
    this.#options.store.close();
  }

  #tryAcquireWrite(now: MonotonicMs, max: number): boolean {
    if (now >= this.#secondEndsAt) {
      this.#secondEndsAt = now + 1000;
      this.#writesThisSecond = 0;
    }
    if (this.#writesThisSecond >= max) return false;
    this.#writesThisSecond += 1;
    return true;
  }

  #reserveCacheSpace(key: string): void {
    if (this.#cacheCharacters > CACHE_CHARACTERS_MAX) {
      for (const written of this.#lastWrites) written.clear();
      this.#cacheCharacters = 0;
    }
    this.#cacheCharacters += key.length + ENTRY_OVERHEAD_CHARACTERS;
  }
}

function isSameLimit(a: LimitOverride, b: LimitOverride): boolean {
  return a.requestsPerUnit === b.requestsPerUnit && a.unitMultiplier === b.unitMultiplier;
}
