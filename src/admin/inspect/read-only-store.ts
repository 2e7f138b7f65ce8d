/** A counter store for previews. It reads the real counters, and reports them as if its charges had been applied. */
import type { DomainRules } from '../../core/rules/domain-rules.ts';
import type { Descriptor, LimitOverride } from '../../core/rules/request.ts';
import type { DurationMs } from '../../core/time.ts';
import { Check } from '../../core/verdict/check.ts';
import { isOver } from '../../core/verdict/reading.ts';
import { computeHitTtlMs } from '../../counters/memory/sliding-window.ts';
import { chargeLevel } from '../../counters/memory/token-bucket.ts';
import {
  type ChargeGroup,
  type ChargeListener,
  ChargePolicy,
  type CounterStore,
} from '../../limiter/counter-store.ts';
import type { RequestLimitLog } from '../../limiter/request-limits.ts';
import { monotonicNow, wallNow } from '../../runtime/clocks.ts';
import { awaitWithin } from '../../runtime/waits.ts';
import { chargeCheck } from './descriptor-checks.ts';

/** All reads of one query share this time, so that a Redis outage does not hold up a change. */
export const READS_MS_MAX: DurationMs = 2000;

interface LiveSources {
  readonly store: Pick<CounterStore, 'charge'>;
  readonly requestLimits: Pick<RequestLimitLog, 'find'>;
}

/** The reads of one query. Each counter is read once, so all states and the explanation have the same counts. */
export class Reads {
  readonly #live: LiveSources;
  readonly #deadline = monotonicNow() + READS_MS_MAX;
  readonly #started = new Map<string, Promise<unknown>>();

  constructor(live: LiveSources) {
    this.#live = live;
  }

  find(rules: DomainRules, descriptor: Descriptor): Promise<LimitOverride[]> {
    const find = () => this.#live.requestLimits.find(rules, descriptor);
    return this.#once(rules.identify(descriptor), find);
  }

  /** Only reads, whatever the hits of the charges. */
  charge(groups: readonly ChargeGroup[], listener: ChargeListener): void {
    const fill = async (check: Check): Promise<void> => {
      const { before, after, left, resetMs } = await this.readCounter(check, false);
      Object.assign(check, { before, after, left, resetMs });
    };
    chargeEach(groups, listener, ({ charges }) => Promise.all((charges as Check[]).map(fill)));
  }

  /** Runs `read` once for each ID. Rejects if it fails or misses the deadline. */
  #once<T extends object>(id: string, read: () => Promise<T>): Promise<T> {
    const run = async (): Promise<T> => {
      const remainingMs = this.#deadline - monotonicNow();
      const result = remainingMs > 0 ? await awaitWithin(read(), remainingMs) : undefined;
      if (result === undefined) throw new Error(`no reply from Redis in ${READS_MS_MAX} ms`);
      return result;
    };
    return this.#started.getOrInsertComputed(id, run) as Promise<T>;
  }

  /** With `requiresQuota`, an exhausted counter reports when a hit fits, and otherwise when all quota is back. */
  readCounter({ key, scope, suffix, limit }: Check, requiresQuota: boolean): Promise<Check> {
    const { id, meter } = limit.window;
    return this.#once(
      [id, meter?.requests, meter?.capacity, requiresQuota, key].join(),
      async () => {
        const read = Object.assign(new Check(), { key, scope, suffix, limit, requiresQuota });
        const error = await chargeCheck(read, this.#live.store);
        if (error !== null) throw new Error(error);
        return read;
      },
    );
  }
}

function chargeEach(
  groups: readonly ChargeGroup[],
  listener: ChargeListener,
  charge: (group: ChargeGroup) => Promise<unknown>,
): void {
  const charged = groups.map((group) =>
    charge(group).catch(({ message: text }: Error) => {
      group.failure = { code: 'unavailable', text };
    }),
  );
  void Promise.all(charged).then(() => listener.onComplete(groups));
}

/** Remembers refunds, so that later charges see a proposed credit or lift. Other charges are forgotten. */
export class ReadOnlyStore {
  readonly #reads: Reads;
  readonly #refunds = new Map<string, number>();

  constructor(reads: Reads) {
    this.#reads = reads;
  }

  charge(groups: readonly ChargeGroup[], listener: ChargeListener): void {
    chargeEach(groups, listener, (group) => this.#chargeGroup(group));
  }

  async #chargeGroup({ charges, policy, isForcedLocal }: ChargeGroup): Promise<void> {
    const checks = charges as readonly Check[];
    // Each replica has its own count in a `local` domain. Reading a leased limit would lease a share.
    if (isForcedLocal || checks.some(({ limit }) => limit.isLeased))
      throw new Error('the count is not shared');
    await Promise.all(checks.map((check) => this.#fill(check, true)));
    if (
      policy === ChargePolicy.ALL_OR_NOTHING &&
      checks.some((check) => check.isBinding && isOver(check))
    )
      await Promise.all(
        checks.filter((check) => !isOver(check)).map((check) => this.#fill(check, false)),
      );
  }

  async #fill(charge: Check, shouldApply: boolean): Promise<void> {
    const { limit, isRefund, requiresQuota } = charge;
    const { id, meter, lengthMs } = limit.window;
    const hits = shouldApply ? charge.hits : 0;
    const isSliding = meter?.algorithm === 'sliding_window';
    const read = await this.#reads.readCounter(charge, isSliding);
    const refunded = this.#refunds.get(`${id},${charge.key}`) ?? 0;
    if (isRefund) this.#refunds.set(`${id},${charge.key}`, refunded + hits);
    if (meter?.algorithm === 'token_bucket') {
      // The time until the bucket is empty gives its exact level, unless it does not drain.
      const level = Math.min(read.resetMs * meter.requests || Infinity, read.before * lengthMs);
      chargeLevel(charge, Math.max(0, level - refunded * lengthMs), shouldApply);
      return;
    }
    charge.before = Math.max(0, read.before - refunded);
    const added = requiresQuota && charge.before >= limit.capacity ? 1 : hits;
    charge.after = Math.max(0, charge.before + (isRefund ? -hits : added));
    const isAdded = charge.after > charge.before && !isOver(charge);
    charge.resetMs = isSliding && isAdded ? computeHitTtlMs(limit.window, wallNow()) : read.resetMs;
  }
}
