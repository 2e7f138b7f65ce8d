/**
 * Plays a steady client and an abuser through replaced replicas, a Redis outage and two further windows. The replicas
 * divide the limit, as LOCAL_LIMITER_REPLICAS makes them.
 *
 * These cases are left out:
 * - Rejections during the outage, because each replica then has only a share of the limit, and an estimate of the count.
 * - The hits of a replica that stops during the outage, which are lost with it.
 * - A token bucket's replica that starts during the outage and assumes that it is alone. Its hits drain too fast.
 * - Over 75% of five failed logins. A sliding window spans 21/20 of its length, so it would hold five without any outage.
 */
import { setImmediate } from 'node:timers/promises';
import { describe, expect } from 'vitest';
import { Code } from '../../../src/core/verdict/response.ts';
import { createWorld, sendRequest } from '../../limiter/world.ts';
import { parseTestDescriptors } from '../../support/limits-text.ts';
import { testRounds } from '../../support/runner/rounds.ts';
import { fc } from '../../support/seeded.ts';
import { SharedStore } from '../siblings/simulated-fleet.ts';
import { buildGuard } from './create-guard.ts';
import { UNAVAILABLE } from './failing-store.ts';

const WINDOW_MS = 60_000;
const START = Date.UTC(2030, 0);

interface Kind {
  readonly algorithm: 'fixed_window' | 'sliding_window' | 'token_bucket';
  readonly limit: number;
  readonly percentMax?: number;
  readonly locksOut?: boolean;
  /** Each request is a check without hits. If it is allowed, a reported cost of 1 follows. */
  readonly isLogin?: boolean;
}

const LOGINS = { algorithm: 'sliding_window', locksOut: true, isLogin: true } as const;
const KINDS: Record<string, Kind> = {
  'a fixed window': { algorithm: 'fixed_window', limit: 30 },
  'a sliding window': { algorithm: 'sliding_window', limit: 30 },
  'a token bucket': { algorithm: 'token_bucket', limit: 30 },
  'a fixed window with block_for': { algorithm: 'fixed_window', limit: 30, locksOut: true },
  'a sliding window with block_for': { algorithm: 'sliding_window', limit: 30, locksOut: true },
  'a token bucket with block_for': { algorithm: 'token_bucket', limit: 30, locksOut: true },
  '30 failed logins': { ...LOGINS, limit: 30 },
  '5 failed logins': { ...LOGINS, limit: 5, percentMax: 75 },
};

const windows = (min: number, max: number) =>
  fc.noBias(fc.integer({ min: min * WINDOW_MS, max: max * WINDOW_MS }));

const generateStory = ({ percentMax = 80 }: Kind) =>
  fc.record({
    percent: fc.oneof(fc.constant(percentMax), fc.integer({ min: 20, max: percentMax })),
    replicas: fc.integer({ min: 1, max: 3 }),
    /** The replica of each call, in a cycle. */
    routes: fc.array(fc.nat(5), { minLength: 1, maxLength: 7 }),
    outageAt: windows(1, 3),
    outageMs: windows(0.1, 1.5),
    replacements: fc.array(fc.tuple(windows(0, 5), fc.nat(5)), { maxLength: 3 }),
  });
type Story = ReturnType<typeof generateStory> extends fc.Arbitrary<infer T> ? T : never;

/** An allowed request of the abuser. `heldBy` is the replica that has yet to replay it. */
interface Hit {
  readonly at: number;
  heldBy: object | null;
}

class Fleet {
  elapsedMs = 0;
  readonly now = () => START + this.elapsedMs;
  readonly redis = new SharedStore(this.now);
  readonly #kind: Kind;
  readonly #routes: readonly number[];
  readonly #rules;
  readonly #replicas;
  readonly #calls = new Map<string, number>();

