/**
 * Implements `block_for`. A request with such a limit takes up to three store calls:
 *
 *   read     finds the running blocks (block-marker.ts)
 *   charge   is the usual call, reduced to reads if the request is blocked (blocked-charges.ts)
 *   enforce  starts a block for each limit that has just rejected the request
 *
 * If the store fails, this process enforces the blocks that it remembers (known-blocks.ts), whatever the failure mode.
 * A block that starts from the local fallback's counts is never stored, because those counts can be outdated or
 * estimated.
 */
import type { DurationMs, MonotonicMs } from '../../core/time.ts';
import { type Check, isWorkDone } from '../../core/verdict/check.ts';
import { isOver } from '../../core/verdict/reading.ts';
import { computeCounterDelayMs } from '../../core/verdict/retry-delay.ts';
import { getRequestedHits } from '../costs.ts';
import type { CounterStore } from '../counter-store.ts';
import { type Decision, hasFailed, runGuarded } from '../decision.ts';
import type { CostInference } from '../inference/cost-inference.ts';
import { MarkerCall } from '../markers.ts';
import {
  type BlockKeyOptions,
  createBlockCharge,
  getBlockMs,
  readRemainingMs,
} from './block-marker.ts';
import {
  type Blockable,
  isPartOfPayment,
  isRejectedByBlock,
  listBlockable,
  withholdCharges,
} from './blocked-charges.ts';
import type { KnownBlock, KnownBlocks } from './known-blocks.ts';

/**
 * During overload, a block that was read within this time is not read again. So `weir counter reset` may take this long
 * to lift a block.
 */
const OVERLOAD_REREAD_MS: DurationMs = 1000;

export interface BlockOptions extends BlockKeyOptions {
  readonly store: Pick<CounterStore, 'charge'>;
  readonly monotonicNow: () => MonotonicMs;
  readonly isGlobalQuotaMode: boolean;
  readonly pressure?: { readonly isActive: boolean };
  /** Called once for each block, at the replica that starts it. During an outage, each replica starts its own. */
  readonly onBlockStarted?: (domain: string, check: Check, isShadow: boolean) => void;
}

export class Blocks {
  readonly #options: BlockOptions;
  readonly #known: KnownBlocks;
  readonly #inference: Pick<CostInference, 'prefetch'>;

  constructor(
    options: BlockOptions,
    inference: Pick<CostInference, 'prefetch'>,
    known: KnownBlocks,
  ) {
    this.#inference = inference;
    this.#options = options;
    this.#known = known;
  }

