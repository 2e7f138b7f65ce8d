/**
 * Translates counter keys back into descriptors. A key is a scope (a prefix that all customers of a limit share)
 * followed by the descriptor's values (key-format.ts). The scope contains the window, so a limit with `starts_on` has
 * one scope, and one period, for each billing day.
 */
import { daysInMonth } from '../core/rules/civil-month.ts';
import type { DomainRules } from '../core/rules/domain-rules.ts';
import { findSharedValue, listPathNodes } from '../core/rules/node-compiler.ts';
import { createDescriptor, type Entry } from '../core/rules/request.ts';
import type { Rule } from '../core/rules/rule.ts';
import type { RuleNode } from '../core/rules/rule-node.ts';
import type { StartDay } from '../core/rules/start-day.ts';
import { Unit } from '../core/rules/unit.ts';
import { formatRetentionMark } from '../core/rules/window.ts';
import type { WallMs } from '../core/time.ts';
import { formatUsageScope, type UsageKind } from '../limiter/usage-recorder.ts';
import { nextTurn } from '../runtime/pacer.ts';
import type { CounterAddress, ScannedKey } from './counter-source.ts';
import type { SelectedLimits } from './select-limits.ts';

const listDays = (count: number): number[] => Array.from({ length: count }, (_, day) => day + 1);
const MONTH_START_DAYS: readonly StartDay[] = listDays(31);
/** The days of a leap year. */
const YEAR_START_DAYS: readonly StartDay[] = listDays(12).flatMap((month) =>
  listDays(daysInMonth(2000 * 12 + month - 1)).map((day) => month * 100 + day),
);

/** `used` is the counter that enforces the limit. The other kinds exist only with `keep_periods`. */
export type CounterKind = UsageKind | 'used';

/** The listed period for one scope, and so for one billing day. */
export interface Period {
  readonly day: StartDay;
  readonly descriptorKeys: readonly string[];
  readonly start: WallMs;
  readonly end: WallMs;
  readonly counters: Readonly<Record<CounterKind, Omit<CounterAddress, 'suffix'>>>;
}

export interface DecodedKey {
  readonly period: Period;
  readonly kind: CounterKind;
  readonly suffix: string;
  readonly entries: readonly Entry[];
  /** The rule from the limits file, with its window moved to the period's billing day. */
  readonly rule: Rule;
}

export interface UsageKeysOptions {
  readonly rules: DomainRules;
  readonly limits: SelectedLimits;
  readonly keyPrefix: string;
  readonly periodsAgo: number;
  /** When the listing began. All of its pages count periods from this time. */
  readonly startedAt: WallMs;
}

export class UsageKeys {
  readonly #options: UsageKeysOptions;
  /** The scopes that are scanned to discover customers, each with its period and kind of counter. */
  readonly #scannedScopes = new Map<
    string,
    { readonly period: Period; readonly kind: CounterKind }
  >();
  readonly #scopeLengths = new Set<number>();
  /** When the first of the listed counters expires. */
  expiresAt: WallMs = Infinity;

  private constructor(options: UsageKeysOptions) {
    this.#options = options;
  }

  static async create(options: UsageKeysOptions): Promise<UsageKeys> {
    const keys = new UsageKeys(options);
    const added = new Set<string>();
    for (const node of options.limits.values()) {
      const { startsOn, limit, options: ruleOptions } = node.rule as Rule;
      const shape = `${startsOn !== null} ${ruleOptions.keptPeriods} ${node.keyScope}`;
      if (added.has(shape)) continue;
      added.add(shape);
      const days = limit.window.unit === Unit.MONTH ? MONTH_START_DAYS : YEAR_START_DAYS;
      for (const day of startsOn === null ? [0] : days) {
        keys.#addPeriod(node, day);
        // Time zone calculations are slow, and a yearly limit has 366 billing days.
        await nextTurn();
      }
    }
    return keys;
  }

