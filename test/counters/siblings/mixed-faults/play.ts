/** Plays a story on fake timers, and reports what each client got and what it is billed. */
import { vi } from 'vitest';
import { MemoryCounterStore } from '../../../../src/counters/memory/memory-counter-store.ts';
import { UsageRecorder } from '../../../../src/limiter/usage/usage-recorder.ts';
import { createWorld, sendRequest } from '../../../limiter/world.ts';
import { parseTestDescriptors } from '../../../support/limits-text.ts';
import type { TestDescriptor } from '../../../support/rules.ts';
import { createSeededRandom } from '../../../support/simulated-disk.ts';
import { Fleet } from './fleet.ts';
import { SimulatedRedis } from './redis-link.ts';
import type { Replica } from './replica.ts';
import type { Fault, Story } from './story.ts';

/** Far from the start of a billing period, when a refund could belong to the previous one. */
const START = Date.UTC(2030, 0, 15);
/** The replicas find each other before the first request. */
const STARTUP_MS = 3000;
/** Covers the last drain, the retries of refunds and the replay. */
const SETTLE_MS = 25_000;
const ALGORITHMS = ['fixed_window', 'sliding_window', 'token_bucket'] as const;
/** The tokens that a prompt uses, and that it reserves. */
const [USED, RESERVED] = [100, 200];

/** `end` is the call that follows an allowed request. `peak` is the most that a request holds, in requests. */
const KINDS = {
  plain: { percent: 90, cost: 1, peak: 1, start: '', end: null },
  reporting: { percent: 90, cost: USED, peak: 1, start: '@0', end: `@${USED}` },
  refunding: {
    percent: 90,
    cost: USED,
    peak: RESERVED / USED,
    start: `@${RESERVED}`,
    end: `@-${RESERVED - USED}`,
  },
  abusing: { percent: 200, cost: 1, peak: 1, start: '', end: null },
} as const;

export interface Client {
  readonly name: string;
  readonly kind: keyof typeof KINDS;
  readonly algorithm: (typeof ALGORITHMS)[number];
  /** The times of its requests, in ms since the first. */
  readonly allowed: number[];
  readonly rejected: number[];
  /** The bill minus what the client has used, in hits. */
  billError: number;
  /** The part of `billError` that calls without a reply explain, whose replica stopped. */
  strandedError: number;
}

function parseRules({ windowMs, limit, isAllOrNothing }: Story, clients: readonly Client[]) {
  const rules = clients.map(({ name, kind, algorithm }) => {
    const rate = `unit: second, unit_multiplier: ${windowMs / 1000}, algorithm: ${algorithm}`;
    const hits = limit * KINDS[kind].cost;
    return `  - { key: ${name}, rate_limit: { ${rate}, requests_per_unit: ${hits} } }`;
  });
  return parseTestDescriptors(`domain: d
costs: upfront
${isAllOrNothing ? 'charge: all_or_nothing' : ''}
on_store_failure: local
descriptors:
  - { key: bill, rate_limit: { unit: month, requests_per_unit: 1000000000, keep_periods: 1 } }
${rules.join('\n')}`);
}

class Play {
  readonly clients = ALGORITHMS.flatMap((algorithm) =>
    (Object.keys(KINDS) as Client['kind'][]).map((kind): Client => {
      const name = `${kind}-${algorithm}`;
      return { name, kind, algorithm, allowed: [], rejected: [], billError: 0, strandedError: 0 };
    }),
  );
  readonly redis = new SimulatedRedis();
  readonly rules: readonly TestDescriptor[];
  readonly fleet: Fleet;
  readonly #story: Story;
  readonly #randomBelow: (max: number) => number;
  readonly #pinned = new Map<Client, Replica>();
  #calls = 0;