  /** Reads the request's blocks, and sets `decision.blocks`. `done` is also called if the store fails. */
  read(decision: Decision, done: () => void): void {
    const forced = decision.override?.forced;
    const isForced = forced === 'open' || forced === 'closed';
    const blocks = isForced ? null : listBlockable(decision, this.#options);
    if (blocks === null) {
      done();
      return;
    }
    decision.isForcedLocal = forced === 'local';
    decision.blocks = {
      withhold: () => withholdCharges(decision, blocks, this.#options.isGlobalQuotaMode),
      enforce: (onEnforced) => this.#enforce(decision, blocks, onEnforced),
    };
    let pendingReads = 2;
    const onRead = (): void => {
      pendingReads -= 1;
      if (pendingReads === 0) runGuarded(decision, done);
    };
    this.#inference.prefetch(decision, onRead);
    this.#readBlocks(decision, blocks, onRead);
  }

  /** Sets `remainingMs` and `source` of each block. */
  #readBlocks(decision: Decision, blocks: readonly Blockable[], done: () => void): void {
    const { monotonicNow, pressure, sharedKeyPrefix } = this.#options;
    const now = monotonicNow();
    // No block applies to a declared reported cost, which can only start one.
    const applicable = blocks.filter(({ check }) => check.cost !== 'reported');
    for (const block of applicable) {
      const known = this.#known.find(block.key, now);
      if (known === null) continue;
      block.remainingMs = Math.min(Math.ceil(known.endsAt - now), getBlockMs(block.check));
      if (pressure?.isActive === true && now - known.seenAt < OVERLOAD_REREAD_MS)
        block.source = 'overload';
    }
    const skipsStore = decision.isForcedLocal && sharedKeyPrefix !== undefined;
    const unread = skipsStore ? [] : applicable.filter(({ source }) => source !== 'overload');
    this.#chargeMarkers(decision, unread, 0, (markers) => {
      for (const [index, marker] of markers.entries())
        if (marker !== null) this.#applyReading(unread[index] as Blockable, marker);
      const isFailure = markers.includes(null);
      if (markers.length > 0) this.#known.recordRead(isFailure, now);
      if (isFailure) shortenDeadline(decision, monotonicNow());
      done();
    });
  }

  #applyReading(block: Blockable, marker: Check): void {
    const remainingMs = readRemainingMs(marker);
    // The store's block replaces the remembered one. If the store has none, the block has ended, has been lifted,
    // or was never stored.
    if (remainingMs === 0) this.#known.forget(block.key);
    block.remainingMs = remainingMs;
    block.source = 'store';
  }

  #enforce(decision: Decision, blocks: readonly Blockable[], done: () => void): void {
    const isRejected = isRejectedByBlock(blocks, this.#options.isGlobalQuotaMode);
    const starting = blocks.filter(
      (block) => (!isRejected || isWorkDone(block.check)) && startsBlock(decision, block),
    );
    // If the store has already failed this request, the response does not wait for the block to be written.
    const toWrite = starting.filter(
      ({ source, check }) => source === 'store' && check.degraded === null,
    );
    if (toWrite.length > 0) shortenDeadline(decision, this.#options.monotonicNow());
    this.#chargeMarkers(decision, toWrite, 1, (markers) => {
      for (const block of starting)
        this.#start(decision, block, markers[toWrite.indexOf(block)] ?? null);
      for (const block of blocks) {
        // The payment that starts a block is not subject to it.
        const isExempt = starting.includes(block) && isWorkDone(block.check);
        if (block.remainingMs > 0 && !isExempt) this.#markBlocked(decision, block);
      }
      done();
    });
  }

  /** `marker` is null if the block was not stored. The block then lasts only until the store responds again. */
  #start({ request, isForcedLocal }: Decision, block: Blockable, marker: Check | null): void {
    const { check, key, isShadow } = block;
    const now = this.#options.monotonicNow();
    // A concurrent request may have started the block first.
    const known = this.#known.find(key, now);
    if (marker !== null) block.remainingMs = readRemainingMs(marker);
    else block.remainingMs = known === null ? getBlockMs(check) : Math.ceil(known.endsAt - now);
    if (known === null) {
      const endsAt = now + block.remainingMs;
      const endsWithOutage = marker === null && !isForcedLocal;
      const counter = isForcedLocal ? undefined : copyCounter(check);
      this.#known.remember(key, {
        endsAt,
        retryAt: endsAt,
        seenAt: now,
        endsWithOutage,
        isGuess: check.isGuess,
        counter,
      });
    }
    if (marker === null ? known === null : marker.before === 0)
      this.#options.onBlockStarted?.(request.domain, check, isShadow);
    block.source = marker === null ? 'local' : 'store';
  }

  #markBlocked(decision: Decision, { check, index, key, remainingMs, source }: Blockable): void {
    const now = this.#options.monotonicNow();
    const hits = getRequestedHits(decision, index);
    const cost = hits === 0 && check.requiresQuota ? 1 : hits;
    // The client must wait for both the block and the counter. If it retried while the counter was still exhausted, it
    // would be blocked again.
    const counterMs =
      source === 'overload'
        ? (this.#known.find(key, now)?.retryAt ?? now) - now
        : computeCounterDelayMs(check, cost);
    check.resetMs = Math.max(remainingMs, counterMs);
    check.hits = hits;
    check.isBlocked = true;
    check.isGuess = source !== 'store' && this.#known.find(key, now)?.isGuess === true;
    if (source === 'store') {
      const retryAt = now + check.resetMs;
      const counter = copyCounter(check);
      this.#known.remember(key, { endsAt: now + remainingMs, retryAt, seenAt: now, counter });
    }
  }

  /** Charges the marker of each block. `proceed` receives the markers in order, with null for each that failed. */
  #chargeMarkers(
    decision: Decision,
    blocks: readonly Blockable[],
    hits: 0 | 1,
    proceed: (markers: readonly (Check | null)[]) => void,
  ): void {
    const { request, deadlineMs } = decision;
    const calls = blocks.map(({ key, check }) => {
      const marker = createBlockCharge(key, getBlockMs(check), hits);
      // A recovering circuit breaker passes only some calls to the store, but always those of `critical` limits. Their
      // markers need the same treatment.
      if (check.limit.isCritical) marker.limit = { ...marker.limit, isCritical: true };
      return new MarkerCall(request.domain, [marker], deadlineMs);
    });
    const onComplete = (): void => {
      const markers = calls.map(({ charges, failure }) =>
        failure === null ? (charges[0] as Check) : null,
      );
      runGuarded(decision, () => proceed(markers));
    };
    if (calls.length === 0) onComplete();
    else this.#options.store.charge(calls, { onComplete });
  }
}

/** The whole check would keep its rule and stats in memory after a reload. */
function copyCounter({ key, limit }: Check): KnownBlock['counter'] {
  return { key, limit };
}

/**
 * Gives the next store call half of the time that is left, so that the response still arrives well before Envoy gives
 * up and allows the request. This applies to the charge after a failed read, which may time out too. It also applies
 * to the write of a new lockout, which the client's next rejection repeats if it fails.
 */
function shortenDeadline(decision: Decision, now: MonotonicMs): void {
  if (decision.deadlineMs > now) decision.deadlineMs = (now + decision.deadlineMs) / 2;
}

/**
 * Only the client's own usage starts a block, so a rejection by a limit of 0 or by the failure mode `closed` does not.
 * A payment starts a block only if it uses up a limit with `charge: all`, as the last permitted failed login does.
 * The local fallback's estimate is not enough for that, because one payment can use up a replica's whole share.
 */
function startsBlock(decision: Decision, { check, index, remainingMs }: Blockable): boolean {
  const { before, after, limit, rule } = check;
  const isEarned = isWorkDone(check)
    ? rule?.countsRejected === true && before < limit.capacity && after >= limit.capacity
    : isOver(check) && !isPartOfPayment(decision, index);
  if (!isEarned || remainingMs > 0 || limit.capacity === 0) return false;
  if (check.degraded !== null)
    return decision.isForcedLocal || (limit.failureMode === 'local' && !isWorkDone(check));
  return !hasFailed(decision, check);
}
