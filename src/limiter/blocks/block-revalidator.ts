/**
 * Reads the remembered lockouts from the store again after an operator has lifted some. Otherwise this process would
 * enforce a lifted lockout during the next outage, unless the client had sent it a request in between.
 */
import type { DurationMs, MonotonicMs } from '../../core/time.ts';
import type { Check } from '../../core/verdict/check.ts';
import type { CounterStore } from '../counter-store.ts';
import { createMarkerCharge, MarkerCall } from '../markers.ts';
import { createBlockCharge, readRemainingMs } from './block-marker.ts';
import type { KnownBlocks } from './known-blocks.ts';

/** All processes revalidate at the same time, so small, spaced batches keep Redis from delaying requests. */
const BATCH_SIZE = 10;
const BATCH_INTERVAL_MS: DurationMs = 10;
/** A pass survives an outage of an hour. */
const RETRIES_MAX = 3600;
const RETRY_INTERVAL_MS: DurationMs = 1000;

/** Waits, and resolves to false if the process is shutting down. */
export type Pause = (ms: DurationMs) => Promise<boolean>;

interface RevalidatorOptions {
  readonly store: Pick<CounterStore, 'charge'>;
  readonly monotonicNow: () => MonotonicMs;
}

export class BlockRevalidator {
  readonly #known: KnownBlocks;
  readonly #options: RevalidatorOptions;
  #isRunning = false;
  #needsPass = false;

  constructor(known: KnownBlocks, options: RevalidatorOptions) {
    this.#known = known;
    this.#options = options;
  }

  /** Calls during a pass share one further pass, because they may concern lockouts that have already been read. */
  async run(pause: Pause): Promise<void> {
    this.#needsPass = true;
    if (this.#isRunning) return;
    this.#isRunning = true;
    while (this.#needsPass) {
      this.#needsPass = false;
      await this.#runPass(pause);
    }
    this.#isRunning = false;
  }

  async #runPass(pause: Pause): Promise<void> {
    const keys = this.#known.listKeys();
    let retries = 0;
    while (keys.length > 0) {
      // The newest come first, because expired lockouts collect at the other end.
      const batch = keys.splice(-BATCH_SIZE);
      const isRead = await this.#revalidate(batch);
      if (!isRead) {
        if (this.#needsPass || retries === RETRIES_MAX) return;
        retries += 1;
        // The failure may affect only one key or one server, so the other batches go first.
        keys.unshift(...batch);
      }
      if (!(await pause(isRead ? BATCH_INTERVAL_MS : RETRY_INTERVAL_MS))) return;
    }
  }

  /** Resolves to false if the store failed. */
  async #revalidate(keys: readonly string[]): Promise<boolean> {
    const now = this.#options.monotonicNow();
    const blocks = keys.flatMap((key) => {
      const block = this.#known.find(key, now);
      if (block?.counter === undefined) return [];
      const { counter } = block;
      return { block, counter, marker: createBlockCharge(key, counter.limit.blockMs, 0) };
    });
    if (!(await this.#read(blocks.map(({ marker }) => marker)))) return false;
    const lifted = blocks.filter(({ marker }) => readRemainingMs(marker) === 0);
    // The local fallback continues from a counter's last reading, so it would start a new lockout despite a reset.
    const counters = lifted.map(({ counter }) =>
      createMarkerCharge({
        ...counter,
        limit: { ...counter.limit, failureMode: 'error' },
        hits: 0,
      }),
    );
    if (!(await this.#read(counters))) return false;
    for (const { block, marker } of lifted) {
      // A request may have started a new lockout during the reads.
      if (this.#known.find(marker.key, now) === block) this.#known.forget(marker.key);
    }
    return true;
  }

  /** Writes the readings into `checks`. Resolves to false if the store failed. */
  #read(checks: readonly Check[]): Promise<boolean> {
    if (checks.length === 0) return Promise.resolve(true);
    const call = new MarkerCall('', checks, 0);
    return new Promise((resolve) => {
      this.#options.store.charge([call], { onComplete: () => resolve(call.failure === null) });
    });
  }
}
