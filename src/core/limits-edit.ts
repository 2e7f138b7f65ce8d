/**
 * An edit of one domain's active limits. Replicas of later releases read these objects from Redis as JSON, so never
 * rename or remove a field.
 */
import type { DurationMs, WallMs } from './time.ts';

/** After this long, an edit no longer explains a problem. */
export const EDIT_RETENTION_MS: DurationMs = 7 * 86_400_000;
/** An edit reaches every replica within this time, even through a rollout. */
export const PROPAGATION_MS_MAX: DurationMs = 900_000;
/** Clients have not come to rely on a raise that is taken back this soon. */
export const BRIEF_RAISE_MS: DurationMs = 3_600_000;

/** Stands for a domain's `required_keys` where a limit's path is expected. */
export const REQUIRED_KEYS_RULE = 'required_keys';

/** The size of a limit, without customers' records or overrides. */
export interface LimitSize {
  readonly requests: number;
  /** 0 for a concurrency limit. */
  readonly windowMs: DurationMs;
  /** The most hits at once. */
  readonly capacity: number;
}

/** A level of a descriptor as the limits file has it. `value` is a literal, a wildcard, a network, or '' for any value. */
export interface EntryPattern {
  readonly key: string;
  readonly value: string;
  readonly isNetwork?: true;
}

export interface NamedLimit {
  /** The limit's path, as in the `rule` label. */
  readonly rule: string;
  readonly name: string;
}

export interface EditedLimit extends NamedLimit {
  /** The predicate of a sentence about the limit, such as `went from 100/second to 100/hour`. */
  readonly change: string;
  /** What the same requests were allowed before. Null if no limit was enforced on them. */
  readonly previous: LimitSize | null;
  /** How many times lower the most reduced plan is, or 0 if a plan became 0. Absent if no plan was reduced. */
  readonly planFactor?: number;
  /** With `planFactor`: the requests of the plans that the limit no longer names. Absent before 0.17.0. */
  readonly removedPlans?: Readonly<Record<string, number>> | undefined;
  /** The limit has plans, and the edit changed none of them. `carryBaselines` consumes this field, so it is not stored. */
  readonly hasSamePlans?: true;
  /** The edit added the rule for one value, as a ban or as an exception to the rule for all values. */
  readonly isException?: true;
  /** With `isException`: the path of the limit that the value's requests matched before. */
  readonly splitFrom?: string;
  readonly isAdded?: true;
  /** The path of a limit that the edit removed or took a value from, whose requests now match this limit. */
  readonly predecessor?: string;
  /** With `predecessor`: the descriptors that the removed limit matched. Absent before 0.8.0. */
  readonly inherited?: readonly EntryPattern[];
  /** Set if the limit was removed, and the file no longer mentions its descriptors. */
  readonly unlimited?: readonly EntryPattern[];
  /** With `unlimited`: the limits whose new values or networks match a part of this limit's requests. */
  readonly narrowedTo?: readonly NamedLimit[];
}

export interface LimitsEdit {
  readonly domain: string;
  readonly atMs: WallMs;
  /** Identifies the domain's limits after the edit. It is '' if the edit removed the domain. */
  readonly fingerprint: string;
  readonly limits: readonly EditedLimit[];
  /** The entries that joined or left a blocklist, which change no limit. Releases before 0.16.0 put them in `limits`. */
  readonly blocklistChanges?: readonly EditedLimit[];
}

export function listAllChanges({ limits, blocklistChanges = [] }: LimitsEdit): EditedLimit[] {
  return [...blocklistChanges, ...limits];
}

/** Formats as `went from 100/second to 100/hour at 14:02 UTC`. */
export function describeEdit({ change }: Pick<EditedLimit, 'change'>, atMs: WallMs): string {
  const minutes = Math.floor(atMs / 60_000);
  const parts = [Math.floor(minutes / 60) % 24, minutes % 60];
  return `${change} at ${parts.map((part) => String(part).padStart(2, '0')).join(':')} UTC`;
}
