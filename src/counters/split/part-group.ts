/**
 * A group whose counters are on several shards (stores or cluster nodes) is charged in one part per shard. Parts share
 * the group's charge objects, so readings need no copying.
 */
import { NO_WINDOW } from '../../core/rules/window.ts';
import type { MonotonicMs } from '../../core/time.ts';
import type {
  Charge,
  ChargeGroup,
  ChargePolicy,
  StoreFailure,
} from '../../limiter/counter-store.ts';
import { NO_UNIT_FAILURE } from '../count.ts';

export class PartGroup implements ChargeGroup {
  /** The index of the shard that has all counters of this part. */
  readonly shard: number;
  readonly charges: readonly Charge[];
  readonly policy: ChargePolicy;
  readonly deadlineMs: MonotonicMs;
  readonly requestId: string;
  failure: StoreFailure | null = null;
  readonly #parent: ParentGroup;

  constructor(shard: number, charges: readonly Charge[], parent: ParentGroup) {
    this.shard = shard;
    this.charges = charges;
    this.policy = parent.policy;
    this.deadlineMs = parent.deadlineMs;
    this.requestId = parent.requestId;
    this.#parent = parent;
  }

  get isBackground(): boolean | undefined {
    return this.#parent.isBackground;
  }

  get retriesRefunds(): boolean | undefined {
    return this.#parent.retriesRefunds;
  }

  isAllowedOverLimit(charge: Charge): boolean {
    return this.#parent.isAllowedOverLimit?.(charge) ?? false;
  }
}

/** The fields that a part inherits from its group. */
export type ParentGroup = Pick<
  ChargeGroup,
  'policy' | 'deadlineMs' | 'requestId' | 'isBackground' | 'retriesRefunds' | 'isAllowedOverLimit'
>;

export type ShardSelector = (charge: Charge) => number;

/**
 * Partitions a group's charges by shard, preserving their order. Usually all charges have the same shard, and the
 * group's own array is reused. Returns an empty list if the group is empty or has failed. A group that spans shards
 * fails (`group.failure`) if one of its limits has no window.
 */
export function partitionByShard(
  group: ChargeGroup,
  selectShard: ShardSelector,
): readonly (readonly [shard: number, charges: readonly Charge[]])[] {
  const { charges } = group;
  group.failure = null;
  if (charges.length === 0) return [];
  const first = selectShard(charges[0] as Charge);
  let prefixLength = 1;
  while (prefixLength < charges.length && selectShard(charges[prefixLength] as Charge) === first)
    prefixLength += 1;
  if (prefixLength === charges.length) return [[first, charges]];
  if (charges.some(({ limit }) => limit.window === NO_WINDOW)) {
    group.failure = NO_UNIT_FAILURE;
    return [];
  }
  const byShard = new Map<number, Charge[]>([[first, charges.slice(0, prefixLength)]]);
  for (let index = prefixLength; index < charges.length; index += 1) {
    const charge = charges[index] as Charge;
    const shard = selectShard(charge);
    const shardCharges = byShard.get(shard);
    if (shardCharges === undefined) byShard.set(shard, [charge]);
    else shardCharges.push(charge);
  }
  return [...byShard];
}
