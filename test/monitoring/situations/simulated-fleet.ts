/**
 * The simulated harness: replicas on a simulated clock, which run an hour of traffic in a second or two. Use it to check
 * a decision, and ../real-fleet.ts to check that the parts are connected. No timeout or real delay affects a result.
 */
import { Redis } from 'ioredis';
import { afterAll, beforeAll } from 'vitest';
import { type HistoryIndex, HistoryStore } from '../../../src/admin/judge/history-store.ts';
import type { LastImport } from '../../../src/admin/judge/last-import.ts';
import { type LimitHistory, mergeHistories } from '../../../src/core/counting/limit-history.ts';
import type { ServiceProblem } from '../../../src/core/problem-kinds.ts';
import { parseDescriptor } from '../../../src/core/rules/parse-descriptor.ts';
import type { Descriptor } from '../../../src/core/rules/request.ts';
import { SLOT_KEY } from '../../../src/core/verdict/slots.ts';
import { MemoryCounterStore } from '../../../src/counters/memory/memory-counter-store.ts';
import { NO_OVERRIDES, type Override } from '../../../src/customers/overrides/override-set.ts';
import { listAccessChanges } from '../../../src/customers/records/access-changes.ts';
import type { AccessCounts } from '../../../src/customers/records/removals.ts';
import { SharedEdits } from '../../../src/service/edits/shared-edits.ts';
import { rotatePeaks } from '../../../src/service/monitoring/rule-metrics.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { deriveSeed } from '../../support/seeded.ts';
import { createSeededRandom } from '../../support/simulated-disk.ts';
import {
  type Check,
  evaluate,
  GROUPS,
  parsePage,
  SCRAPE_SECONDS,
  type Scrape,
} from '../promtool.ts';
import { createReplica } from './simulated-replica.ts';

/** Requests that arrive at random. */
export interface Stream {
  /** Descriptors, joined by ` + `. `#` stands for the number of a random client. */
  readonly send: string;
  readonly clients?: number;
  /** Requests per second, which may depend on the minute. */
  readonly rate: number | ((minute: number) => number);
  readonly from?: number;
  readonly until?: number;
  readonly domain?: string;
  /** The descriptors' `hits_addend`. */
  readonly cost?: number;
  /** How often a client repeats a rejected request at once. */
  readonly retries?: number;
  /** How often a client repeats an allowed request at once. */
  readonly repeats?: number;
  /** The fraction of concurrency slots that are never released. The others are released at once. */
  readonly leaks?: number;
}

export interface Situation {
  readonly name: string;
  readonly limits: string;
  readonly replicas?: number;
  readonly traffic: readonly Stream[];
  /** By the minute at which they happen. */
  readonly events?: Readonly<Record<number, (fleet: SimulatedFleet) => unknown>>;
  /** The minute at which the situation begins, and its last one. The defaults are ONSET and 25 minutes later. */
  readonly minutes?: readonly [onset: number, end: number];
}

export const ONSET = 20;
const TICK_MS = 100;
const POLL_MS = 5000;
/** The other rules look at Redis, Envoy, latency and the processes, which the simulation lacks. */
const groups = GROUPS.map((group) => ({
  ...group,
  rules: group.rules.filter(
    ({ record, expr }) =>
      ['weir-harm', 'weir-problems', 'weir-quiet-rules'].includes(group.name) ||
      `${record} ${expr}`.includes('own_quota_rejections'),
  ),
}));

/** Stands in for Redis, whose calls would take half of a simulation's time, and time out on a busy machine. */
class MemoryHistoryStore extends HistoryStore {
  readonly #histories = new Map<string, string>();
  #index: HistoryIndex | null = null;

  override async readIndex(): Promise<HistoryIndex | null> {
    return this.#index;
  }

