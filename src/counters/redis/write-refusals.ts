/**
 * A server that refuses writes, as when it is full, still answers reads, with counts that lack all hits since. A call
 * that writes shows this state. A call that only reads must test for it, which takes two more commands and stores nothing.
 *
 * A server is tested only while there is a reason: it has refused this process, or a sibling has sent hits that it could
 * not write. The first accepted write or test ends that, so a healthy fleet runs no test.
 */
import type { CallRoute } from './call-route.ts';
import type { BatchOutcome } from './charge-batch.ts';

const REFUSED = -1;

export class WriteRefusals {
  /** For each server, the siblings' batches that had arrived before its last accepted write or test, or REFUSED. */
  readonly #acceptedAfter = new Map<number, number>();

  needsTest(route: CallRoute, siblingBatches: number): boolean {
    return (this.#acceptedAfter.get(identifyServer(route)) ?? 0) !== siblingBatches;
  }

  /** Takes the outcome of a write or a test. `siblingBatches` is from when the call was sent. */
  record(route: CallRoute, siblingBatches: number, { kind }: BatchOutcome): void {
    if (kind === 'applied') this.#acceptedAfter.set(identifyServer(route), siblingBatches);
    else if (kind === 'unrecorded') this.#acceptedAfter.set(identifyServer(route), REFUSED);
  }
}

/** If a proxy hides its servers, each bin counts as one. */
function identifyServer({ shard, bin }: CallRoute): number {
  return shard ?? -1 - bin;
}
