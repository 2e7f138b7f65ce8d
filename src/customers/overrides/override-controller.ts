/**
 * Sets, clears and expires the overrides of this replica, including its workers. Each change is audited with its author
 * and reason.
 */

import { ALL_DOMAINS, isScope } from '../../core/domain-scope.ts';
import type { Audit } from '../../core/events/event.ts';
import { formatDescriptor } from '../../core/rules/parse-descriptor.ts';
import type { DurationMs, MonotonicMs, WallMs } from '../../core/time.ts';
import { type RuleSource } from '../../limiter/rule-source.ts';
import { monotonicNow, scheduleOnce, wallNow } from '../../runtime/clocks.ts';
import type { Logger } from '../../telemetry/logger.ts';
import { ActiveOverrides, type ActiveOverridesOptions } from './active-overrides.ts';
import { applyChange } from './apply-change.ts';
import {
  NO_OVERRIDES,
  type Override,
  type OverrideAuthor,
  type OverrideChange,
  type OverrideSet,
} from './override-set.ts';

export interface OverrideEvent extends OverrideAuthor {
  /**
   * For `expired`, the author is the one who set the override. `set` replaces any earlier override of the same target.
   */
  readonly change: 'set' | 'cleared' | 'expired';
  readonly override: Override;
}

export interface OverrideControllerOptions {
  readonly rules: Pick<RuleSource, 'current'>;
  /** NEAR_LIMIT_RATIO. */
  readonly nearLimitRatio: number;
  readonly onCredits?: ActiveOverridesOptions['onCredits'];
  readonly wallNow: () => WallMs;
  readonly monotonicNow: () => MonotonicMs;
  /** Runs `task` after `ms`. Returns a function that cancels it. */
  readonly scheduleOnce: (ms: DurationMs, task: () => void) => () => void;
  /** Must not throw. */
  readonly onAudit: (event: OverrideEvent) => void;
  /** Receives each new set, to forward it to the workers. */
  readonly onChange?: (set: OverrideSet) => void;
}

/** Each audit event writes a log line, so only this many are emitted per event loop turn. */
const AUDITS_PER_TURN = 50;

/**
 * Applies an operator's changes. The implementation is `OverrideSync` if Redis is configured, and `OverrideController`
 * otherwise.
 */
export interface OverrideWriter {
  /** Returns the overrides that the change cleared. Fails with an OperationError. */
  change(change: OverrideChange): readonly Override[] | Promise<readonly Override[]>;
}

export class OverrideController implements OverrideWriter {
  /** The overrides that the limiter reads in this process. */
  readonly active: ActiveOverrides;
  readonly #options: OverrideControllerOptions;
  #set = NO_OVERRIDES;
  /** Only the replica that set an override audits its expiry, so the event appears once. */
  readonly #overridesSetByThisReplica = new WeakSet<Override>();
  #cancelTimer: () => void = () => {};
  #isStopped = false;
  /** Audit events that wait for a later event loop turn, oldest first. */
  #pendingAudits: readonly OverrideEvent[] = [];

  constructor(options: OverrideControllerOptions) {
    this.#options = options;
    this.active = new ActiveOverrides({
      ...options,
      onExpired: (expired) => this.#handleExpired(expired),
    });
  }

  /** Ends the expiry timer for good, even if a sync in flight delivers another set. */
  stop(): void {
    this.#isStopped = true;
    this.#cancelTimer();
  }

  /** Applies a change at this replica only. */
  change(change: OverrideChange): readonly Override[] {
    return this.commit(change, this.preview(change));
  }

  /** Returns the set that a change would produce. Throws an OperationError if the change is not allowed. */
  preview(change: OverrideChange): OverrideSet {
    const { rules, wallNow: now } = this.#options;
    return applyChange(this.set, change, { ruleSet: rules.current, now: now() });
  }

  /** Activates `next`, the result of `preview(change)`. Returns the overrides that the change cleared. */
  commit(change: OverrideChange, next: OverrideSet): readonly Override[] {
    const before = this.#set.overrides;
    // Overrides that expired while the change was being written to Redis must not become active again.
    const added = change.kind === 'set' ? [change.override, ...(change.further ?? [])] : [];
    const isNarrowed = ({ except, untilMs }: Override): boolean =>
      change.kind === 'clear' &&
      except?.at(-1) === change.domain &&
      untilMs > this.#options.wallNow();
    const overrides = next.overrides.filter(
      (item) => this.active.isActive(item) || added.includes(item) || isNarrowed(item),
    );
    this.#activate({ ...next, overrides });
    if (change.kind === 'set') {
      const { by, reason } = change.override;
      for (const override of added) this.#overridesSetByThisReplica.add(override);
      this.#audit(added.map((override) => ({ change: 'set', override, by, reason })));
      return [];
    }
    if (change.kind === 'credit') return [];
    const { by, reason } = change;
    const cleared = listCleared(before, next, change);
    this.#audit(cleared.map((override) => ({ change: 'cleared', override, by, reason })));
    return cleared;
  }

