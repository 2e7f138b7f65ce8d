/**
 * Delays, reorders, duplicates and drops messages. Cuts and latency are per link and direction; the other faults are
 * global.
 */
import type { Random } from '../quota/ledger/support/random.ts';
import type { EventQueue } from './event-queue.ts';
import type { Machine } from './machine.ts';

/** The minimum delay and the jitter of a healthy network. */
const DELAY_MS_MIN = 0.1;
const SPREAD_MS = 2;
/** The maximum extra delay of a duplicate. */
const COPY_MS_MAX = 3000;

export class Network {
  readonly #queue: EventQueue;
  readonly #random: Random;
  readonly #machines: number;
  /** Per link: the true time until which it is cut, and its extra latency. */
  readonly #cutUntil: Float64Array;
  readonly #lagMs: Float64Array;
  loss = 0;
  /** The loss rate of appends, which leaves short terms with entries on few disks. */
  appendLoss = 0;
  duplicates = 0;
  spreadMs = SPREAD_MS;
  lost = 0;

  constructor(queue: EventQueue, random: Random, machines: number) {
    this.#queue = queue;
    this.#random = random;
    this.#machines = machines;
    this.#cutUntil = new Float64Array(machines * machines);
    this.#lagMs = new Float64Array(machines * machines);
  }

  /** `deliver` runs in whichever process the machine has on arrival. */
  send(from: Machine, to: Machine, deliver: () => void): void {
    if (from === to) {
      this.#queue.after(0, () => to.run(deliver));
      return;
    }
    const link = from.index * this.#machines + to.index;
    const isLost = this.loss > 0 && this.#random.isTrue(this.loss);
    if (isLost || this.#queue.now < this.#cutUntil[link]!) {
      this.lost += 1;
      return;
    }
    const delay = DELAY_MS_MIN + this.#lagMs[link]! + this.#random.next() * this.spreadMs;
    this.#queue.after(delay, () => to.run(deliver));
    if (this.duplicates > 0 && this.#random.isTrue(this.duplicates)) {
      // Most duplicates arrive quickly, as after a broken connection.
      const late = this.#random.isTrue(0.7) ? 2 : this.#random.between(0, COPY_MS_MAX);
      this.#queue.after(delay + late, () => to.run(deliver));
    }
  }

  losesAppend(): boolean {
    return this.appendLoss > 0 && this.#random.isTrue(this.appendLoss);
  }

  /** Drops messages from `from` to `to` for `ms`. */
  cut(from: number, to: number, ms: number): void {
    const link = from * this.#machines + to;
    this.#cutUntil[link] = Math.max(this.#cutUntil[link]!, this.#queue.now + ms);
  }

  /** Sets the extra latency in both directions. */
  slow(a: number, b: number, lagMs: number): void {
    this.#lagMs[a * this.#machines + b] = lagMs;
    this.#lagMs[b * this.#machines + a] = lagMs;
  }

  /** Restores the default jitter. */
  resetJitter(): void {
    this.spreadMs = SPREAD_MS;
  }

  heal(): void {
    this.#cutUntil.fill(0);
    this.#lagMs.fill(0);
    this.loss = 0;
    this.appendLoss = 0;
    this.duplicates = 0;
    this.resetJitter();
  }
}
