/**
 * Keeps this replica's counts for each block of `*=VALUE` that rejects a network or several clients of a limit. The
 * fleet's history has only whole minutes, and does not say which block rejected a request.
 */
import {
  findStart,
  JUDGED_MINUTES,
  type LimitHistory,
  MINUTE_MS,
} from '../../core/counting/limit-history.ts';
import { mergeSamples } from '../../core/counting/lowest-hashes.ts';
import type { BlockedRequests, RecordedTraffic } from '../../core/counting/recorded-traffic.ts';
import { parseWideNetwork } from '../../core/rules/networks.ts';
import type { WallMs } from '../../core/time.ts';
import {
  appliesToDomain,
  findOverrideBlockedValue,
  type Override,
} from '../../customers/overrides/override-set.ts';
import { FEW_CLIENTS, type OverrideBlocks, type ValueBlock } from './facts.ts';
import type { LimitMonitorDependencies } from './judgment.ts';
import { identifyLimit } from './last-changes.ts';
import type { LimitName, TrafficHistory } from './traffic-history.ts';
import { reviewBlock } from './value-blocks.ts';

/** Beyond this, a new block replaces the one that has rejected least. */
const BLOCKS_PER_LIMIT_MAX = 32;
/** A watched block takes about 2 KB. */
const WATCHED_LIMITS_MAX = 200;

interface WatchedLimit {
  readonly domain: string;
  /** By value. */
  readonly blocks: Map<string, ValueBlock>;
  /** When a block in a customer record last rejected a request. */
  customerBlockedMs: WallMs;
  /** This replica's `deliberate` requests in the latest minute that had any request. */
  minute: { readonly startMs: WallMs; readonly deliberate: number };
}

export class ValueBlockWatch {
  readonly #deps: LimitMonitorDependencies;
  readonly #domainTraffic: TrafficHistory;
  /** By `identifyLimit`. */
  readonly #limits = new Map<string, WatchedLimit>();
  #indexed: readonly Override[] = [];
  /** The blocks in `#indexed`, by value. */
  #overrides = new Map<string | null, Override[]>();

  constructor(deps: LimitMonitorDependencies, domainTraffic: TrafficHistory) {
    this.#deps = deps;
    this.#domainTraffic = domainTraffic;
  }

  /** Takes one collection, in which each worker has its own counts of a limit. */
  record(recorded: readonly RecordedTraffic[]): void {
    const now = this.#deps.wallNow();
    for (const { domain, rule, valueBlocks = [] } of recorded)
      for (const requests of valueBlocks) this.#watch({ domain, rule }, requests, now);
    if (this.#limits.size === 0) return;
    for (const traffic of recorded) {
      const limit = this.#limits.get(identifyLimit(traffic.domain, traffic.rule));
      if (limit !== undefined) addCounts(limit, traffic, now);
    }
    for (const [id, limit] of this.#limits) {
      this.#dropEndedBlocks(limit, now);
      if (limit.blocks.size === 0) this.#limits.delete(id);
    }
  }

  /** Also notes which blocks have proved harmless. */
  find({ domain, rule }: LimitName, history: LimitHistory): OverrideBlocks | undefined {
    const [limit, now] = [this.#limits.get(identifyLimit(domain, rule)), this.#deps.wallNow()];
    // A forced mode, and not a block, decides what the limit allows.
    if (!limit || this.#deps.overrides.active.find(domain)?.forced === 'closed') return undefined;
    for (const [value, block] of limit.blocks)
      limit.blocks.set(value, reviewBlock(history, block, now));
    return {
      blocks: [...limit.blocks.values()].filter(({ seenMs }) => isRecent(seenMs, now)),
      domainHistory: this.#domainTraffic.find(domain, ''),
      hasBlockedCustomers: isRecent(limit.customerBlockedMs, now),
    };
  }

  #watch({ domain, rule }: LimitName, { value, clients }: BlockedRequests, now: WallMs): void {
    const id = identifyLimit(domain, rule);
    const known = this.#limits.get(id);
    if (known ? known.blocks.has(value) : this.#limits.size >= WATCHED_LIMITS_MAX) return;
    // A block of a single client rejects that client on purpose.
    if (clients.length <= FEW_CLIENTS && parseWideNetwork(value) === null) return;
    const override = this.#findOverride(domain, value);
    if (override === undefined) return;
    const limit = this.#limits.getOrInsertComputed(id, () => ({
      domain,
      blocks: new Map(),
      customerBlockedMs: -Infinity,
      minute: { startMs: 0, deliberate: 0 },
    }));
    const { blocks } = limit;
    if (blocks.size >= BLOCKS_PER_LIMIT_MAX) {
      const settled = [...blocks.values()].filter(({ countedMs }) => countedMs < now);
      const [least] = settled.sort((a, b) => a.rejected - b.rejected);
      if (least === undefined) return;
      blocks.delete(least.value);
    }
    const setMs = override.lengthMs === undefined ? now : override.untilMs - override.lengthMs;
    const terms = { value, isScoped: override.domain !== domain, setMs, fromMs: setMs };
    const review = { isHarmless: false, earlyRate: 0 };
    blocks.set(value, { ...terms, ...startCounts(limit, now), ...review, seenMs: now });
  }

