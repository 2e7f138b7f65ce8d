/** Generated outages and recoveries, with every algorithm, failure mode and policy, and with 1 to 3 replicas. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { Unit } from '../../../src/core/rules/unit.ts';
import { ALGORITHMS, EPOCH_CALENDAR } from '../../../src/core/rules/window.ts';
import { FAILURE_MODES } from '../../../src/core/verdict/failure-mode.ts';
import { isOver } from '../../../src/core/verdict/reading.ts';
import { DeferredOutcome } from '../../../src/counters/deferred-outcome.ts';
import { IGNORE_RESULT } from '../../../src/counters/groups.ts';
import {
  type Charge,
  type ChargeGroup,
  ChargePolicy,
  type StoreFailure,
} from '../../../src/limiter/counter-store.ts';
import {
  buildGroup,
  charge,
  chargeSync,
  createMeter,
  type TestCharge,
} from '../../contract/charges.ts';
import { testRounds } from '../../support/runner/rounds.ts';
import { deriveSeed } from '../../support/seeded.ts';
import { createSeededRandom } from '../../support/simulated-disk.ts';
import { createGuard } from './create-guard.ts';
import { FailingStore, UNAVAILABLE } from './failing-store.ts';
import { OutageModel, type Reading } from './outage-model.ts';

const REQUESTS_PER_OUTAGE = 10;
const { ALL, STOP_WHEN_OVER, ALL_OR_NOTHING } = ChargePolicy;

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** A replica, and the generator of its counters and requests. */
class Scene {
  wall = 100.5 * 86_400_000;
  readonly inner = new FailingStore(() => this.wall);
  readonly randomBelow: (max: number) => number;
  readonly replicas: number;
  readonly guard: ReturnType<typeof createGuard>;
  #requests = 0;

  constructor(seed: number) {
    this.randomBelow = createSeededRandom(seed);
    this.replicas = this.pick(1, 2, 3);
    this.guard = createGuard(this.inner, () => this.wall, {
      replicas: this.replicas,
      monotonic: () => Date.now(),
    });
  }

  pick<const T>(...choices: T[]): T {
    return choices[this.randomBelow(choices.length)] as T;
  }

  createCounter(key: string, limit: number): TestCharge & { limit: number } {
    const meters = ALGORITHMS.map((algorithm) => createMeter(algorithm, limit, Unit.DAY));
    const window = this.pick(EPOCH_CALENDAR.getWindow(Unit.DAY), this.pick(...meters));
    return { key, limit, window, failureMode: 'local' };
  }

  createGroup(charges: readonly Charge[], policy: ChargePolicy): ChargeGroup {
    this.#requests += 1;
    return buildGroup(charges, {
      policy,
      requestId: this.pick('', '', `r${this.#requests}`),
      retriesRefunds: this.pick(true, true, true, false, undefined),
      ...this.pick({}, { isAllowedOverLimit: ({ isBinding }: Charge) => !isBinding }),
    });
  }

  createRequest(counters: readonly TestCharge[]): ChargeGroup {
    const policy = this.pick(ALL, STOP_WHEN_OVER, ALL_OR_NOTHING);
    const first = this.randomBelow(counters.length);
    const charges = counters.slice(first, first + this.pick(1, 2, 3)).map((counter) => {
      const kind = this.pick<Partial<TestCharge>>(
        {},
        {},
        { isRefund: true },
        { isPayment: policy === ALL },
      );
      return charge({
        ...counter,
        ...kind,
        hits: this.randomBelow(5),
        isBinding: this.pick(true, true, false),
      });
    });
    // As in the limiter, a charge that gets no reading keeps a count of 0.
    for (const sent of charges) sent.before = 0;
    return this.createGroup(charges, policy);
  }

  send(group: ChargeGroup): ChargeGroup {
    this.guard.charge([group], IGNORE_RESULT);
    return group;
  }

  /** Ends the outage, and returns the stored counts after the replay. */
  recover(counters: readonly TestCharge[]): number[] {
    this.inner.setFailure(null);
    vi.advanceTimersByTime(5000);
    expect([this.guard.replay.entries, vi.getTimerCount()]).toEqual([0, 0]);
    return counters.map((counter) => chargeSync(this.inner, { ...counter, hits: 0 }).after);
  }
}

