/** Checks that two replicas exchange their hits during a Redis outage, and that `weir status` does not deny it. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';

/** The limit of the clients below, in a window that does not end during the test. */
export const OUTAGE_LIMIT = 100;
/** The pause between an abuser's requests. A simultaneous burst would get the limit from each replica. */
export const ABUSER_PAUSE_MS = 25;
/** Without the exchange, the abuser gets 200. */
const ABUSER_ALLOWED_MAX = 115;
/** The pinned client stays at 95% of its limit. With a divided limit, it would lose 25 requests. */
const [PINNED_BEFORE, PINNED_DURING] = [40, 55];

export const UNREACHABLE_NOTE = /cannot reach the replica at/;
/** A sibling is reported after three failed greetings, which take about 20 s. */
const NOTE_DELAY_MS = 40_000;
const STATUS_PAUSE_MS = 3000;

/** Each method that sends requests returns how many were allowed. */
export interface OutageSite {
  /** Sends one client's requests to one replica, always the same. */
  sendPinned(count: number): Promise<number>;
  /** Sends another client's requests to both replicas, one per ABUSER_PAUSE_MS. */
  sendSpread(count: number): Promise<number>;
  /** Resolves once Redis has stopped. */
  stopRedis(): Promise<unknown>;
}

export async function limitThroughOutage(site: OutageSite) {
  const before = await site.sendPinned(PINNED_BEFORE);
  await site.stopRedis();
  const pinned = before + (await site.sendPinned(PINNED_DURING));
  const abuser = await site.sendSpread(3 * OUTAGE_LIMIT);
  assert.equal(pinned, PINNED_BEFORE + PINNED_DURING);
  assert(abuser >= OUTAGE_LIMIT && abuser <= ABUSER_ALLOWED_MAX, `the abuser got ${abuser}`);
  return { pinned, abuser };
}

/**
 * Fails if `weir status` reports an unreachable sibling during `change`, or in the time after it that such a note needs.
 * `readStatus` returns the command's output, or '' if its pod has just stopped.
 */
export async function expectReachableSiblings<Result>(
  readStatus: () => Promise<string>,
  change: () => Promise<Result>,
): Promise<Result> {
  let watchUntil = Number.POSITIVE_INFINITY;
  const watch = async (): Promise<void> => {
    let status = '';
    while (Date.now() < watchUntil) {
      await sleep(STATUS_PAUSE_MS);
      status = await readStatus();
      assert.doesNotMatch(status, UNREACHABLE_NOTE);
    }
    assert.match(status, /^\d+ replicas?, /);
  };
  const changed = change().finally(() => (watchUntil = Date.now() + NOTE_DELAY_MS));
  const [result] = await Promise.all([changed, watch()]);
  return result;
}
