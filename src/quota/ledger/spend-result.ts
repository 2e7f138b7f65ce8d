/** The result of spending from a share. The values are numbers, so that a request allocates nothing. */
export const SpendResult = {
  SPENT: 0,
  /** The limit is reached: a count quota is exhausted, or a rate quota's bucket is empty. */
  OVER: 1,
  /** The share is too small, but more may be available. This replica is requesting a larger share. */
  INSUFFICIENT: 2,
  /** The Raft leader must decide, because it holds what is left of the quota. */
  AT_LEADER: 3,
  /** There is no valid lease, so the rule's failure mode decides. */
  EXPIRED: 4,
  /** This replica does not lease the counter. */
  UNKNOWN: 5,
} as const;
export type SpendResult = (typeof SpendResult)[keyof typeof SpendResult];