function forScenes(count: number, check: (scene: Scene) => void): void {
  for (let run = 1; run <= count; run += 1) {
    try {
      check(new Scene(deriveSeed(run)));
    } catch (error) {
      (error as Error).message = `Scene ${run}: ${(error as Error).message}`;
      throw error;
    }
  }
}

function toReading({ degraded, before, after, isGuess = false }: Charge): Reading | null {
  return degraded === null ? null : { before, after, isGuess };
}

/** Fails the request as a whole, or on only some servers of a cluster. */
function checkFailedRequest(scene: Scene, model: OutageModel, request: ChargeGroup): void {
  const result = scene.pick(null, null, 'not-applied', 'applied', 'unknown');
  const outcome = new DeferredOutcome();
  const failure: StoreFailure = { code: 'timeout', text: 'late', ...(result && { outcome }) };
  const served = Array.from({ length: scene.pick(0, 0, 1, 2) }, (_, index) =>
    chargeSync(scene.inner.memory, {
      key: `served${index}`,
      limit: scene.pick(0, 99),
      isBinding: scene.pick(true, false),
    }),
  );
  // Beside a working server, only each failed part is atomic.
  const isOnePart = served.length > 0 && request.policy === ALL_OR_NOTHING;
  const shards = isOnePart ? [request.charges] : request.charges.map((failed) => [failed]);
  const parts = shards.map((charges) => ({ ...request, charges, failure }));
  scene.inner.failure =
    served.length > 0 ? { ...UNAVAILABLE, parts } : scene.pick(failure, { ...failure, parts });
  const isRejected = served.some((reading) => reading.isBinding && isOver(reading));
  const expected = model.fail(request, result ?? 'not-applied', isRejected);

  const sent = scene.send({ ...request, charges: [...served, ...request.charges] });
  if (result !== null) outcome.resolve(result);

  expect(sent.charges.map(toReading)).toEqual([...served.map(() => null), ...expected]);
  expect(sent.charges.map(({ degraded }) => degraded)).not.toContain('unavailable');
  expect(sent.failure).toBe(expected.includes(null) ? scene.inner.failure : null);
}

testRounds('readings and replayed hits match the model', { short: 150, long: 600 }, (count) =>
  forScenes(count, (scene) => {
    const model = new OutageModel(scene.replicas);
    const counters = ['a', 'b', 'c'].map((key) => ({
      ...scene.createCounter(key, scene.pick(6, 20, 21)),
      failureMode: scene.pick('local', scene.pick(...FAILURE_MODES)),
    }));
    for (const counter of counters) {
      const hits = scene.pick(0, 1, counter.limit - 3, counter.limit);
      model.addCounter(chargeSync(scene.guard, { ...counter, hits }));
    }
    const requests = Array.from({ length: REQUESTS_PER_OUTAGE }, () =>
      scene.createRequest(counters),
    );
    for (const request of requests) checkFailedRequest(scene, model, request);

    expect(scene.recover(counters)).toEqual(model.countsAfterReplay);
    const { replay, degradedCounts } = scene.guard;
    expect([
      replay.replayedHits,
      replay.confirmedHits,
      replay.missingHits,
      replay.lostHits,
      replay.keyBytes,
    ]).toEqual([model.replayedHits, model.confirmedHits, model.unknownHits, 0, 0]);
    const byMode = Map.groupBy(
      requests.flatMap(({ charges }) => charges),
      ({ limit }) => `${limit.failureMode} timeout`,
    );
    expect(degradedCounts).toEqual(
      new Map([...byMode].map(([name, { length }]) => [name, length])),
    );
  }),
);

test('a reading includes the hits that await replay, unless its request must keep its result', () =>
  forScenes(200, (scene) => {
    const counters = ['a', 'b'].map((key) => scene.createCounter(key, 4));
    scene.inner.failure = UNAVAILABLE;
    const pending = counters.map(
      (counter) => chargeSync(scene.guard, { ...counter, hits: scene.pick(0, 3, 4) }).hits,
    );
    scene.inner.failure = null;
    const policy = scene.pick(ALL, ALL_OR_NOTHING);
    const charges = counters.map((counter) => {
      const requiresQuota = policy === ALL_OR_NOTHING && scene.pick(true, false);
      return charge({ ...counter, requiresQuota, hits: requiresQuota ? 0 : scene.pick(0, 2) });
    });
    const { requestId } = scene.send(scene.createGroup(charges, policy));

    const isFinal =
      requestId !== '' || (policy === ALL_OR_NOTHING && charges.some(({ hits }) => hits > 0));
    for (const [index, { before, after, hits, requiresQuota, degraded }] of charges.entries()) {
      const used = isFinal ? 0 : pending[index]!;
      const needed = requiresQuota === true && used === 4 ? 1 : hits;
      expect([before, after, degraded]).toEqual([used, used + needed, null]);
    }
    expect(scene.recover(counters)).toEqual(
      charges.map(({ hits }, index) => hits + pending[index]!),
    );
  }));