  /**
   * Returns the key prefixes to scan for: the scopes without their final `=`. The `=` is left out because a key with a
   * non-UTF-8 value has flags before it.
   */
  listScanPrefixes(): string[] {
    return [...this.#scannedScopes.keys()].map((scope) => scope.slice(0, -1));
  }

  /** Returns `unreadable` if the key's values cannot be recovered, and `other` if it belongs to no selected limit. */
  decode({ key, isShortened }: ScannedKey): DecodedKey | 'unreadable' | 'other' {
    for (const length of this.#scopeLengths) {
      const scanned = this.#scannedScopes.get(`${key.slice(0, length - 1)}=`);
      const separator = key.charAt(length - 1);
      if (scanned === undefined || !/[=.%]/.test(separator)) continue;
      if (isShortened || separator !== '=') return 'unreadable';
      const { period, kind } = scanned;
      const suffix = key.slice(length);
      const entries = parseEntries(period.descriptorKeys, suffix);
      const rule = entries === null ? null : this.#findRule(entries, period);
      return entries === null || rule === null ? 'other' : { period, kind, suffix, entries, rule };
    }
    return 'other';
  }

  #addPeriod(found: RuleNode, day: StartDay): void {
    const { keyPrefix, periodsAgo, startedAt } = this.#options;
    const node = this.#resolveNode(found, day);
    const { limit, options } = node.rule as Rule;
    const { window } = limit;
    let start = window.findStart(startedAt);
    for (let step = 0; step < periodsAgo; step += 1) start = window.findStart(start - 1);
    const end = window.findEnd(start);
    let expiresAt = end;
    const keptPeriods = periodsAgo === 0 ? 0 : (options.keptPeriods as number);
    for (let step = 0; step < keptPeriods; step += 1) expiresAt = window.findEnd(expiresAt);
    this.expiresAt = Math.min(this.expiresAt, expiresAt);
    const periodId = formatRetentionMark(window, start);
    const address = (kind: UsageKind) => ({
      scope: formatUsageScope(keyPrefix, kind, start, node.keyScope),
      isInWindow: (id: string) => id.includes(periodId),
    });
    const counters = {
      used: { scope: node.keyScope, isInWindow: (id: string) => id === window.id },
      allowed: address('allowed'),
      rejected: address('rejected'),
      refunded: address('refunded'),
    };
    const descriptorKeys = listPathNodes(node).map(({ spec }) => spec.key);
    const period = { day, descriptorKeys, start, end, counters };
    const kinds: CounterKind[] = options.keptPeriods === undefined ? [] : ['allowed', 'rejected'];
    if (periodsAgo === 0) kinds.push('used');
    for (const kind of kinds) {
      const { scope } = counters[kind];
      // A limit without `starts_on` (day 0) can share its scope with billing day 1 of a `starts_on` limit. Day 1 then
      // takes precedence, because its period can decode the keys of both limits.
      if (day !== 0 || !this.#scannedScopes.has(scope))
        this.#scannedScopes.set(scope, { period, kind });
      this.#scopeLengths.add(scope.length);
    }
  }

  /** Sibling rules share scopes, so the entries must be matched against the rules to find the counter's rule. */
  #findRule(entries: readonly Entry[], { day, counters }: Period): Rule | null {
    const { rules, limits } = this.#options;
    let node: RuleNode | null = rules.root;
    for (const entry of entries)
      node = node && (findSharedNetwork(node, entry) ?? node.step(entry));
    const selected = node === null ? undefined : limits.get(node);
    if (selected === undefined) return null;
    const { keyScope, rule } = this.#resolveNode(selected, day);
    return keyScope === counters.used.scope ? rule : null;
  }

  #resolveNode(node: RuleNode, customerDay: StartDay): RuleNode {
    const descriptor = { ...createDescriptor([]), starts: { customerDay, entries: [] } };
    return this.#options.rules.customStartDays?.resolveNode(node, descriptor) ?? node;
  }
}

/**
 * With `share_threshold`, the counter key of a `cidr` rule holds the network instead of an address. Normal matching
 * expects an address, so it would not find the rule.
 */
function findSharedNetwork(parent: RuleNode, { key, value }: Entry): RuleNode | undefined {
  if (!value.includes('/')) return undefined;
  for (const node of parent.listNetworks(key)) if (findSharedValue(node) === value) return node;
  return undefined;
}

/** Parses a suffix that `formatValuePart` wrote in the exact key format. Returns null for any other suffix. */
function parseEntries(keys: readonly string[], suffix: string): Entry[] | null {
  const entries: Entry[] = [];
  let rest = suffix;
  for (const key of keys.slice(0, -1)) {
    const [header = '', length] = /^(\d+):/.exec(rest) ?? [];
    const end = header.length + Number(length);
    if (rest[end] !== ',') return null;
    entries.push({ key, value: rest.slice(header.length, end) });
    rest = rest.slice(end + 1);
  }
  return [...entries, { key: keys.at(-1) as string, value: rest }];
}
