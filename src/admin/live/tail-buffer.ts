/** Buffers decisions for one `weir tail` and tracks the ones that were lost. */

import { measureEntries } from '../../core/rules/request.ts';
import type { DurationMs, MonotonicMs } from '../../core/time.ts';
import type { SampledDecision } from '../replica/live.ts';
import type { LiveMessage } from './live-channel.ts';

const DECISIONS_MAX = 5000;
/** The buffer is also full once its descriptors have this size. */
const CHARACTERS_MAX = 4_000_000;
const GAPS_MAX = 10;
/** At most this many sending replicas are tracked. The one that has been silent the longest is evicted first. */
const SENDERS_MAX = 2000;
/** A sender that is silent this long may have stopped sampling, so the number of lost decisions is unknown. */
const SILENCE_MAX_MS: DurationMs = 3000;

export interface TailPage {
  readonly decisions: readonly (SampledDecision & { readonly replica: string })[];
  /** The number of matching decisions that were dropped. */
  readonly leftOut: number;
  /** Reasons why an unknown number of further decisions may be missing. */
  readonly gaps: readonly string[];
  readonly isNewListener: boolean;
  /** The IDs of the other replicas that have ever sent a message for this tail. */
  readonly senders: readonly string[];
}

export class TailBuffer {
  #decisions: TailPage['decisions'][number][] = [];
  #characters = 0;
  #dropped = 0;
  readonly #gaps = new Set<string>();
  /** Per sending replica: the running total of matched decisions in its last message, and when that message arrived. */
  readonly #senders = new Map<
    string,
    { readonly matched: number; readonly receivedAt: MonotonicMs }
  >();

  readonly #isCapture: boolean;

  constructor(isCapture = false) {
    this.#isCapture = isCapture;
  }

  receive(
    { name, id = name, answer: sample, matched }: LiveMessage,
    tailId: string,
    now: MonotonicMs,
  ): void {
    const sampled = sample.decisions[tailId] ?? [];
    const buffered = this.#append(sampled, name);
    const matchedInMessage = sampled.length + (sample.leftOut[tailId] ?? 0);
    const total = matched?.[tailId];
    if (total === null) this.addGap(`${name} serves too many tails`);
    const cannotCapture = this.#isCapture && sampled.length === 0 && matchedInMessage > 0;
    if (cannotCapture) this.addGap(`${name} cannot sample requests, because it hashes values`);
    const previous = this.#senders.get(id);
    // If earlier messages were lost, the sender's total has grown by more than this message accounts for.
    const matchedSincePrevious = (total ?? 0) - (previous?.matched ?? 0);
    if (!cannotCapture)
      this.#dropped += Math.max(matchedInMessage, matchedSincePrevious) - buffered;
    if (previous !== undefined && now - previous.receivedAt > SILENCE_MAX_MS) {
      this.addGap(`${name} did not report for ${Math.round((now - previous.receivedAt) / 1000)} s`);
    }
    this.#senders.delete(id);
    this.#senders.set(id, { matched: total ?? 0, receivedAt: now });
    if (this.#senders.size > SENDERS_MAX)
      this.#senders.delete(this.#senders.keys().next().value ?? id);
  }

  /** Returns how many of the decisions fit. */
  #append(decisions: readonly SampledDecision[], replica: string): number {
    const lengthBefore = this.#decisions.length;
    for (const decision of decisions) {
      if (this.#decisions.length >= DECISIONS_MAX || this.#characters >= CHARACTERS_MAX) break;
      this.#decisions.push({ ...decision, replica });
      this.#characters += measureEntries(decision.requests?.descriptors ?? decision.counters);
    }
    return this.#decisions.length - lengthBefore;
  }

  addGap(cause: string): void {
    if (this.#gaps.size < GAPS_MAX) this.#gaps.add(cause);
  }

  /** Returns everything since the previous call. */
  take(): TailPage {
    const page = {
      decisions: this.#decisions,
      leftOut: this.#dropped,
      gaps: [...this.#gaps],
      isNewListener: false,
      senders: [...this.#senders.keys()],
    };
    this.#decisions = [];
    this.#characters = 0;
    this.#dropped = 0;
    this.#gaps.clear();
    return page;
  }
}
