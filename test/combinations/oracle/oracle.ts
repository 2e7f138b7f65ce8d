/**
 * A model of one domain on two replicas, written from docs/reference/limits.md and docs/guides/operating.md. It imports nothing from src.
 *
 * The documentation allows more than one outcome in a few places, above all where the over-limit cache may have expired an
 * entry. So the oracle keeps every state of the counters that agrees with the observations so far. An observation fails when
 * no state explains it.
 */
import { isDeepStrictEqual } from 'node:util';
import {
  type Call,
  type Entry,
  formatEntries,
  formatLimit,
  type LimitsFile,
  NO_OPERATOR_STATE,
  type OperatorState,
  type RequestLimit,
  type Settings,
  stripBillingDay,
} from '../inputs.ts';
import { formatCounter, formatExplained, formatResponse, matchesLines } from '../transcript.ts';
import { CacheBound } from './cache.ts';
import { EMPTY, readCount, removeHits } from './counters.ts';
import { type Choose, type Counters, decide, type Outcome, readCounter } from './decide.ts';
import { type Match, Matcher } from './limits.ts';
import { findLockoutEnd, getLockoutId } from './lockouts.ts';
import { isPaid, takeReturned } from './paid.ts';
import { type Plan, type PlanContext, planCall } from './plan.ts';
import { buildResponse } from './response.ts';
import { UsageModel } from './usage.ts';

/** No possible state explains an observation. */
class MismatchError extends Error {
  constructor(expected: readonly string[], actual: readonly string[]) {
    const list = (lines: readonly string[]): string => lines.map((line) => `\n  ${line}`).join('');
    super(`Weir disagrees with the oracle.\nExpected:${list(expected)}\nReceived:${list(actual)}`);
  }
}

export interface CallResult {
  readonly plan: Plan;
  readonly outcome: Outcome;
  /** The over-limit cache of the called replica may know one of the call's counters. */
  readonly mayUseCache: boolean;
  /** An exemption has lifted a limit that is locked out, or a CONSUME has reached one. */
  readonly passesLockout: boolean;
}

/** A limit that requests have supplied for a descriptor. */
interface SuppliedLimit {
  readonly limit: RequestLimit;
  readonly suppliedAt: number;
  /** The end of the limit's window. After that, Weir may forget the limit. */
  readonly keptUntil: number;
}

export class Oracle {
  readonly usage = new UsageModel();
  #context: PlanContext;
  readonly #markedRules = new Set<string>();
  readonly #caches = [new CacheBound(), new CacheBound()] as const;
  /** By descriptor, without the billing day. */
  readonly #supplied = new Map<string, SuppliedLimit>();
  #states: readonly Counters[] = [new Map()];
  /** The real monotonic time at which the clock was last set. No cache entry is older. */
  #clockSetAt = 0;

