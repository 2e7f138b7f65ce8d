/**
 * Simulates many Envoys using one leased limit with the real holders, grantor and ledger. Each Envoy uses a single
 * replica, so load is uneven.
 *
 * Not modeled: the network, disks, faults, elections, replica churn and other limits.
 */

import { Unit } from '../../src/core/rules/unit.ts';
import { SpendResult } from '../../src/quota/ledger/spend-result.ts';
import { Fleet } from '../quota/ledger/support/fleet.ts';
import { Random } from '../quota/ledger/support/random.ts';

export interface LeasedFleet {
  readonly envoys: number;
  readonly replicas: number;
  /** The total over all Envoys. */
  readonly requestsPerSecond: number;
  /** The global limit. */
  readonly limitPerMinute: number;
}

/** Long enough to open sessions and grant shares. */
const START_MS = 5_000;
/** Includes one window boundary. */
const MEASURED_MS = 60_000;
const RESOURCE = 'limit';

/** Returns averages over one simulated minute. */
export function runLeasedFleet({
  envoys,
  replicas,
  requestsPerSecond,
  limitPerMinute,
}: LeasedFleet) {
  const names = Array.from({ length: replicas }, (_, index) => `replica-${index}`);
  const fleet = new CountedFleet(names[0] as string, ...names.slice(1));
  fleet.track(RESOURCE, { kind: 'count', limit: limitPerMinute, unit: Unit.MINUTE }, ...names);
  const random = new Random(1);
  const assignedReplicas = Array.from({ length: envoys }, () => random.pick(names));
  let [due, requests, decidedLocally] = [0, 0, 0];
  let doneAt = fleet.now;
  const sendDueRequests = (): void => {
    due += ((fleet.now - doneAt) * requestsPerSecond) / 1000;
    doneAt = fleet.now;
    for (; due >= 1; due -= 1) {
      requests += 1;
      if (fleet.spend(random.pick(assignedReplicas), RESOURCE, 1) === SpendResult.SPENT)
        decidedLocally += 1;
    }
  };
  fleet.advance(START_MS, sendDueRequests);
  [requests, decidedLocally, fleet.calls] = [0, 0, 0];
  fleet.advance(MEASURED_MS, sendDueRequests);
  return {
    leaderCallsPerSecond: (fleet.calls * 1000) / MEASURED_MS,
    decidedAlone: decidedLocally / requests,
  };
}

class CountedFleet extends Fleet {
  calls = 0;

  override renew(name: string): ReturnType<Fleet['renew']> {
    this.calls += 1;
    return super.renew(name);
  }
}
