/**
 * Reads remembered counts from the store again after an operator's reset, credit or lift. Otherwise the over-limit
 * cache would keep rejecting the client, and so would the known lockouts and the local fallback in the next outage.
 * No request waits for these reads.
 */
import { createLimit } from '../../core/rules/limit.ts';
import type { DurationMs } from '../../core/time.ts';
import type { CounterStore, RememberedCount, RememberedCounts } from '../counter-store.ts';
import { createMarkerCharge, MarkerCall } from '../markers.ts';

/** All processes reread at the same time, so small, spaced batches keep Redis from delaying requests. */
const BATCH_SIZE = 10;
const BATCH_INTERVAL_MS: DurationMs = 10;
/** After an outage of an hour, the remaining keys wait for the next announcement. */
const RETRIES_MAX = 3600;
const RETRY_INTERVAL_MS: DurationMs = 1000;

export interface RereaderOptions {
  readonly store: Pick<CounterStore, 'charge'>;
  /** Waits, and resolves to false if the process is shutting down. */
  readonly pause: (ms: DurationMs) => Promise<boolean>;
}

export class Rereader {
  readonly #sources: readonly RememberedCounts[];
  readonly #options: RereaderOptions;
  /** Announced keys, which go first. Each is remembered by a source, so the sources' maximums apply. */
  readonly #keys = new Set<string>();
  /** The sources whose keys must all be read. Requests during a source's scan share one further scan. */
  readonly #unscanned = new Set<RememberedCounts>();
  /** One per source. An earlier source goes first. */
  readonly #scans: readonly Iterator<string | undefined, never>[];
  /** These go last, because the failure may affect only one key or one server. */
  readonly #failedKeys = new Set<string>();
  #isRunning = false;

  constructor(sources: readonly RememberedCounts[], options: RereaderOptions) {
    this.#sources = sources;
    this.#scans = sources.map((source) => this.#scan(source));
    this.#options = options;
  }

  /** Rereads the given keys, and every key of the `scanned` sources. A call during a run only adds to that run. */
  async run(keys: readonly string[], scanned: readonly RememberedCounts[] = []): Promise<void> {
    for (const key of keys) if (this.#recall(key).length > 0) this.#keys.add(key);
    for (const source of scanned) this.#unscanned.add(source);
    if (this.#isRunning) return;
    this.#isRunning = true;
    for (let retries = 0; retries <= RETRIES_MAX;) {
      const batch = Array.from({ length: BATCH_SIZE }, () => this.#takeKey() ?? []).flat();
      if (batch.length === 0) break;
      const isOutage = await this.#read(batch.flatMap((key) => this.#recall(key)));
      retries = isOutage ? retries + 1 : 0;
      if (!(await this.#options.pause(isOutage ? RETRY_INTERVAL_MS : BATCH_INTERVAL_MS))) break;
    }
    this.#isRunning = false;
  }

  #recall(key: string): RememberedCount[] {
    return this.#sources.flatMap((source) => source.recall(key));
  }

  *#scan(source: RememberedCounts): Generator<string | undefined, never> {
    for (;;) yield* this.#unscanned.delete(source) ? source.listKeys() : [undefined];
  }

  #takeKey(): string | undefined {
    let key = takeFirst(this.#keys);
    for (const scan of this.#scans) key ??= scan.next().value;
    return key ?? takeFirst(this.#failedKeys);
  }

  /** Resolves to true if every read failed. Each has its own group, so that a failed server does not fail the others. */
  async #read(counts: readonly RememberedCount[]): Promise<boolean> {
    if (counts.length === 0) return false;
    const calls = counts.map(({ key, scope = '', limit, onReread }) => {
      const name = { key, scope, suffix: key.slice(scope.length) };
      // A failure mode's reading would say nothing about the stored count.
      const strictLimit = createLimit({ ...limit, failureMode: 'error' });
      const read = createMarkerCharge({ ...name, limit: strictLimit, hits: 0 });
      return Object.assign(new MarkerCall('', [read], 0), { isBackground: true, read, onReread });
    });
    await new Promise((onComplete) => this.#options.store.charge(calls, { onComplete }));
    for (const { failure, read, onReread } of calls) {
      if (failure !== null) this.#failedKeys.add(read.key);
      else onReread?.(read.after, (key) => this.#keys.add(key));
    }
    return calls.every(({ failure }) => failure !== null);
  }
}

function takeFirst<T>(items: Set<T>): T | undefined {
  const [first] = items;
  if (first !== undefined) items.delete(first);
  return first;
}