  /** Adopts a set from another replica. Unchanged overrides must be the same objects as in the current set. */
  follow(set: OverrideSet): void {
    this.#activate(set);
  }

  /** The current set, without expired overrides. */
  get set(): OverrideSet {
    this.active.expire();
    return this.#set;
  }

  #handleExpired(expired: readonly Override[]): void {
    const expiredSet = new Set(expired);
    this.#activate({
      ...this.#set,
      overrides: this.#set.overrides.filter((override) => !expiredSet.has(override)),
    });
    this.#audit(
      expired
        .filter((override) => this.#overridesSetByThisReplica.delete(override))
        .map((override) => ({
          change: 'expired',
          override,
          by: override.by,
          reason: override.reason,
        })),
    );
  }

  #audit(events: readonly OverrideEvent[]): void {
    const isFlushScheduled = this.#pendingAudits.length > 0;
    this.#pendingAudits = this.#pendingAudits.concat(events);
    if (!isFlushScheduled) this.#flushAudits();
  }

  #flushAudits(): void {
    const batch = this.#pendingAudits.slice(0, AUDITS_PER_TURN);
    this.#pendingAudits = this.#pendingAudits.slice(AUDITS_PER_TURN);
    for (const event of batch) this.#options.onAudit(event);
    if (this.#pendingAudits.length > 0) setImmediate(() => this.#flushAudits());
  }

  #activate(set: OverrideSet): void {
    this.#set = set;
    this.active.put(set);
    this.#options.onChange?.(set);
    this.#scheduleExpiry();
  }

  /** Schedules the next expiry, so that it is audited even without traffic. */
  #scheduleExpiry(): void {
    this.#cancelTimer();
    this.#cancelTimer = () => {};
    const { nextExpiry } = this.active;
    if (this.#isStopped || nextExpiry === Number.POSITIVE_INFINITY) return;
    const delayMs = Math.max(0, nextExpiry - this.#options.monotonicNow());
    this.#cancelTimer = this.#options.scheduleOnce(Math.ceil(delayMs), () => {
      this.active.expire();
      // The timer may have fired slightly early.
      this.#scheduleExpiry();
    });
  }
}

/** An override of every domain that was cleared in one domain is returned as an override of that domain. */
export function listCleared(
  before: readonly Override[],
  next: OverrideSet,
  change: OverrideChange,
): Override[] {
  const remaining = new Set(next.overrides);
  const cleared = before.filter((override) => !remaining.has(override));
  if (change.kind !== 'clear' || change.targets !== undefined) return cleared;
  return cleared.map((override) => ({ ...override, domain: change.domain }));
}

/** Creates a controller that uses the real clocks, and audits to the log and the event stream. */
export function createOverrideController(
  options: Pick<OverrideControllerOptions, 'rules' | 'nearLimitRatio' | 'onCredits' | 'onChange'>,
  { logger, audit }: { readonly logger: Logger; readonly audit: Audit },
): OverrideController {
  const onAudit = (event: OverrideEvent): void => {
    const fields = toAuditFields(event);
    // Logged regardless of LOG_LEVEL.
    logger.announce(`emergency override ${event.change}`, fields);
    audit({ name: `override-${event.change}`, details: fields });
  };
  const clocks = { wallNow, monotonicNow, scheduleOnce };
  return new OverrideController({ ...options, ...clocks, onAudit });
}

function toAuditFields({ override, by, reason }: OverrideEvent): Record<string, string | number> {
  const { domain, what: effect, untilMs } = override;
  const until = new Date(untilMs).toISOString();
  const name = isScope(domain) ? ALL_DOMAINS : domain;
  return { domain: name, ...toEffectFields(effect), until, by, reason };
}

function toEffectFields(effect: Override['what']): Record<string, string | number> {
  if (effect.kind === 'force') return { mode: effect.mode };
  const { rule, descriptor } = effect;
  return {
    ...(rule !== '' && { rule }),
    ...(descriptor !== undefined && { descriptor: formatDescriptor(descriptor) }),
    ...(effect.kind === 'scale' ? { factor: effect.factor } : { limit: effect.requests }),
  };
}
