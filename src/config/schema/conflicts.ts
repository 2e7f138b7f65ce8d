/** Defines which keys of a limit cannot be combined. The parser and the JSON Schema both read this table. */
import { UNIT_NAMES } from '../../core/rules/unit.ts';
import { ALGORITHMS } from '../../core/rules/window.ts';
import type { TreeMap, TreeValue } from '../yaml/tree.ts';

/** A key of a limit, and the values with which the key takes part in a conflict. */
export interface Trait {
  readonly key: string;
  /** The key is `true`, has one of these words in any letter case, or is at least this number. Absent for any value. */
  readonly when?: true | readonly string[] | number;
  /** The key belongs to the limit's descriptor. For a list, `when` is its minimum length. */
  readonly isOnDescriptor?: true;
  /** How messages name the trait. Defaults to the key, followed by its value if `when` is a list. */
  readonly text?: string;
}

interface Conflict {
  /** The problem is reported at this trait's key. */
  readonly trait: Trait;
  /** Only the first of these that the limit has is reported. */
  readonly others: readonly Trait[];
  /** The key only loses its effect. That is a warning, and the JSON Schema accepts it. */
  readonly isIgnored?: true;
  /** The wording of envoyproxy/ratelimit. */
  readonly message?: string;
}

const UNLIMITED: Trait = { key: 'unlimited', when: true };
const LEASED: Trait = { key: 'quota', when: ['leased'] };
const METERED: Trait = { key: 'algorithm', when: ALGORITHMS };
const MULTIPLIED: Trait = { key: 'unit_multiplier', when: 2 };
const CONCURRENT: Trait = { key: 'concurrent', isOnDescriptor: true };
const LISTED: Trait = { key: 'rate_limits', when: 2, isOnDescriptor: true, text: 'other limits' };
const UNITS = UNIT_NAMES.slice(1).map((name) => name.toLowerCase());

export const CONFLICTS: readonly Conflict[] = [
  {
    trait: { key: 'unit', when: UNITS },
    others: [UNLIMITED],
    message: 'should not specify rate limit unit when unlimited',
  },
  { trait: UNLIMITED, others: [LISTED, CONCURRENT] },
  { trait: LEASED, others: [UNLIMITED, MULTIPLIED, LISTED, CONCURRENT] },
  { trait: METERED, others: [UNLIMITED, LEASED] },
  { trait: { key: 'unit_multiplier' }, others: [UNLIMITED] },
  { trait: { key: 'burst' }, others: [UNLIMITED] },
  { trait: { key: 'calendar', when: true }, others: [UNLIMITED, MULTIPLIED, METERED, LEASED] },
  { trait: { key: 'starts_on' }, others: [UNLIMITED, MULTIPLIED, METERED, LEASED] },
  { trait: { key: 'keep_periods' }, others: [UNLIMITED, LEASED, METERED] },
  { trait: { key: 'block_for' }, others: [UNLIMITED, LEASED] },
  { trait: { key: 'plans' }, others: [UNLIMITED], isIgnored: true },
  { trait: { key: 'hidden', when: true }, others: [UNLIMITED], isIgnored: true },
  { trait: { key: 'warn_near', when: true }, others: [UNLIMITED, LEASED], isIgnored: true },
  { trait: { key: 'suggest', when: true }, others: [UNLIMITED, LEASED, METERED], isIgnored: true },
];

/** The keys that a descriptor with `exempt: true` cannot have. */
export const EXEMPTION_CONFLICTS: readonly Trait[] = [
  { key: 'rate_limit' },
  { key: 'rate_limits' },
  { key: 'concurrent' },
  { key: 'shadow_mode', when: true },
  { key: 'quota_mode', when: true },
];

export function findExemptionConflicts(descriptor: TreeMap): string[] {
  return EXEMPTION_CONFLICTS.flatMap(({ key, when }) =>
    matches(descriptor[key], when) ? key : [],
  );
}

interface FoundConflict {
  readonly key: string;
  readonly message: string;
  readonly isIgnored: boolean;
}

export function findConflicts(limit: TreeMap, descriptor: TreeMap): FoundConflict[] {
  const has = ({ key, when, isOnDescriptor }: Trait): boolean =>
    matches((isOnDescriptor ? descriptor : limit)[key], when);
  const format = ({ key, when, text }: Trait): string =>
    text ?? (typeof when === 'object' ? `${key}: ${limit[key] as string}` : key);
  const found: FoundConflict[] = [];
  for (const { trait, others, isIgnored = false, message } of CONFLICTS) {
    const other = has(trait) ? others.find(has) : undefined;
    if (other === undefined) continue;
    const text = isIgnored
      ? `${format(trait)} has no effect with ${format(other)}. Remove it`
      : `${format(trait)} cannot be combined with ${format(other)}. Remove one of them`;
    found.push({ key: trait.key, message: message ?? text, isIgnored });
  }
  return found;
}

function matches(value: TreeValue | undefined, when: Trait['when']): boolean {
  if (when === undefined) return value !== undefined;
  if (when === true) return value === true;
  if (typeof when === 'object')
    return typeof value === 'string' && when.includes(value.toLowerCase());
  return (Array.isArray(value) ? value.length : Number(value)) >= when;
}
