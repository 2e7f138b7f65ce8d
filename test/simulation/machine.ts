/**
 * A machine with one process and its own clocks. A stalled or suspended process runs its actions later, in order.
 * Actions for a dead process are dropped.
 */
import type { Moment } from '../../src/quota/ledger/lease-clock.ts';
import type { Clocks } from '../../src/quota/peers/clocks.ts';
import type { Action, EventQueue } from './event-queue.ts';
import { type Slew, SlewedClock } from './slewed-clock.ts';

export interface ClockSetting {
  readonly slew: Slew;
  readonly start: number;
  readonly wallOff: number;
  /** A machine can either be suspended or have its wall clock set. With both, a suspend could be undetectable. */
  readonly canSleep: boolean;
}

export class Machine {
  readonly index: number;
  readonly name: string;
  readonly #queue: EventQueue;
  readonly #clock: SlewedClock;
  readonly canSleep: boolean;
  isUp = false;
  isAsleep = false;
  /** Identifies the current process. Incremented on each start and crash. */
  generation = 0;
  /** The true time until which the process is blocked. */
  busyUntil = 0;
  /** The stall that follows the next lease request, or 0. */
  stallAfterRequestMs = 0;
  /** The true time at which the last host pause ended. The machine cannot detect such a pause. */
  pausedUntil = -Infinity;
  #isPaused = false;
  #wallMoved = 0;
  /** Actions deferred while the process is blocked, in order. */
  #waiting: Action[] = [];

  constructor(queue: EventQueue, index: number, setting: ClockSetting) {
    const { slew, start, wallOff, canSleep } = setting;
    this.#queue = queue;
    this.index = index;
    this.name = `m${index}`;
    this.canSleep = canSleep;
    this.#clock = new SlewedClock(slew, start, wallOff);
  }

  /** The current time on this machine's clocks. */
  get moment(): Moment {
    return this.#clock.at(this.#queue.now);
  }

  /** For components that read clocks themselves. */
  get clocks(): Clocks {
    return {
      monotonic: () => this.moment.at,
      wall: () => this.moment.wall,
      random: () => 0.5,
    };
  }

  get isBusy(): boolean {
    return this.#queue.now < this.busyUntil;
  }

  /** Returns the true time at which the monotonic clock reaches `at`, rounded up, assuming no suspend. */
  toTrueTime(at: number): number {
    if (at === Infinity) return Infinity;
    const ms = at - this.moment.at;
    const { now } = this.#queue;
    // A tiny duration can round to 0, and its timer would then fire forever without reaching `at`.
    return ms <= 0 ? now : now + Math.max(1, Math.ceil(this.#clock.toTrueDuration(ms, now)));
  }

  /** Runs the action as soon as the process can, unless the process dies first. */
  run(action: Action, generation = this.generation): void | Promise<void> {
    if (!this.isUp || generation !== this.generation) return;
    if (!this.isBusy) return action();
    this.#waiting.push(() => this.run(action, generation));
  }

  /** Blocks the process while the clocks keep running. */
  stall(ms: number): void {
    this.busyUntil = this.#queue.now + ms;
    this.#queue.at(this.busyUntil, () => this.#resume());
  }

  /** Suspends the machine and its monotonic clock. A host pause also stops the wall clock. */
  sleep(ms: number, isByHost = false): void {
    this.stall(ms);
    this.isAsleep = true;
    this.#isPaused = isByHost;
    this.#clock.stop(this.#queue.now, isByHost);
    const until = this.busyUntil;
    this.#queue.at(until, () => {
      if (this.busyUntil === until) this.wake();
    });
  }

  wake(): void {
    this.busyUntil = Math.min(this.busyUntil, this.#queue.now);
    this.#queue.at(this.#queue.now, () => this.#resume());
    if (!this.isAsleep) return;
    this.isAsleep = false;
    this.#clock.resume(this.#queue.now);
    if (this.#isPaused) this.pausedUntil = this.#queue.now;
    this.#isPaused = false;
  }

  async #resume(): Promise<void> {
    if (this.isBusy || this.isAsleep) return;
    for (const action of this.#waiting.splice(0)) await action();
  }

  moveWall(byMs: number): void {
    this.#wallMoved += byMs;
    this.#clock.setWall(byMs);
  }

  /** Undoes all wall clock jumps, as a time service would. */
  correctWall(): void {
    if (this.#wallMoved !== 0) this.moveWall(-this.#wallMoved);
  }
}
