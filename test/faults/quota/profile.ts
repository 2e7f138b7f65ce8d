/** The short and long (FAULTS=long) profiles of the quota group tests. Leases last 10 s in both. */
import { isLong } from '../profile.ts';

export interface GroupProfile {
  /** The number of replicas besides the three voters. */
  readonly lessees: number;
  /** The rule whose demand exceeds its limit. */
  readonly hotLimit: number;
  readonly hotPerSecond: number;
  /** The rule whose demand is far below its limit. */
  readonly ampleLimit: number;
  readonly amplePerSecond: number;
  /** How many times the leader is killed. */
  readonly kills: number;
  /** Load duration before and after each fault. */
  readonly settleMs: number;
  /** The per-window limit. */
  readonly countLimit: number;
  readonly countPerSecond: number;
  /** The maximum fraction of decisions slower than 1 ms in the server. Null skips the check. */
  readonly slowShareMax: number | null;
  readonly testMsMax: number;
}

const SHORT: GroupProfile = {
  lessees: 1,
  hotLimit: 200,
  hotPerSecond: 400,
  // A share's burst then covers minutes of calls, so that no stall of the machine can exhaust it.
  ampleLimit: 1_000_000,
  amplePerSecond: 100,
  kills: 1,
  settleMs: 1_500,
  countLimit: 1_000,
  countPerSecond: 500,
  slowShareMax: null,
  testMsMax: 180_000,
};

const LONG: GroupProfile = {
  lessees: 2,
  hotLimit: 5_000,
  hotPerSecond: 18_000,
  ampleLimit: 8_000,
  amplePerSecond: 2_000,
  kills: 2,
  settleMs: 10_000,
  countLimit: 60_000,
  countPerSecond: 5_000,
  slowShareMax: 0.01,
  testMsMax: 240_000,
};

export const GROUP_PROFILE: GroupProfile = isLong ? LONG : SHORT;