  constructor(file: LimitsFile, settings: Settings) {
    const known = { file, operator: NO_OPERATOR_STATE, now: 0 };
    this.#context = {
      ...known,
      settings,
      markedRules: this.#markedRules,
      matcher: new Matcher(known),
    };
  }

  get operator(): OperatorState {
    return this.#context.operator;
  }

  set operator(operator: OperatorState) {
    this.#change({ operator });
  }

  get stateCount(): number {
    return this.#states.length;
  }

  /** Both replicas must restart when the clock is set. */
  setClock(now: number): void {
    this.#change({ now });
    this.#clockSetAt = performance.now();
    for (const cache of this.#caches) cache.clear();
  }

  /** Throws a MismatchError unless `actual` is a correct response. */
  observeCall(replica: 0 | 1, call: Call, actual: readonly string[]): CallResult {
    const context = this.#context;
    const cache = this.#caches[replica];
    const plan = planCall(context, call);
    const cacheAgeMs = performance.now() - this.#clockSetAt;
    const candidates = this.#states.flatMap((state) => [
      ...explore((choose) => decide({ ...context, cache, choose }, plan, state)),
    ]);
    const outcomes = keepMatching(candidates, actual, (outcome, choose) =>
      formatResponse(buildResponse({ ...context, cacheAgeMs, choose }, call, plan, outcome)),
    );
    const mayUseCache = plan.matches.some(({ limits }) =>
      limits.some((limit) => cache.exhaustedCount(limit) >= 0),
    );
    this.#setStates(outcomes.map(({ counters }) => counters));
    for (const ruleId of plan.marks) this.#markedRules.add(ruleId);
    this.#recordSupplied(call, plan);
    if (this.operator.mode === null) this.usage.record(call, outcomes[0] as Outcome);
    else this.usage.possibleNotes.add('unrecorded_hits');
    const writesCache = this.operator.mode === null && call.mode !== 'CHECK';
    if (context.settings.LOCAL_CACHE_SIZE_IN_BYTES && writesCache) {
      cache.record(outcomes.map(({ readings }) => readings));
    }
    const outcome = outcomes[0] as Outcome;
    const passesLockout = [
      ...plan.exempted,
      ...plan.checks.filter((check) => check.isConsume),
    ].some(({ limit }) => findLockoutEnd(context, outcome.counters, limit) !== null);
    return { plan, outcome, mayUseCache, passesLockout };
  }

  /** Checks the output of `weir counter get` or `weir explain`. Throws a MismatchError if it is wrong. */
  observeCounters(
    entries: readonly Entry[],
    command: 'counter get' | 'explain',
    actual: readonly string[],
  ): void {
    const states = keepMatching(this.#states, actual, (state, choose) => {
      const { fileLimits, limits, supplied } = this.#match(entries, choose);
      const listed =
        supplied !== null && limits.includes(supplied) ? [supplied, ...fileLimits] : fileLimits;
      return listed.map((limit) => {
        const { capacity, isCustomerBlocked } = limit;
        const isTrial = limit.isShadow && !isCustomerBlocked;
        const used = readCount(
          readCounter(state, limit, this.#context.now, choose),
          limit,
          this.#context.now,
        );
        const fromRequest = limit === supplied;
        const lockoutEnd = findLockoutEnd(this.#context, state, limit);
        if (command === 'explain') {
          return formatExplained({
            count: used,
            remaining: lockoutEnd === null ? Math.max(0, capacity - used) : 0,
            fromRequest,
          });
        }
        const isOver = isCustomerBlocked || used >= capacity || lockoutEnd !== null;
        return formatCounter({
          allows: limit.whenLimited ? 'unlimited' : formatLimit(limit),
          capacity,
          used,
          isOver,
          isTrial,
          fromRequest,
          ...(lockoutEnd !== null && { blockedUntil: new Date(lockoutEnd).toISOString() }),
        });
      });
    });
    this.#setStates(states);
  }

  /** Whether `weir explain` and `weir counter get` must list a request-supplied limit for the descriptor. */
  listsRequestLimit(entries: readonly Entry[]): boolean {
    const { limits, supplied } = this.#match(entries, () => 0);
    return supplied !== null && limits.includes(supplied);
  }

  /** Whether the possible states disagree about a counter of the descriptor. */
  isUncertain(entries: readonly Entry[]): boolean {
    const { fileLimits, supplied } = this.#match(entries, () => 1);
    const differing = findDifferingCounters(this.#states);
    return [...fileLimits, supplied].some(
      (limit) =>
        limit !== null &&
        (differing.has(limit.counterId) ||
          differing.has(getLockoutId(limit, this.#context.settings))),
    );
  }

  /** Whether Weir may remember a request-supplied limit. It is then unknown which usage a credit would lower. */
  maySupplyLimit(entries: readonly Entry[]): boolean {
    return this.#supplied.has(formatEntries(stripBillingDay(entries)));
  }

  /** Applies `weir counter credit`, with `--quota-only` if `maySupplyLimit`, or `weir counter reset` if `hits` is Infinity. */
  credit(entries: readonly Entry[], hits: number): void {
    if (!this.maySupplyLimit(entries))
      for (const limit of this.#match(entries, () => 0).fileLimits) this.usage.credit(limit, hits);
    const creditAll = (state: Counters, choose: Choose): Counters => {
      const { fileLimits, supplied } = this.#match(entries, choose);
      const next = new Map(state);
      for (const limit of supplied === null ? fileLimits : [...fileLimits, supplied]) {
        const counter = readCounter(state, limit, this.#context.now, choose);
        const credited = Math.min(hits, readCount(counter, limit, this.#context.now));
        next.set(limit.counterId, removeHits(counter, limit, credited, this.#context.now));
        if (isPaid(limit)) takeReturned(next, limit, Infinity, this.#context.now);
        if (hits === Infinity && limit.lockoutMs > 0)
          next.set(getLockoutId(limit, this.#context.settings), EMPTY);
        if (credited > 0) for (const cache of this.#caches) cache.credit(limit);
      }
      return next;
    };
    this.#setStates(
      this.#states.flatMap((state) => [...explore((choose) => creditAll(state, choose))]),
    );
  }

  /** Matches a descriptor that an operator names, with the limit that requests have supplied for it. */
  #match(entries: readonly Entry[], choose: Choose): Match {
    const supplied = this.#supplied.get(formatEntries(stripBillingDay(entries)));
    const isKnown =
      supplied !== undefined && (this.#context.now < supplied.keptUntil || choose(2) === 1);
    return this.#context.matcher.match(entries, isKnown ? supplied.limit : undefined);
  }

  #recordSupplied({ descriptors }: Call, { matches }: Plan): void {
    for (const [index, { entries, limit }] of descriptors.entries()) {
      if (limit === undefined) continue;
      const id = formatEntries(stripBillingDay(entries));
      const last = this.#supplied.get(id);
      // Requests with different billing days have different windows, and any of them can be recorded last.
      const earlier = last?.suppliedAt === this.#context.now ? last.keptUntil : Infinity;
      const keptUntil = Math.min(earlier, matches[index]?.supplied?.window.end ?? 0);
      this.#supplied.set(id, { limit, suppliedAt: this.#context.now, keptUntil });
    }
  }

  #change(change: Partial<Pick<PlanContext, 'operator' | 'now'>>): void {
    const context = { ...this.#context, ...change };
    this.#context = { ...context, matcher: new Matcher(context) };
  }

  #setStates(states: readonly Counters[]): void {
    const differing = [...findDifferingCounters(states)];
    const describe = (state: Counters): string =>
      JSON.stringify(differing.map((id) => state.get(id)));
    this.#states = [...new Map(states.map((state) => [describe(state), state])).values()];
  }
}

function findDifferingCounters([first, ...others]: readonly Counters[]): Set<string> {
  const differing = new Set<string>();
  for (const state of others) {
    for (const id of first?.keys() ?? []) if (!state.has(id)) differing.add(id);
    for (const [id, counter] of state) {
      if (!differing.has(id) && !isDeepStrictEqual(counter, first?.get(id))) differing.add(id);
    }
  }
  return differing;
}

/** Runs `compute` once for every sequence of choices that it can make. The first run takes each first option. */
function* explore<T>(compute: (choose: Choose) => T): Generator<T> {
  const pending: number[][] = [[]];
  for (const path of pending) {
    let depth = 0;
    yield compute((options) => {
      if (options <= 1) return 0;
      if (depth === path.length) {
        for (let option = 1; option < options; option += 1) pending.push([...path, option]);
        path.push(0);
      }
      depth += 1;
      return path[depth - 1] as number;
    });
  }
}

/** Returns the candidates for which `format` can produce `actual`. Throws a MismatchError if there are none. */
function keepMatching<T>(
  candidates: readonly T[],
  actual: readonly string[],
  format: (candidate: T, choose: Choose) => readonly string[],
): T[] {
  const matching = candidates.filter((candidate) => {
    for (const expected of explore((choose) => format(candidate, choose))) {
      if (matchesLines(expected, actual)) return true;
    }
    return false;
  });
  if (matching.length > 0) return matching;
  throw new MismatchError(
    format(candidates[0] as T, () => 0),
    actual,
  );
}
