/**
 * What one client has done, and what follows from that. Concurrent requests and outages make exact counts
 * unpredictable, so each counter has a lower and an upper bound.
 */
import { type Limit, type Rule, UNIT_MS } from './rules.ts';

/** A sliding window keeps hits for one extra slice, which is 5% of its length. */
const RETENTION_RATIO = 1.05;
const HISTORY_LINES_MAX = 30;

/** Requests that the client sent at the same time. */
export interface Burst {
  readonly sent: number;
  readonly allowed: number;
  readonly startedAt: number;
  /** Later than `startedAt` if a second ended while the requests were in flight. */
  readonly endedAt: number;
  /** The number of processes and the divisor of their shares, or null while Redis is healthy. */
  readonly outage: { readonly processes: number; readonly divisor: number } | null;
}

class Bounds {
  min = 0;
  max = 0;
  #updatedAt = 0;
  readonly #mayOverdraw: boolean;

  /** An overdrawn token bucket takes longer than its window to drain. */
  constructor(mayOverdraw: boolean) {
    this.#mayOverdraw = mayOverdraw;
  }

  /** Forgets the hits that may have expired (`min`) or must have expired (`max`). */
  advance({ unit, algorithm, capacity }: Limit, now: number): this {
    const [lengthMs, since] = [UNIT_MS[unit], this.#updatedAt];
    const isNewWindow = Math.floor(now / lengthMs) > Math.floor(since / lengthMs);
    const isFixed = algorithm === 'fixed_window';
    if (isFixed ? isNewWindow : now > since) this.min = 0;
    const windows = this.#mayOverdraw ? Math.max(1, this.max / capacity) : 1;
    if (isFixed ? isNewWindow : now - since > windows * lengthMs * RETENTION_RATIO) this.max = 0;
    this.#updatedAt = now;
    return this;
  }
}

interface ClientOptions {
  readonly isAllOrNothing: boolean;
  readonly isPrepaid: boolean;
  readonly usesModes: boolean;
}

export class Client {
  readonly name: string;
  /** The client sends one request at a time, as a CHECK and, if that is allowed, a CONSUME. */
  readonly usesModes: boolean;
  rule: Rule;
  /** All allowed requests. */
  delivered = 0;
  /** The body of the latest 429, whose delay tells a lockout from an exhausted counter. */
  lastRejection = '';
  /** The client has earned a lockout that may last until then. */
  #lockoutUntil = 0;
  #isNew = true;
  readonly #bounds = new Map<Limit['name'], Bounds>();
  readonly #history: string[] = [];
  readonly #options: ClientOptions;

  constructor(name: string, rule: Rule, options: ClientOptions) {
    this.usesModes = options.usesModes;
    this.name = name;
    this.rule = rule;
    this.#options = options;
  }

  get descriptor(): string {
    return `${this.rule.key}=${this.name}`;
  }

  listDescriptors(): string[] {
    const hasSide = this.rule.limits.some(({ name }) => name === 'side');
    return [this.descriptor, ...(hasSide ? [`${this.rule.key}-side=${this.name}`] : [])];
  }

  mayBeLockedOut(now: number): boolean {
    return now < this.#lockoutUntil;
  }

  /** Throws if the outcome breaks an invariant. */
  record(burst: Burst): void {
    const { sent, allowed, startedAt, endedAt, outage } = burst;
    this.note(startedAt, `${allowed} of ${sent} allowed${outage === null ? '' : ' in an outage'}`);
    if (outage === null) this.#checkHealthy(burst);
    else this.#checkOutage(burst, outage);
    this.#isNew = false;
    this.delivered += allowed;
    for (const limit of this.rule.limits) {
      const bounds = this.#getBounds(limit, startedAt);
      // Rejected hits can be on a counter until they are rolled back, but never on one that can start a lockout.
      // A rejected CHECK counts nothing, and starts no lockout.
      const isExact = this.usesModes || (this.#options.isAllOrNothing && limit.lockoutMs > 0);
      const hits = isExact ? allowed : sent;
      bounds.max += hits;
      if (allowed < sent && bounds.max >= limit.capacity && !limit.isShadow && !this.usesModes)
        this.#lockoutUntil = Math.max(this.#lockoutUntil, endedAt + limit.lockoutMs);
      if (outage === null && !limit.isShadow) bounds.min += allowed;
      bounds.advance(limit, endedAt).max = Math.max(bounds.max, hits);
    }
  }

