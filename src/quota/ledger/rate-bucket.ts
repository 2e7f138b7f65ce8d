/**
 * A token bucket in integer arithmetic, for a replica's share of a rate quota. It never rounds, so the rate does not
 * drift however often it is read.
 *
 * It starts empty. Otherwise, burst capacity that moves from one replica to another could be spent by both.
 */
export class RateBucket {
  readonly #unitMs: number;
  #rate: number;
  #burst: number;
  #tokens = 0;
  /** Progress toward the next token, in units of 1/`unitMs` of a token. */
  #fraction = 0;
  #refilledAt: number;

  /**
   * `rate` (per `unitMs`) and `burst` are integers below 2^32. `unitMs` is at most a day. All times are integer
   * milliseconds.
   */
  constructor(unitMs: number, { rate, burst }: RateShareSize, now: number) {
    this.#unitMs = unitMs;
    this.#rate = rate;
    this.#burst = burst;
    this.#refilledAt = now;
  }

  get tokens(): number {
    return this.#tokens;
  }

  get size(): RateShareSize {
    return { rate: this.#rate, burst: this.#burst };
  }

  get rate(): number {
    return this.#rate;
  }

  get burst(): number {
    return this.#burst;
  }

  /** Takes `hits` tokens or none. A time earlier than the last call adds no tokens. */
  take(hits: number, now: number): boolean {
    this.#refill(now);
    if (hits > this.#tokens) return false;
    this.#tokens -= hits;
    return true;
  }

  /** Adds tokens, up to the burst. */
  add(hits: number, now: number): void {
    this.#refill(now);
    this.#tokens += hits;
    this.#cap();
  }

  /** Accrues tokens at the old rate up to `now`, then applies the new size. */
  resize({ rate, burst }: RateShareSize, now: number): void {
    this.#refill(now);
    this.#rate = rate;
    this.#burst = burst;
    this.#cap();
  }

  clear(now: number): void {
    this.#tokens = 0;
    this.#fraction = 0;
    this.#refilledAt = now;
  }

  /** Returns the time from the last refill until `hits` tokens are available, or Infinity if they never will be. */
  computeWaitMs(hits: number): number {
    const missing = hits - this.#tokens;
    if (missing <= 0) return 0;
    if (hits > this.#burst || this.#rate === 0) return Infinity;
    return Math.ceil((missing * this.#unitMs - this.#fraction) / this.#rate);
  }

  #refill(now: number): void {
    const elapsed = now - this.#refilledAt;
    if (elapsed <= 0) return;
    this.#refilledAt = now;
    const partialMs = elapsed % this.#unitMs;
    const wholeUnits = (elapsed - partialMs) / this.#unitMs;
    // Split the rate into perMs × unitMs + remainder. Each product then stays below 2^53, where integers are exact.
    const rateRemainder = this.#rate % this.#unitMs;
    const perMs = (this.#rate - rateRemainder) / this.#unitMs;
    const fraction = partialMs * rateRemainder + this.#fraction;
    this.#fraction = fraction % this.#unitMs;
    const gained = partialMs * perMs + (fraction - this.#fraction) / this.#unitMs;
    this.#tokens += Math.min(this.#burst, wholeUnits * this.#rate + gained);
    this.#cap();
  }

  #cap(): void {
    if (this.#tokens < this.#burst) return;
    this.#tokens = this.#burst;
    this.#fraction = 0;
  }
}

/** A replica's part of a rate quota: hits per unit and burst size, both integers. */
export interface RateShareSize {
  readonly rate: number;
  readonly burst: number;
}
