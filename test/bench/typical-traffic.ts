/** The limits, calls and stored history of a typical replica: many limits, each of which rejects a few requests. */
import { HistoryStore } from '../../src/admin/judge/history-store.ts';
import { identifyLimit } from '../../src/admin/judge/last-changes.ts';
import { addCount } from '../../src/core/counting/count-histogram.ts';
import {
  createCounts,
  findStart,
  HISTORY_MS,
  HOUR_MS,
  type HourTraffic,
  type LimitHistory,
  MINUTE_MS,
  type MinuteTraffic,
} from '../../src/core/counting/limit-history.ts';
import { addClient, hashSampledClient } from '../../src/core/counting/lowest-hashes.ts';
import type { RedisCaller } from '../../src/customers/store/redis-layout.ts';
import { requestBytes } from '../support/clients/request-bytes.ts';
import { createSeededRandom } from '../support/simulated-disk.ts';

const DOMAIN = 'checkout';
const LIMITS = 200;
/** As in the other rows. */
const DESCRIPTORS = 3;
const CLIENTS = 1000;
/** The window is long, because a reset would end the rejections. */
const REQUESTS_PER_DAY = 100_000;
/** One in this many calls comes from a client that has used up all of its limits. */
const CALLS_PER_REJECTION = 100;
const HEAVY_CLIENT = 'heavy';
/** The calls repeat after this many, by which time every limit has rejected some. */
const CALLS = 20_000;
const KEYS = Array.from({ length: LIMITS }, (_, index) => `route_${index}`);

export function formatTypicalLimits(): string {
  const rules = KEYS.map(
    (key) =>
      `  - { key: ${key}, rate_limit: { unit: day, requests_per_unit: ${REQUESTS_PER_DAY} } }\n`,
  );
  return `domain: ${DOMAIN}\ndescriptors:\n${rules.join('')}`;
}

function encodeCall(keys: readonly string[], value: string, hitsAddend = 1): Uint8Array {
  const descriptors = keys.map((key) => ({ entries: [{ key, value }] }));
  return requestBytes({ domain: DOMAIN, descriptors, hitsAddend });
}

/** Returns the calls that use up the heavy client's limits. */
export function buildExhaustingCalls(): Uint8Array[] {
  return KEYS.map((key) => encodeCall([key], HEAVY_CLIENT, REQUESTS_PER_DAY));
}

export function buildTypicalCalls(): Uint8Array[] {
  const random = createSeededRandom(1);
  return Array.from({ length: CALLS }, (_, call) => {
    const first = random(LIMITS);
    const keys = [...KEYS, ...KEYS].slice(first, first + DESCRIPTORS);
    const isHeavy = call % CALLS_PER_REJECTION === 0;
    return encodeCall(keys, isHeavy ? HEAVY_CLIENT : `client-${random(CLIENTS)}`);
  });
}

/** Stores the history that a week of these calls at `perSecond` would have left. */
export async function storeWeek(redis: RedisCaller, perSecond: number): Promise<void> {
  const store = new HistoryStore({ key: 'weir:overrides', redis, keyPrefix: '', hashValue: null });
  const [random, now] = [createSeededRandom(2), Date.now()];
  const perMinute = (60 * perSecond * DESCRIPTORS) / LIMITS;
  for (const key of KEYS) {
    const added: LimitHistory = {
      sinceMs: now - HISTORY_MS,
      minutes: listStarts(now, HOUR_MS, MINUTE_MS).map((at) => buildMinute(at, perMinute, random)),
      hours: listStarts(now, HISTORY_MS, HOUR_MS).map((at) =>
        buildHour(at, 60 * perMinute, random),
      ),
    };
    await store.add(store.digest(identifyLimit(DOMAIN, key)), { known: null, added }, now);
  }
}

type Random = (bound: number) => number;

function listStarts(now: number, spanMs: number, lengthMs: number): number[] {
  const firstMs = findStart(now - spanMs, lengthMs);
  return Array.from({ length: spanMs / lengthMs }, (_, index) => firstMs + index * lengthMs);
}

/** Identical rows would compress better than real ones. */
function vary(mean: number, random: Random): number {
  return Math.round((mean * (80 + random(41))) / 100);
}

function buildMinute(startMs: number, mean: number, random: Random): MinuteTraffic {
  const counts = createCounts();
  const requests = vary(mean, random);
  for (let request = 0; request < requests; request += 1) {
    const isHeavy = random(CALLS_PER_REJECTION) === 0;
    const hash = hashSampledClient(isHeavy ? HEAVY_CLIENT : `client-${random(CLIENTS)}`);
    addClient(counts.clients, [hash]);
    if (isHeavy) addClient(counts.rejectedClients, [hash, 1, 0, 0]);
    counts[isHeavy ? 'rejected' : 'allowed'] += 1;
  }
  const readings = Math.min(12, requests);
  return {
    ...counts,
    startMs,
    size: `${REQUESTS_PER_DAY} 86400000 ${REQUESTS_PER_DAY}`,
    quota: counts.rejected > 0 ? REQUESTS_PER_DAY : 0,
    readings,
    rejectedPercents: Math.round((100 * readings * counts.rejected) / requests),
  };
}

function buildHour(startMs: number, mean: number, random: Random): HourTraffic {
  const counts: number[] = [];
  const highest = Math.ceil((24 * mean) / CLIENTS);
  for (let count = 1; count <= highest; count += 1)
    addCount(counts, count, vary(mean / highest, random));
  addCount(counts, REQUESTS_PER_DAY + 1, vary(mean / CALLS_PER_REJECTION, random));
  const requests = counts.reduce((sum, each) => sum + each, 0);
  return { startMs, window: 'd', requests, counts, capped: 0, cappedAt: 0 };
}