  constructor(kind: Kind, { replicas, routes }: Story) {
    const { algorithm, limit, locksOut, isLogin } = kind;
    this.#kind = kind;
    this.#routes = routes;
    this.#rules = parseTestDescriptors(`
domain: d
costs: upfront
descriptors:
  - key: user
    on_store_failure: local
    ${isLogin ? 'charge: all' : ''}
    rate_limit:
      unit: minute
      requests_per_unit: ${limit}
      algorithm: ${algorithm}
      ${locksOut ? 'block_for: 1h' : ''}
`);
    this.#replicas = Array.from({ length: replicas }, () => this.#startReplica(replicas));
  }

  #startReplica(replicas: number) {
    const { now } = this;
    const guard = buildGuard(this.redis, now, { replicas, monotonic: now });
    const options = { store: guard, sharedKeyPrefix: '', monotonicNow: now, wallNow: now };
    return { guard, world: createWorld(this.#rules, options) };
  }

  /** Returns the stopped replica. */
  replace(route: number): object {
    const index = route % this.#replicas.length;
    const stopped = this.#replicas[index]!;
    stopped.guard.replay.stop();
    const knowsFleet = this.redis.isHealthy || this.#kind.algorithm === 'token_bucket';
    this.#replicas[index] = this.#startReplica(knowsFleet ? this.#replicas.length : 1);
    return stopped;
  }

  /** Returns the replica that counted the request, or null if the request was rejected. */
  request(user: string): object | null {
    const { isLogin } = this.#kind;
    const first = this.#route(user);
    const { overallCode } = sendRequest(first.world, `user=${user}${isLogin ? '@0' : ''}`);
    if (overallCode !== Code.OK) return null;
    if (!isLogin) return first;
    const second = this.#route(user);
    sendRequest(second.world, `user=${user},weir_cost=reported@1`);
    return second;
  }

  #route(user: string) {
    const calls = this.#calls.get(user) ?? 0;
    this.#calls.set(user, calls + 1);
    return this.#replicas[this.#routes[calls % this.#routes.length]! % this.#replicas.length]!;
  }

  async recover(): Promise<void> {
    this.redis.setFailure(null);
    for (const { guard } of this.#replicas) guard.replay.schedule();
    await setImmediate();
    for (const { guard } of this.#replicas) expect(guard.replay.entries).toBe(0);
  }

  [Symbol.dispose](): void {
    for (const { guard } of this.#replicas) guard.replay.stop();
  }
}

/** Returns how many of the hits must still count at the time `at`. */
function countActiveHits({ algorithm, limit }: Kind, hits: readonly Hit[], at: number): number {
  if (algorithm === 'fixed_window')
    return hits.filter((hit) => hit.at >= at - (at % WINDOW_MS)).length;
  if (algorithm === 'sliding_window') return hits.filter((hit) => hit.at > at - WINDOW_MS).length;
  const levels = hits.map(
    (hit, index) => hits.length - index - ((at - hit.at) * limit) / WINDOW_MS,
  );
  return Math.floor(Math.max(0, ...levels));
}

/** Lists the events in order. The abuser sends twice its limit, and starts with the outage so that no lockout is stored yet. */
function listEvents({ limit }: Kind, story: Story) {
  const { percent, outageAt, outageMs, replacements } = story;
  const end = outageAt + outageMs + 2 * WINDOW_MS;
  const pace = (event: 'client' | 'abuser', from: number, perWindow: number) =>
    Array.from({ length: Math.ceil(((end - from) * perWindow) / WINDOW_MS) }, (_, index) => ({
      event,
      at: from + Math.round((index * WINDOW_MS) / perWindow),
    }));
  return [
    { event: 'outage', at: outageAt } as const,
    { event: 'recovery', at: outageAt + outageMs } as const,
    ...replacements.map(([at, route]) => ({ event: 'replacement', at, route }) as const),
    ...pace('client', 0, (limit * percent) / 100),
    ...pace('abuser', outageAt, 2 * limit),
  ].toSorted((a, b) => a.at - b.at);
}

async function play(kind: Kind, story: Story): Promise<void> {
  using fleet = new Fleet(kind, story);
  const clientRejections: number[] = [];
  const abuserExcesses: number[] = [];
  let hits: Hit[] = [];
  for (const step of listEvents(kind, story)) {
    const { event, at } = step;
    const { isHealthy } = fleet.redis;
    fleet.elapsedMs = at;
    if (event === 'outage') fleet.redis.setFailure(UNAVAILABLE);
    else if (event === 'recovery') {
      await fleet.recover();
      for (const hit of hits) hit.heldBy = null;
    } else if (event === 'replacement') {
      const stopped = fleet.replace(step.route);
      hits = hits.filter(({ heldBy }) => heldBy !== stopped);
    } else if (event === 'client') {
      const isRejected = fleet.request('client') === null;
      if (isRejected && isHealthy) clientRejections.push(at);
    } else {
      const replica = fleet.request('abuser');
      if (replica === null) continue;
      if (isHealthy && countActiveHits(kind, hits, at) >= kind.limit) abuserExcesses.push(at);
      hits.push({ at, heldBy: isHealthy ? null : replica });
    }
  }
  expect({ clientRejections, abuserExcesses }).toEqual({
    clientRejections: [],
    abuserExcesses: [],
  });
}

describe.each(Object.entries(KINDS))('with %s', (_, kind) => {
  testRounds(
    "an outage's end rejects no steady client, and keeps an abuser's count",
    { short: 8, long: 150 },
    (numRuns) =>
      fc.assert(
        fc.property(generateStory(kind), (story) => play(kind, story)),
        { numRuns },
      ),
  );
});