  /** What a block has taken from the limit must not be blamed on the blocks that remain, so their counts start over. */
  #dropEndedBlocks(limit: WatchedLimit, now: WallMs): void {
    const { domain, blocks } = limit;
    const ended = [...blocks.values()].filter(({ value }) => !this.#findOverride(domain, value));
    for (const { value } of ended) blocks.delete(value);
    if (ended.every(({ isHarmless }) => isHarmless)) return;
    for (const [value, block] of blocks)
      blocks.set(value, { ...block, ...startCounts(limit, now), fromMs: now });
  }

  /** Prefers a block of every domain, because the command that clears it also clears the domain's own. */
  #findOverride(domain: string, value: string): Override | undefined {
    const { overrides, rules, wallNow } = this.#deps;
    if (this.#indexed !== overrides.set.overrides) {
      this.#indexed = overrides.set.overrides;
      this.#overrides = Map.groupBy(this.#indexed, findOverrideBlockedValue);
    }
    const active = (this.#overrides.get(value) ?? []).filter(
      (block) => block.untilMs > wallNow() && appliesToDomain(block, domain, rules.current),
    );
    return active.find((block) => block.domain !== domain) ?? active[0];
  }
}

function startCounts(limit: WatchedLimit, now: WallMs) {
  const counts = { allowed: 0, deliberate: 0, rejected: 0, clients: [], blockedClients: [] };
  return { ...counts, countedMs: now, deliberateBefore: countThisMinute(limit, now) };
}

function countThisMinute({ minute }: WatchedLimit, now: WallMs): number {
  return minute.startMs === findStart(now, MINUTE_MS) ? minute.deliberate : 0;
}

function addCounts(limit: WatchedLimit, traffic: RecordedTraffic, now: WallMs): void {
  const { counts, valueBlocks } = traffic;
  if (counts.blocked > 0) limit.customerBlockedMs = now;
  const deliberate = countThisMinute(limit, now) + counts.deliberate;
  limit.minute = { startMs: findStart(now, MINUTE_MS), deliberate };
  const blocked = new Set(valueBlocks?.flatMap(({ clients }) => clients.map(([hash]) => hash)));
  // The clients of other blocks are not spared.
  const spared = counts.clients.filter(([hash]) => !blocked.has(hash));
  for (const [value, block] of limit.blocks) {
    const own = valueBlocks?.find((requests) => requests.value === value);
    // The first collection also has requests from before the block.
    const isFirst = block.countedMs === now;
    const allowedBefore = isFirst ? (own?.allowedBefore ?? counts.allowed) : 0;
    const blockedClients = own?.clients ?? [];
    limit.blocks.set(value, {
      ...block,
      seenMs: own ? now : block.seenMs,
      allowed: block.allowed + counts.allowed - allowedBefore,
      deliberate: block.deliberate + counts.deliberate,
      rejected: block.rejected + (own?.rejected ?? 0),
      clients: mergeSamples([block.clients, blockedClients, isFirst ? [] : spared]),
      blockedClients: mergeSamples([block.blockedClients, blockedClients]),
    });
  }
}

function isRecent(atMs: WallMs, now: WallMs): boolean {
  return now - atMs <= JUDGED_MINUTES * MINUTE_MS;
}
