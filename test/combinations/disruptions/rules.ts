/** Generates the limits of a round, and the edits that a reload makes to them. */
import { stringify } from 'yaml';
import type { Random } from '../generate/random.ts';

export const UNIT_MS = { second: 1000, minute: 60_000, hour: 3_600_000, day: 86_400_000 } as const;

export interface Limit {
  readonly name: 'quota' | 'burst' | 'side';
  readonly unit: keyof typeof UNIT_MS;
  readonly capacity: number;
  readonly algorithm: 'fixed_window' | 'sliding_window' | 'token_bucket';
  /** 0 without `block_for`. */
  readonly lockoutMs: number;
  readonly isShadow: boolean;
  readonly isLeased: boolean;
}

export interface Rule {
  readonly key: string;
  /** The limit `side` is on a second descriptor of the same requests. */
  readonly limits: readonly Limit[];
  /** The rule has a further limit, `bill`, which is never reached and records usage. */
  readonly isBilled: boolean;
}

const PLAIN = {
  algorithm: 'fixed_window',
  lockoutMs: 0,
  isShadow: false,
  isLeased: false,
} as const;
const ALGORITHMS = ['fixed_window', 'fixed_window', 'sliding_window', 'token_bucket'] as const;
const LOCKOUTS_MS = [0, 30_000, UNIT_MS.day, 2 * UNIT_MS.day, 2 * UNIT_MS.day];

export function generateRule(random: Random, key: string, canBill: boolean): Rule {
  const hasBurst = random.chance(0.6);
  const quota: Limit = {
    ...PLAIN,
    name: 'quota',
    unit: random.pick(['minute', 'hour', 'day', 'day']),
    capacity: hasBurst ? random.pick([8, 20]) : random.pick([2, 5, 12]),
    algorithm: random.pick(ALGORITHMS),
    lockoutMs: random.pick(LOCKOUTS_MS),
  };
  const limits = [quota];
  if (hasBurst)
    limits.push({
      ...PLAIN,
      name: 'burst',
      unit: 'second',
      capacity: 3,
      algorithm: random.pick(ALGORITHMS),
    });
  if (random.chance(0.25))
    limits.push({
      ...PLAIN,
      name: 'side',
      unit: 'minute',
      capacity: 4,
      isLeased: random.chance(0.3),
    });
  return { key, limits, isBilled: canBill && hasBurst && random.chance(0.5) };
}

/** Returns the rule as it was generated, or with one of the edits with which operators end a lockout. */
export function editRule(
  random: Random,
  original: Rule,
  { canRemoveLockout, canShadow }: Record<'canRemoveLockout' | 'canShadow', boolean>,
): Rule {
  const [quota, ...others] = original.limits as [Limit, ...Limit[]];
  const edits: Partial<Limit>[] = [
    { lockoutMs: canRemoveLockout ? 0 : quota.lockoutMs },
    { lockoutMs: Math.min(quota.lockoutMs, 1000) },
    { isShadow: canShadow },
  ];
  return {
    ...original,
    limits: [{ ...quota, ...(random.chance(0.5) && random.pick(edits)) }, ...others],
  };
}

/** The limit of the descriptor `file` shows which `version` of the file a replica has loaded. */
export function formatLimitsFile(
  rules: readonly Rule[],
  isAllOrNothing: boolean,
  version: number,
): string {
  const unreachable = { requests_per_unit: 1e9 };
  const probes = [
    {
      key: 'file',
      rate_limit: { unit: 'second', requests_per_unit: version, algorithm: 'token_bucket' },
    },
    { key: 'override', rate_limit: { unit: 'second', ...unreachable, algorithm: 'token_bucket' } },
    { key: 'ban', on_store_failure: 'open', rate_limit: { unit: 'day', requests_per_unit: 0 } },
    {
      key: 'health',
      on_store_failure: 'error',
      rate_limits: ['second', 'day'].map((unit) => ({ unit, ...unreachable })),
    },
  ];
  const descriptors = rules.flatMap(({ key, limits, isBilled }) => {
    const side = limits.find(({ name }) => name === 'side');
    const bill = { name: `${key}-bill`, unit: 'year', ...unreachable, keep_periods: 1 };
    const own = limits.filter((limit) => limit !== side).map((limit) => formatLimit(key, limit));
    return [
      { key, rate_limits: isBilled ? [...own, bill] : own },
      ...(side === undefined ? [] : [{ key: `${key}-side`, rate_limit: formatLimit(key, side) }]),
    ];
  });
  return stringify({
    domain: 'shop',
    ...(isAllOrNothing && { charge: 'all_or_nothing' }),
    descriptors: [...probes, ...descriptors],
  });
}

function formatLimit(
  key: string,
  { name, unit, capacity, algorithm, lockoutMs, isShadow, isLeased }: Limit,
): object {
  return {
    name: `${key}-${name}`,
    unit,
    requests_per_unit: capacity,
    algorithm,
    ...(lockoutMs > 0 && { block_for: `${lockoutMs / 1000}s` }),
    ...(isShadow && { shadow_mode: true }),
    ...(isLeased && { quota: 'leased' }),
  };
}
