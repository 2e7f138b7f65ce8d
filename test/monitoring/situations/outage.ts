import type { Situation } from './simulated-fleet.ts';

export interface Outage extends Situation {
  /** The `rule` label of the page. */
  readonly rule: string;
  /** What `weir status` says about the cause. */
  readonly says: string;
  /** Null if only the operator can decide to raise the limit. */
  readonly command?: string | null;
  /** The seconds within which `weir status` reports the harm, and the minutes within which the page fires. */
  readonly within?: readonly [seconds: number, minutes: number];
}
