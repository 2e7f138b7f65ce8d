/**
 * Compares the CPU per decision of leased limits and the memory store, as the median of alternating rounds. It uses one
 * replica with rate shares, which need no refresh during a round. Run: node test/bench/leased-store.ts
 */
import { Unit } from '../../src/core/rules/unit.ts';
import type { ChargeGroup, CounterStore } from '../../src/limiter/counter-store.ts';
import { TurnClock } from '../../src/runtime/clocks.ts';
import { group, sendGroups } from '../contract/charges.ts';
import { createLeasedStore } from '../counters/leased/create-leased-store.ts';
import { LoneReplica } from '../counters/leased/lone-replica.ts';
import { median } from './median.ts';

const KEYS = 100;
/** Requests per event loop iteration. */
const TURN = 200;
const TURNS = 200;
const ROUNDS = 40;
const LIMIT = 4_000_000_000;
const LISTENER = { onComplete: () => {} };

function requests(isLeased: boolean): ChargeGroup[][] {
  return Array.from({ length: KEYS }, (_, id) => [
    group({ key: `s4:shop,4:path=11:/checkout${id}`, unit: Unit.SECOND, limit: LIMIT, isLeased }),
  ]);
}

/** Returns CPU nanoseconds per decision. */
async function measureRound(store: CounterStore, batch: readonly ChargeGroup[][]): Promise<number> {
  const before = process.cpuUsage();
  for (let turn = 0; turn < TURNS; turn += 1) {
    for (let index = 0; index < TURN; index += 1) {
      store.charge(batch[(turn + index) % KEYS] as ChargeGroup[], LISTENER);
    }
    await Promise.resolve();
  }
  const { user, system } = process.cpuUsage(before);
  return ((user + system) * 1000) / (TURNS * TURN);
}

const keepRunning = setInterval(() => {}, 1000);
const replica = await LoneReplica.start();
const store = createLeasedStore({
  inner: replica.memory,
  shares: replica.member.group.lessee,
  moment: new TurnClock(() => ({ at: performance.now(), wall: Date.now() })).now,
  monotonic: () => performance.now(),
  decideMs: 1000,
  local: { store: replica.memory, replicas: 1, now: Date.now },
});
const leased = requests(true);
const counted = requests(false);
await Promise.all(leased.map((groups) => sendGroups(store, groups)));
const ns: [number[], number[]] = [[], []];
for (let round = 0; round < ROUNDS; round += 1) {
  ns[0].push(await measureRound(store, leased));
  ns[1].push(await measureRound(replica.memory, counted));
  // Gives the leases time to renew.
  await new Promise((resolve) => setTimeout(resolve, 20));
}
const [leasedNs, memoryNs] = [median(ns[0]), median(ns[1])];
console.log(
  `leased ${leasedNs.toFixed(0)} ns, memory ${memoryNs.toFixed(0)} ns of CPU per decision: ` +
    `${(leasedNs / memoryNs).toFixed(2)} times`,
);
console.log(store.counts.results);
clearInterval(keepRunning);
await replica.stop();