  override async read(digest: string): Promise<LimitHistory | null> {
    return JSON.parse(this.#histories.get(digest) ?? 'null');
  }

  override async add(...[digest, { known, added }, now]: Parameters<HistoryStore['add']>) {
    const sum = mergeHistories((await this.read(digest)) ?? known, added, now);
    this.#histories.set(digest, JSON.stringify(sum));
    this.#index = {
      sinceMs: now,
      ...this.#index,
      limits: { ...this.#index?.limits, [digest]: now },
    };
    return sum;
  }
}

class SimulatedFleet {
  /** 13:00 UTC. */
  startMs = Date.UTC(2026, 2, 10, 13);
  elapsedMs = 0;
  readonly now = (): number => this.startMs + this.elapsedMs;
  readonly store = new MemoryCounterStore({ now: this.now });
  readonly log: string[] = [];
  readonly replicas: ReturnType<typeof createReplica>[] = [];
  readonly histories: HistoryStore;
  readonly edits: SharedEdits;
  lastImport: LastImport | null = null;
  overrideSet = NO_OVERRIDES;
  readonly #imported: string[] = [];
  #limits: string;
  #started = 0;

  constructor(client: Redis, keyPrefix: string, limits: string) {
    const call = (command: string, args: readonly (string | number)[]) =>
      client.call(command, ...args);
    const shared = { key: 'weir:overrides', redis: { call, close: () => {} } };
    this.histories = new MemoryHistoryStore({ ...shared, keyPrefix, hashValue: null });
    this.edits = new SharedEdits(shared, keyPrefix);
    this.#limits = limits;
  }

