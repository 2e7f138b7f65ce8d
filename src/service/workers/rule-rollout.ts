/**
 * Rolls out a rule set in two phases: every worker compiles it, then a commit message activates it in all of them.
 * Normally, the workers' rules differ only while that message is in transit. If a worker misses the deadline for
 * compiling, the others activate the set without waiting. The late worker follows when it is ready, and the rules
 * version metric shows the lag.
 */
import type { DurationMs } from '../../core/time.ts';
import { NO_RULES, type RetainedRuleSet } from './retained-rules.ts';

/** 100,000 rules compile in 1 s on an idle core. A hung worker is killed before this deadline. */
const COMPILE_MS_MAX = 10_000;

export interface RuleReceiver {
  /** Sends the parts of the set that the worker lacks. The worker replies with `ready`. */
  sendRules(set: RetainedRuleSet): void;
  commit(version: number): void;
  /** Tells the worker that the supervisor's first load of limits is complete, even if it found no rules. */
  markInitialized(): void;
}

export interface RuleRolloutOptions {
  /** Called after the commit. `lateWorkers` is the number of workers that were not ready. */
  readonly onCommitted: (version: number, lateWorkers: number) => void;
  readonly timeoutMs?: DurationMs;
}

export class RuleRollout {
  readonly #options: RuleRolloutOptions;
  /** The latest version that each worker has compiled, or -1. */
  readonly #readyVersions = new Map<RuleReceiver, number>();
  #targetSet: RetainedRuleSet = NO_RULES;
  /** The newest set that arrived during the current rollout. */
  #queuedSet: RetainedRuleSet | null = null;
  #isCommitted = true;
  #isInitialized = false;
  #timer: NodeJS.Timeout | undefined;

  constructor(options: RuleRolloutOptions) {
    this.#options = options;
  }

  /** Starts rolling out the set, or queues it if a rollout is in progress. */
  offer(set: RetainedRuleSet): void {
    if (!this.#isCommitted) {
      this.#queuedSet = set;
      return;
    }
    this.#targetSet = set;
    this.#isCommitted = false;
    this.#timer = setTimeout(() => this.#commitAll(), this.#options.timeoutMs ?? COMPILE_MS_MAX);
    for (const worker of this.#readyVersions.keys()) worker.sendRules(set);
    this.#commitIfAllReady();
  }

  /** Records that the first load of limits is complete. Each worker is notified once it has the current rules. */
  markInitialized(): void {
    this.#isInitialized = true;
    if (!this.#isCommitted) return;
    for (const [worker, version] of this.#readyVersions) {
      if (version === this.#targetSet.version) worker.markInitialized();
    }
  }

  join(worker: RuleReceiver): void {
    this.#readyVersions.set(worker, -1);
    worker.sendRules(this.#targetSet);
  }

  leave(worker: RuleReceiver): void {
    this.#readyVersions.delete(worker);
    this.#commitIfAllReady();
  }

  markReady(worker: RuleReceiver, version: number): void {
    this.#readyVersions.set(worker, version);
    if (version !== this.#targetSet.version) return;
    if (this.#isCommitted) this.#commit(worker);
    else this.#commitIfAllReady();
  }

  close(): void {
    clearTimeout(this.#timer);
  }

  #commitIfAllReady(): void {
    if (this.#isCommitted) return;
    const { version } = this.#targetSet;
    if ([...this.#readyVersions.values()].every((readyVersion) => readyVersion === version))
      this.#commitAll();
  }

  #commit(worker: RuleReceiver): void {
    worker.commit(this.#targetSet.version);
    if (this.#isInitialized) worker.markInitialized();
  }

  #commitAll(): void {
    clearTimeout(this.#timer);
    this.#isCommitted = true;
    const { version } = this.#targetSet;
    let lateWorkers = 0;
    for (const [worker, ready] of this.#readyVersions) {
      if (ready === version) this.#commit(worker);
      else lateWorkers += 1;
    }
    this.#options.onCommitted(version, lateWorkers);
    const next = this.#queuedSet;
    this.#queuedSet = null;
    if (next !== null) this.offer(next);
  }
}