  constructor(story: Story) {
    const { seed, timeoutMs } = story;
    this.#story = story;
    this.#randomBelow = createSeededRandom(~seed);
    this.rules = parseRules(story, this.clients);
    const { redis, rules } = this;
    this.fleet = new Fleet({ redis, rules, timeoutMs, randomBelow: this.#randomBelow });
  }

  async run(): Promise<void> {
    const { replicas, faults, endsAt } = this.#story;
    for (let count = replicas; count > 0; count -= 1)
      setTimeout(() => this.fleet.start(), this.#randomBelow(1000));
    await this.fleet.run(STARTUP_MS);
    for (const client of this.clients) this.#startClient(client);
    for (const fault of faults) setTimeout(() => this.#inject(fault), fault.at);
    await this.fleet.run(endsAt + SETTLE_MS);
  }

  #inject(fault: Fault): void {
    const { fleet, redis } = this;
    if (fault.kind === 'start') fleet.start();
    else if (fault.kind === 'stop') {
      // Without a ready replica, Envoy would decide.
      if (fleet.ready.length > 1) fleet.drain(this.#pick(fleet.ready));
    } else if (fault.kind === 'partition') {
      const { link } = this.#pick(fleet.ready);
      link.isCutOff = true;
      setTimeout(() => (link.isCutOff = false), fault.ms);
    } else if ('ms' in fault) {
      redis.state = fault.kind;
      if (fault.kind === 'down') for (const { link } of fleet.replicas) link.drop();
      setTimeout(() => (redis.state = 'up'), fault.ms);
    }
  }

  /** A client's share of its limit includes the reservation of its open request. */
  #startClient(client: Client): void {
    const { limit, windowMs, endsAt } = this.#story;
    const { percent, peak, start, end } = KINDS[client.kind];
    const gapMs = Math.ceil(windowMs / ((limit * percent) / 100 - (peak - 1)));
    const send = (suffix: string, onResponse: (isAllowed: boolean) => void): void =>
      this.#route(client).send(
        `${client.name}=a${suffix} + bill=${client.name}${suffix}`,
        onResponse,
      );
    const request = (): void => {
      const at = Date.now() - START;
      if (at + gapMs < endsAt) setTimeout(request, gapMs);
      send(start, (isAllowed) => {
        client[isAllowed ? 'allowed' : 'rejected'].push(at);
        if (!isAllowed || end === null) return;
        const report = (): void => send(`,weir_cost=reported${end}`, () => {});
        setTimeout(report, 1 + this.#randomBelow(gapMs / 2));
      });
    };
    setTimeout(request, this.#randomBelow(gapMs));
  }

  #route(client: Client): Replica {
    const routes = this.fleet.listRoutes();
    const { routing } = this.#story;
    if (routing === 'round robin') return routes[this.#calls++ % routes.length]!;
    const pinned = routing === 'pinned' ? this.#pinned.get(client) : undefined;
    const replica = pinned !== undefined && routes.includes(pinned) ? pinned : this.#pick(routes);
    this.#pinned.set(client, replica);
    return replica;
  }

  #pick(replicas: readonly Replica[]): Replica {
    return replicas[this.#randomBelow(replicas.length)]!;
  }
}

/** Reads the hits that `weir usage` bills, through a credit of 0. */
async function readBill({ redis, rules }: Play, name: string): Promise<number> {
  const wallNow = (): number => Date.now();
  const store: Pick<typeof redis.memory, 'charge'> = {
    charge: (groups, listener) => {
      for (const { charges } of groups)
        for (const [at, { after }] of redis.serve({ ...groups[0]!, charges }).charges.entries())
          charges[at]!.after = after;
      listener.onComplete(groups);
    },
  };
  const reader = new UsageRecorder({ store, keyPrefix: '', wallNow, wasStalledSince: () => false });
  const { promise, resolve } = Promise.withResolvers<number | null>();
  const world = createWorld(rules, {
    store: new MemoryCounterStore({ now: wallNow }),
    wallNow,
    usageRecorder: {
      record: ({ checks }) => resolve(reader.credit(checks[0]!, 0)),
      recordFailure: () => resolve(null),
    },
  });
  sendRequest(world, `bill=${name}@0`);
  return (await promise)!;
}

export async function play(story: Story): Promise<{ clients: Client[]; hasLoneStop: boolean }> {
  vi.useFakeTimers({ now: START - STARTUP_MS });
  try {
    const run = new Play(story);
    await run.run();
    const { clients, fleet } = run;
    for (const client of clients) {
      const used = client.allowed.length * KINDS[client.kind].cost;
      client.billError = (await readBill(run, client.name)) - used;
      for (const { key, hits } of fleet.strandedWrites) {
        if (!key.includes(client.name)) continue;
        if (key.startsWith('usage,allowed,')) client.strandedError -= hits;
        if (key.startsWith('usage,refunded,')) client.strandedError += hits;
      }
    }
    return { clients, hasLoneStop: fleet.hasLoneStop };
  } finally {
    vi.useRealTimers();
  }
}