  async addReplicas(count: number): Promise<void> {
    for (let n = 0; n < count; n++) {
      const replica = createReplica(`weir-${++this.#started}`, this);
      await replica.load(this.#limits);
      replica.overrides.put(this.overrideSet);
      this.replicas.push(replica);
    }
  }

  async reload(from: string, to: string): Promise<void> {
    this.#edit(from, to);
    for (const replica of this.replicas) await replica.load(this.#limits);
  }

  /** Lets only the first replica load an edit. A `reload` without a change then reaches the others. */
  async reloadFirst(from: string, to: string): Promise<void> {
    this.#edit(from, to);
    await this.replicas[0]?.load(this.#limits);
  }

  /** Replaces every replica with a new one, which may have other limits. */
  async rollOut(from = '', to = ''): Promise<void> {
    this.#edit(from, to);
    this[Symbol.dispose]();
    await this.addReplicas(this.replicas.splice(0).length);
  }

  override(what: Override['what']): void {
    const { version, overrides } = this.overrideSet;
    const terms = { untilMs: this.now() + 86_400_000, lengthMs: 86_400_000 };
    const added = { domain: 'shop', what, by: 'ann', reason: 'test', ...terms };
    this.overrideSet = { ...NO_OVERRIDES, version: version + 1, overrides: [...overrides, added] };
    for (const replica of this.replicas) replica.overrides.put(this.overrideSet);
  }

  /** Blocks `*=VALUE`. */
  block(value: string): void {
    this.override({ kind: 'limit', rule: '', descriptor: [{ key: '*', value }], requests: 0 });
  }

  clearLastOverride(): void {
    const { version, overrides } = this.overrideSet;
    this.overrideSet = { ...NO_OVERRIDES, version: version + 1, overrides: overrides.slice(0, -1) };
    for (const replica of this.replicas) replica.overrides.put(this.overrideSet);
  }

  clearOverrides(): void {
    this.overrideSet = { ...NO_OVERRIDES, version: this.overrideSet.version + 1 };
    for (const { overrides } of this.replicas) overrides.put(this.overrideSet);
  }

  /** `record` is as Weir stores it, such as a plan's name. It lasts until a replica is replaced. */
  setCustomer(descriptor: string, record: string): void {
    const { entries } = parseDescriptor(descriptor) as Descriptor;
    for (const { overrides } of this.replicas)
      overrides.setCustomerLimits('shop', [[entries, record]]);
  }

  /** Gives the first `count` customers the same record. */
  importCustomers(count: number, record: string): void {
    const accessChanges: AccessCounts = {};
    for (let n = 0; n < count; n++) {
      this.setCustomer(`customer=c${n}`, record);
      for (const kind of listAccessChanges(this.#imported[n] ?? '', record))
        accessChanges[kind] = (accessChanges[kind] ?? 0) + 1;
      this.#imported[n] = record;
    }
    this.lastImport = { atMs: this.now(), undoId: '1a2b', accessChanges };
  }

  [Symbol.dispose](): void {
    for (const { edits } of this.replicas) edits.stop();
  }

  #edit(from: string, to: string): void {
    if (!this.#limits.includes(from)) throw new Error(`the limits lack '${from}'`);
    this.#limits = this.#limits.replace(from, to);
  }
}

/** Starts a Redis for the enclosing suite's records of edits, and returns a function that creates a fleet. */
export function useFleetFactory() {
  const resources = new AsyncDisposableStack();
  let client: Redis;
  let fleets = 0;
  beforeAll(async () => {
    const { port } = resources.use(await startRedis());
    client = resources.adopt(new Redis(port, '127.0.0.1'), (redis) => redis.disconnect());
  });
  afterAll(() => resources.disposeAsync());
  return (limits: string) => new SimulatedFleet(client, `${++fleets}:`, limits);
}

/** Returns a function that plays a situation. */
export function useSimulatedFleet() {
  const createFleet = useFleetFactory();
  return async (situation: Situation) => {
    using fleet = createFleet(situation.limits);
    return await play(fleet, situation);
  };
}

async function play(fleet: SimulatedFleet, situation: Situation) {
  const { replicas = 2, events = {}, minutes: [onset, end] = [ONSET, ONSET + 25] } = situation;
  await fleet.addReplicas(replicas);
  const random = createSeededRandom(deriveSeed(situation.name.length));
  const scrapes: Scrape[] = [];
  /** Every problem that a replica had, with the seconds since the onset. */
  const problems: (ServiceProblem & { readonly seconds: number })[] = [];
  for (; fleet.elapsedMs <= end * 60_000; fleet.elapsedMs += TICK_MS) {
    const minute = fleet.elapsedMs / 60_000;
    if (Object.hasOwn(events, minute)) await events[minute]?.(fleet);
    for (const stream of situation.traffic) sendArrivals(fleet, stream, minute, random);
    if (fleet.elapsedMs % POLL_MS !== 0) continue;
    const seconds = fleet.elapsedMs / 1000 - 60 * onset;
    for (const { monitor, rules, telemetry } of fleet.replicas) {
      if (Number.isInteger(minute)) await rotatePeaks(rules.current);
      await monitor.poll();
      problems.push(...telemetry.findProblems().map((problem) => ({ ...problem, seconds })));
    }
    if (fleet.elapsedMs % (1000 * SCRAPE_SECONDS) === 0) scrapes.push(await scrape(fleet));
  }
  const check = (checks: readonly Check[]) => evaluate(scrapes, checks, { groups });
  return { onset, end, problems, log: fleet.log, check };
}

function sendArrivals(
  { replicas }: SimulatedFleet,
  stream: Stream,
  minute: number,
  random: (n: number) => number,
): void {
  const { send, clients = 1, rate, from = 0, until = Infinity } = stream;
  const { domain = 'shop', cost, retries = 0, repeats = 0, leaks = 0 } = stream;
  if (minute < from || minute >= until) return;
  const mean = ((typeof rate === 'number' ? rate : rate(minute)) * TICK_MS) / 1000;
  // Knuth's method draws the number of arrivals from a Poisson distribution.
  for (let product = random(1e6) / 1e6; product > Math.exp(-mean); product *= random(1e6) / 1e6) {
    const descriptors = send
      .replaceAll('#', String(random(clients)))
      .split(' + ')
      .map((text) => ({
        ...(parseDescriptor(text) as Descriptor),
        ...(cost !== undefined && { hitsAddend: cost }),
      }));
    for (let attempt = 0; attempt <= Math.max(retries, repeats); attempt++) {
      const replica = replicas[random(replicas.length)];
      if (replica === undefined) break;
      const slotToken = replica.send(domain, descriptors);
      if (slotToken === null) continue;
      if (slotToken !== '' && random(1e6) >= leaks * 1e6)
        replica.send(
          domain,
          descriptors.map((held) => toRelease(held, slotToken)),
        );
      if (attempt >= repeats) break;
    }
  }
}

function toRelease(descriptor: Descriptor, slotToken: string): Descriptor {
  const entries = [...descriptor.entries, { key: SLOT_KEY, value: slotToken }];
  return { ...descriptor, entries, isNegativeHits: true };
}

async function scrape({ replicas }: SimulatedFleet): Promise<Scrape> {
  const pages = replicas.map(async ({ name, telemetry }) =>
    parsePage(await telemetry.page(), `job="weir",instance="${name}"`),
  );
  return new Map((await Promise.all(pages)).flat());
}