  /** A command has reported that it lifted the lockout, and perhaps that it reset the descriptor's counters. */
  applyCommand(now: number, command: string, reset: 'all' | 'quota-if-exhausted' | 'none'): void {
    this.note(now, command);
    this.#lockoutUntil = 0;
    for (const limit of this.rule.limits) {
      const bounds = this.#getBounds(limit, now);
      if (reset === 'all' && limit.name !== 'side') [bounds.min, bounds.max] = [0, 0];
      else if (reset !== 'none' && limit.name === 'quota') bounds.min = 0;
    }
  }

  /** `weir lockout lift` has reported a lifted lockout, which promises quota for the next request. */
  promiseQuota(now: number): void {
    const [quota] = this.rule.limits as [Limit];
    const bounds = this.#getBounds(quota, now);
    bounds.max = Math.min(bounds.max, quota.capacity - 1);
  }

  note(now: number, text: string): void {
    const line = `${new Date(now).toISOString()} ${text}`;
    if (this.#history.push(line) > HISTORY_LINES_MAX) this.#history.shift();
  }

  fail(invariant: string): never {
    const lines = [
      invariant,
      `${this.descriptor}${this.usesModes ? ', with CHECK and CONSUME' : ''}`,
      JSON.stringify(this.rule.limits),
      ...this.#history,
    ];
    throw new Error([...lines, `Last rejection: ${this.lastRejection}`].join('\n'));
  }

  #checkHealthy({ sent, allowed, startedAt, endedAt }: Burst): void {
    const enforced = this.rule.limits.filter(({ isShadow }) => !isShadow);
    const isLockedOut =
      enforced.some(({ lockoutMs }) => lockoutMs > 0) && this.mayBeLockedOut(startedAt);
    const fits = (limit: Limit): boolean =>
      this.#isExact(limit) && this.#getBounds(limit, startedAt).max + sent <= limit.capacity;
    if (allowed < sent && !isLockedOut && enforced.every(fits))
      this.fail('A client below every limit was rejected');
    for (const limit of enforced.filter((candidate) => this.#isExact(candidate))) {
      const remaining = Math.max(0, limit.capacity - this.#getBounds(limit, startedAt).min);
      if (allowed > remaining + (endedAt > startedAt ? limit.capacity : 0))
        this.fail(`The limit ${limit.name} was exceeded`);
    }
  }

  #checkOutage({ allowed }: Burst, { processes, divisor }: NonNullable<Burst['outage']>): void {
    const enforced = this.rule.limits.filter(({ isShadow }) => !isShadow);
    if (this.#isNew && allowed === 0 && !enforced.some(({ isLeased }) => isLeased))
      this.fail('A new client was rejected during an outage');
    // With workers, a CHECK may not see the CONSUME before it, which another process counted.
    if (this.usesModes && processes > 2) return;
    for (const limit of enforced.filter((candidate) => this.#isExact(candidate))) {
      if (allowed > processes * Math.ceil(limit.capacity / divisor))
        this.fail(`The shares of the limit ${limit.name} were exceeded during an outage`);
    }
  }

  /** Leases and prepaid hits hold quota that no client has used. A counter with `block_for` is never prepaid. */
  #isExact({ isLeased, lockoutMs }: Limit): boolean {
    const isAlone = this.rule.limits.length === 1;
    return !isLeased && !(this.#options.isPrepaid && isAlone && lockoutMs === 0);
  }

  #getBounds(limit: Limit, now: number): Bounds {
    const bounds =
      this.#bounds.get(limit.name) ??
      new Bounds(this.usesModes && limit.algorithm === 'token_bucket');
    this.#bounds.set(limit.name, bounds);
    return bounds.advance(limit, now);
  }
}
