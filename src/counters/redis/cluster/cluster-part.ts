/** Charges of one group that fall into one bin: a set of counters with the same hash tag, and so on the same node. */
import type { Charge } from '../../../limiter/counter-store.ts';
import { type ParentGroup, PartGroup } from '../../split/part-group.ts';
import type { CallRoute } from '../call-route.ts';
import type { ClusterNode } from './cluster-node.ts';

export class ClusterPart extends PartGroup {
  /** The index of the part's group in the batch. */
  readonly groupIndex: number;
  route: CallRoute;
  /** The node named by an ASK redirection, or null to use the bin's owner. */
  target: ClusterNode | null = null;
  redirections = 0;
  /** True if the part may share a call with other bins of its node (node-calls.ts). Always false once it is resent. */
  canJoinNodeCall = false;

  /** `parent.deadlineMs` must not be 0, even if the group has no deadline. */
  constructor(
    groupIndex: number,
    charges: readonly Charge[],
    route: CallRoute,
    parent: ParentGroup,
  ) {
    super(route.bin, charges, parent);
    this.groupIndex = groupIndex;
    this.route = route;
  }

  get isSingleCounter(): boolean {
    return !this.route.isSequenced;
  }
}

/** Groups the charges by counter, in order of first appearance. */
export function groupByCounter(charges: readonly Charge[]): readonly (readonly Charge[])[] {
  const byKey = new Map<string, Charge[]>();
  for (const charge of charges) {
    const counterCharges = byKey.get(charge.key);
    if (counterCharges === undefined) byKey.set(charge.key, [charge]);
    else counterCharges.push(charge);
  }
  return [...byKey.values()];
}