test("for 3 s after an outage or a stall, Envoy's refund waits 3 s for another replica's hits", () =>
  forScenes(400, (scene) => {
    const counter = scene.createCounter('k', 100);
    const stored = chargeSync(scene.guard, { ...counter, hits: scene.pick(0, 2, 5, 7) }).hits;
    const event = scene.pick('none', 'stall', 'outage', 'both');
    if (event === 'outage' || event === 'both') {
      scene.inner.setFailure(UNAVAILABLE);
      vi.advanceTimersByTime(10_000);
      scene.inner.setFailure(null);
    }
    if (event === 'stall' || event === 'both')
      scene.guard.replay.recordStall(event === 'stall' ? 3000 : 1);
    const [refundMs, hitsMs] = [scene.pick(0, 2999, 3000), scene.pick(0, 2900, 3100)];

    vi.advanceTimersByTime(refundMs);
    const refund = charge({ ...counter, hits: 5, isRefund: true });
    const { retriesRefunds, requestId } = scene.send(scene.createGroup([refund], ALL));
    const isKept =
      event !== 'none' && refundMs < 3000 && retriesRefunds === true && requestId === '';
    expect(scene.guard.replay.entries).toBe(isKept && stored < 5 ? 1 : 0);
    vi.advanceTimersByTime(hitsMs);
    chargeSync(scene.inner, { ...counter, hits: 20 });

    const refunded = isKept && hitsMs < 3000 ? 5 : Math.min(5, stored);
    expect(scene.recover([counter])).toEqual([stored + 20 - refunded]);
  }));

test("a payment that overdraws a token bucket reports when the replica's share has room again", () =>
  forScenes(30, (scene) => {
    const bucket = {
      key: 'k',
      limit: 12,
      window: createMeter('token_bucket', 12, Unit.DAY),
      failureMode: 'local',
    } as const;
    scene.inner.failure = UNAVAILABLE;
    const { resetMs: ownHitMs } = chargeSync(scene.guard, bucket);
    expect(ownHitMs).toBe(86_400_000 / 12);
    const { resetMs } = chargeSync(scene.guard, {
      ...bucket,
      hits: scene.pick(12, 30),
      isPayment: true,
    });
    scene.wall += resetMs - 1;
    expect(isOver(chargeSync(scene.guard, bucket))).toBe(true);
    scene.wall += 1;
    expect(isOver(chargeSync(scene.guard, bucket))).toBe(false);
  }));

test('a count stays a guess until a reading that cannot be stale replaces it', () =>
  forScenes(60, (scene) => {
    const suffix = scene.pick('ann', 'long'.repeat(500));
    const counter = {
      ...scene.createCounter(`user=${suffix}`, 20),
      ...scene.pick({}, { scope: 'user=', suffix }),
    };
    const isGuess = (hits: number): boolean => {
      scene.inner.failure = UNAVAILABLE;
      return chargeSync(scene.guard, { ...counter, hits }).isGuess === true;
    };
    for (let outage = 0; outage < 2; outage += 1) {
      expect(isGuess(1)).toBe(scene.replicas > 1);
      scene.recover([]);
      const { requestId } = scene.send(scene.createGroup([charge(counter)], ALL));
      expect(isGuess(0)).toBe(scene.replicas > 1 && requestId !== '');
    }
  }));

test('a retry counts once, even if only some servers fail', () =>
  forScenes(30, (scene) => {
    const counter = scene.createCounter('k', 20);
    const served = scene.pick([], [chargeSync(scene.inner, { key: 'served' })]);
    for (let attempt = 0; attempt < 3; attempt += 1) {
      const part = buildGroup([charge(counter)], { requestId: 'r' });
      scene.inner.failure = { ...UNAVAILABLE, parts: [part] };
      scene.send({ ...part, charges: [...served, ...part.charges] });
      expect(part.charges[0]).toMatchObject({ before: 0, after: scene.replicas });
    }
    expect(scene.recover([counter])).toEqual([1]);
  }));
