/** Limiters that share a store which can fail, for the tests of `block_for`. */
import { Code, type RateLimitResponse } from '../../../src/core/verdict/response.ts';
import { GuardedCounterStore } from '../../../src/counters/guarded/guarded-counter-store.ts';
import { MemoryCounterStore } from '../../../src/counters/memory/memory-counter-store.ts';
import type { ChargeGroup, ChargeListener } from '../../../src/limiter/counter-store.ts';
import type { LimiterOptions } from '../../../src/limiter/limiter.ts';
import { parseTestDescriptors } from '../../support/limits-text.ts';
import { testDescriptor } from '../../support/rules.ts';
import { closeAfterTest } from '../../support/runner/closing.ts';
import { createWorld } from '../world.ts';

export const MINUTE = 60_000;
export const LOGIN = 'unit: minute, requests_per_unit: 2, block_for: 15m';

/** A shared store that can fail, and can delay calls. */
export class SharedStore extends MemoryCounterStore {
  isDown = false;
  calls = 0;
  lastDeadlineMs = 0;
  /** If set, calls wait here. */
  queue: (() => void)[] | null = null;

  constructor() {
    super({ now: Date.now });
  }

  override charge(groups: readonly ChargeGroup[], listener: ChargeListener): void {
    this.calls += 1;
    this.lastDeadlineMs = groups[0]?.deadlineMs ?? 0;
    if (this.isDown) {
      for (const group of groups) group.failure = { code: 'unavailable', text: 'down' };
      listener.onComplete(groups);
    } else if (this.queue === null) super.charge(groups, listener);
    else this.queue.push(() => super.charge(groups, listener));
  }
}

/** A replica whose rule `user` has the given limit and further keys. `site` has an ordinary limit. */
export function createReplica(
  shared: SharedStore,
  limit: string,
  keys = '',
  options: Partial<LimiterOptions> = {},
) {
  const rules = parseTestDescriptors(`domain: d
descriptors:
  - { key: user, rate_limit: { ${limit} }, ${keys} }
  - { key: site, rate_limit: { unit: day, requests_per_unit: 100 } }
`);
  const local = { store: new MemoryCounterStore({ now: Date.now }), replicas: 1, now: Date.now };
  const started: string[] = [];
  const world = createWorld(rules, {
    store: closeAfterTest(new GuardedCounterStore({ inner: shared, local, monotonic: Date.now })),
    sharedKeyPrefix: '',
    monotonicNow: Date.now,
    wallNow: Date.now,
    addsRetryAfter: true,
    onLockoutStarted: (_, { key }, isShadow) => started.push(`${key}${isShadow ? ' shadow' : ''}`),
    ...options,
  });
  /** Returns `OK`, `shadow`, `error`, or the `retry-after` of a rejection. */
  const send = (hitsAddend?: number, requestId = ''): string => {
    const descriptors = [
      testDescriptor('user=ann', hitsAddend === undefined ? {} : { hitsAddend }),
    ];
    return describeResult(world.ask('', { descriptors, requestId }));
  };
  const sendMany = (times: number): string[] => Array.from({ length: times }, () => send());
  return { world, local, started, send, sendMany };
}

export function describeResult(result: object): string {
  if ('kind' in result) return 'error';
  const { overallCode, responseHeaders, isShadowed } = result as RateLimitResponse;
  if (overallCode === Code.OK) return isShadowed ? 'shadow' : 'OK';
  return responseHeaders?.find(({ key }) => key === 'retry-after')?.value ?? 'no retry-after';
}
