/** A standalone replica's leased store, with an in-process leader and real clocks. */

import { MemoryCounterStore } from '../../../src/counters/memory/memory-counter-store.ts';
import type { ChargeGroup } from '../../../src/limiter/counter-store.ts';
import type { LeasedCounterStore } from '../../../src/quota/store/leased-counter-store.ts';
import { sendGroups } from '../../contract/charges.ts';
import { Member } from '../peers/support/group-fixture.ts';
import { createLeasedStore } from './create-leased-store.ts';

/** Far longer than any delay on a busy machine. */
const DECIDE_MS = 10_000;

export class LoneReplica {
  readonly member = new Member({ nodeId: 'alone' });
  readonly memory = new MemoryCounterStore({ now: Date.now });
  readonly store: LeasedCounterStore;

  constructor() {
    this.store = createLeasedStore({
      inner: this.memory,
      shares: this.member.group.lessee,
      moment: () => ({ at: performance.now(), wall: Date.now() }),
      monotonic: () => performance.now(),
      decideMs: DECIDE_MS,
      local: { store: this.memory, replicas: 1, now: Date.now },
    });
  }

  static async start(): Promise<LoneReplica> {
    const replica = new LoneReplica();
    await replica.store.start();
    await replica.member.group.start();
    return replica;
  }

  charge(...groups: ChargeGroup[]): Promise<readonly ChargeGroup[]> {
    return sendGroups(this.store, groups);
  }

  async stop(): Promise<void> {
    await this.member.group.stop();
    await this.store.close();
  }
}
