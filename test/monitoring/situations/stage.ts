/** Plays a situation on a simulated fleet, and evaluates the shipped alerts on its scrapes with promtool. */
import { afterAll, beforeAll } from 'vitest';
import type { ServiceProblem } from '../../../src/core/problem-kinds.ts';
import { parseDescriptor } from '../../../src/core/rules/parse-descriptor.ts';
import type { Descriptor } from '../../../src/core/rules/request.ts';
import { SLOT_KEY } from '../../../src/core/verdict/slots.ts';
import { readSettings } from '../../../src/settings/read-settings.ts';
import type { Settings } from '../../../src/settings/settings.ts';
import { parsePage, runPromtool } from '../../integration/monitoring/replay.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { deriveSeed } from '../../support/seeded.ts';
import { createSeededRandom } from '../../support/simulated-disk.ts';
import { readRules } from '../shipped.ts';
import { SimulatedFleet } from './simulated-fleet.ts';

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

export interface Recording {
  /** Every problem that a replica had, with the seconds since the onset. */
  readonly problems: readonly (ServiceProblem & { readonly seconds: number })[];
  readonly log: readonly string[];
  /** Returns promtool's complaints unless each expression has the given labels at the given minute. */
  evaluate(
    checks: readonly (readonly [minute: number, expr: string, ...labels: string[]])[],
  ): Promise<string>;
}

export const ONSET = 20;
export const PAGING = 'group by (rule) (ALERTS{severity="page",alertstate="firing"})';
export const EVER_PAGED =
  'group by (rule) (last_over_time(ALERTS{severity="page",alertstate="firing"}[1d]))';
const TICK_MS = 100;
const POLL_MS = 5000;
const SCRAPE_MS = 30_000;
/** The other groups look at Redis, latency and the processes, which the simulation lacks. */
const GROUPS = ['weir-harm', 'weir-problems', 'weir-quiet-rules', 'weir-callers'];

/** Starts a Redis for the enclosing suite, and returns a function that plays a situation under its own key prefix. */
export function useStage(): (situation: Situation) => Promise<Recording> {
  let redis: Awaited<ReturnType<typeof startRedis>>;
  let fleets = 0;
  beforeAll(async () => {
    redis = await startRedis();
  });
  afterAll(() => redis[Symbol.asyncDispose]());
  return (situation) => {
    const env = { REDIS_URL: `127.0.0.1:${redis.port}`, CACHE_KEY_PREFIX: `${++fleets}:` };
    return play(situation, (readSettings(env) as { settings: Settings }).settings);
  };
}

export async function play(situation: Situation, settings: Settings): Promise<Recording> {
  const {
    limits,
    replicas = 2,
    events = {},
    minutes: [onset, end] = [ONSET, ONSET + 25],
  } = situation;
  using fleet = new SimulatedFleet(settings, limits);
  await fleet.addReplicas(replicas);
  const random = createSeededRandom(deriveSeed(situation.name.length));
  const scrapes: Map<string, number>[] = [];
  const problems: Recording['problems'][number][] = [];
  for (; fleet.elapsedMs <= end * 60_000; fleet.elapsedMs += TICK_MS) {
    const minute = fleet.elapsedMs / 60_000;
    if (Object.hasOwn(events, minute)) await events[minute]?.(fleet);
    for (const stream of situation.traffic) sendArrivals(fleet, stream, minute, random);
    if (fleet.elapsedMs % POLL_MS !== 0) continue;
    await fleet.poll();
    const found = fleet.replicas.flatMap(({ telemetry }) => telemetry.findProblems());
    problems.push(...found.map((problem) => ({ ...problem, seconds: 60 * (minute - onset) })));
    if (fleet.elapsedMs % SCRAPE_MS === 0) scrapes.push(await scrape(fleet));
  }
  return { problems, log: fleet.log, evaluate: (checks) => evaluate(scrapes, checks) };
}

function sendArrivals(
  fleet: SimulatedFleet,
  {
    send,
    clients = 1,
    rate,
    from = 0,
    until = Infinity,
    domain = 'shop',
    cost,
    retries = 0,
    repeats = 0,
    leaks = 0,
  }: Stream,
  minute: number,
  random: (n: number) => number,
): void {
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
      const replica = fleet.replicas[random(fleet.replicas.length)];
      if (replica === undefined) break;
      const slotToken = fleet.send(replica, domain, descriptors);
      if (slotToken === null) continue;
      if (slotToken !== '' && random(1e6) >= leaks * 1e6)
        fleet.send(
          replica,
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

async function scrape({ replicas }: SimulatedFleet): Promise<Map<string, number>> {
  const pages = replicas.map(async ({ name, telemetry }) =>
    parsePage(await telemetry.page(), `job="weir",instance="${name}"`),
  );
  const samples = (await Promise.all(pages)).flat();
  return new Map(
    samples.filter(([series]) => /^weir_(?:rule_|problem|answers_total)/.test(series)),
  );
}

function evaluate(
  scrapes: readonly ReadonlyMap<string, number>[],
  checks: Parameters<Recording['evaluate']>[0],
): Promise<string> {
  const names = new Set(scrapes.flatMap((samples) => [...samples.keys()]));
  const formatSample = (series: string, index: number): string =>
    scrapes[index]?.get(series)?.toFixed(4) ?? (scrapes[index - 1]?.has(series) ? 'stale' : '_');
  return runPromtool(
    {
      interval: `${SCRAPE_MS / 1000}s`,
      input_series: Array.from(names, (series) => ({
        series,
        values: scrapes.map((_, index) => formatSample(series, index)).join(' '),
      })),
      promql_expr_test: checks.map(([minute, expr, ...labels]) => ({
        expr,
        eval_time: `${minute}m`,
        exp_samples: labels.map((set) => ({ labels: `{${set}}`, value: 1 })),
      })),
    },
    readRules().groups.filter(({ name }) => GROUPS.includes(name)),
  );
}
