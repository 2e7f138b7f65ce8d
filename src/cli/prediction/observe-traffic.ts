/** Collects the requests of all replicas for some time. Under heavy traffic it selects some clients of each busy rule. */
import { timestampMs } from '@bufbuild/protobuf/wkt';
import type { Client } from '@connectrpc/connect';
import {
  buildTraffic,
  type CallGroup,
  type Traffic,
} from '../../check/limits/prediction/traffic.ts';
import { HITS_UNSET } from '../../core/rules/request.ts';
import type { DurationMs, WallMs } from '../../core/time.ts';
import type {
  RequestGroup,
  TailRequestsResponse,
  TrafficService,
} from '../../gen/weir/admin/v1/traffic_pb.ts';

export type TailClient = Pick<Client<typeof TrafficService>, 'tailRequests'>;

export interface Observation {
  readonly traffic: Traffic;
  /** Of the busiest rules, one client in this many was sampled. */
  readonly oneIn: number;
  /** Why requests are missing. */
  readonly gaps: string[];
  readonly isShadowMode: boolean;
}

export interface ObserveOptions {
  readonly domains: string[];
  readonly durationMs: DurationMs;
  readonly report: (text: string) => void;
  readonly sleep: (ms: DurationMs) => Promise<void>;
}

/** `TailRequestsRequest` in traffic.proto documents the fields. */
interface Selection {
  readonly families: string[];
  readonly oneIn: number;
  readonly hashes: string[];
}

const POLL_INTERVAL_MS: DurationMs = 250;
/** The time in which a subscription reaches the other replicas, and in which their requests come back. */
const RELAY_MS: DurationMs = 1500;
/** A request that arrives this far from its timestamp comes from a replica with a wrong clock. */
const CLOCK_SKEW_MS_MAX: DurationMs = 5000;
/** The observation ends early at this many calls, which take a few seconds to replay. */
const CALLS_MAX = 300_000;
/** Losing a smaller share of the requests changes no result by much. */
const LOSS_MAX = 0.02;
/** Each attempt selects fewer clients than the one before. */
const ATTEMPTS_MAX = 4;
/** A family with at most this many clients is always sampled whole. */
const SMALL_FAMILY_CLIENTS = 20;
const FAMILIES_MAX = 100;
/** A client with this share of its family's requests is always sampled, because missing it would change the result. */
const HEAVY_SHARE = 0.01;
const HEAVY_REQUESTS_MIN = 5;
const HEAVY_CLIENTS_MAX = 40;

export async function observeTraffic(
  client: TailClient,
  options: ObserveOptions,
): Promise<Observation> {
  let selection: Selection = { families: [], oneIn: 1, hashes: [] };
  for (let attempt = 1; ; attempt += 1) {
    const run = await collect(client, selection, options, attempt < ATTEMPTS_MAX);
    const { groups, startMs, durationMs, loss, gaps, isShadowMode } = run;
    if (loss > LOSS_MAX && attempt < ATTEMPTS_MAX) {
      selection = narrow(selection, groups, loss);
      continue;
    }
    if (loss > LOSS_MAX) gaps.add(`the replicas dropped ${Math.round(100 * loss)}% of the sample`);
    const calls = groups.map((group) => toCallGroup(group, selection, startMs));
    return {
      traffic: buildTraffic(calls, durationMs),
      oneIn: selection.oneIn,
      gaps: [...gaps],
      isShadowMode,
    };
  }
}

async function collect(
  client: TailClient,
  selection: Selection,
  { domains, durationMs: wantedMs, report, sleep }: ObserveOptions,
  stopsAtLoss: boolean,
) {
  const request = { listener: crypto.randomUUID(), domains, ...selection };
  let page = await client.tailRequests(request);
  // A whole second keeps the requests in their per-second windows.
  const startMs = 1000 * Math.ceil((readTime(page) + RELAY_MS) / 1000);
  const groups: RequestGroup[] = [];
  const gaps = new Set<string>();
  let [durationMs, calls, dropped] = [wantedMs, 0, 0];
  while (readTime(page) < startMs + durationMs + RELAY_MS) {
    report(
      `observing traffic: ${Math.ceil((startMs + durationMs + RELAY_MS - readTime(page)) / 1000)} s left`,
    );
    await sleep(POLL_INTERVAL_MS);
    page = await client.tailRequests(request);
    const now = readTime(page);
    for (const gap of page.gaps) gaps.add(gap);
    if (page.isNewListener)
      gaps.add('the sampling was interrupted: --server must name a single replica');
    for (const group of page.groups) {
      if (Math.abs(now - readStart(group)) > CLOCK_SKEW_MS_MAX)
        gaps.add("a replica's clock is wrong, or its sample came late");
      groups.push(group);
      calls += group.offsetsMs.length;
    }
    dropped += page.leftOut;
    if (stopsAtLoss && dropped > LOSS_MAX * (calls + dropped)) break;
    if (calls > CALLS_MAX)
      durationMs = Math.min(durationMs, 1000 * Math.max(1, Math.floor((now - startMs) / 1000)));
  }
  for (const name of page.silentReplicas) gaps.add(`${name} sent no sample`);
  return {
    groups,
    startMs,
    durationMs,
    gaps,
    loss: dropped / (calls + dropped || 1),
    isShadowMode: page.isShadowMode,
  };
}

function readTime({ now }: TailRequestsResponse): WallMs {
  return now === undefined ? Date.now() : timestampMs(now);
}

function readStart({ at }: RequestGroup): WallMs {
  return at === undefined ? 0 : timestampMs(at);
}

/** Returns a selection that should leave the replicas half of their capacity. */
function narrow(selection: Selection, groups: readonly RequestGroup[], loss: number): Selection {
  const families = new Map<string, Map<string, number>>();
  for (const { descriptors, offsetsMs } of groups) {
    for (const { family, hash } of descriptors) {
      const clients = families.get(family) ?? new Map<string, number>();
      families.set(family, clients.set(hash, (clients.get(hash) ?? 0) + offsetsMs.length));
    }
  }
  const large = [...families].filter(
    ([family, { size }]) => size > SMALL_FAMILY_CLIENTS && !selection.families.includes(family),
  );
  const heavy = large.flatMap(([, clients]) => {
    const total = [...clients.values()].reduce((sum, requests) => sum + requests);
    return [...clients].filter(
      ([, requests]) => requests >= Math.max(HEAVY_REQUESTS_MIN, HEAVY_SHARE * total),
    );
  });
  const heaviest = heavy.sort(([, a], [, b]) => b - a).map(([hash]) => hash);
  return {
    families: [...selection.families, ...large.map(([family]) => family)].slice(0, FAMILIES_MAX),
    // A later loss is more often a replica's stall, which says nothing about the traffic.
    oneIn: selection.oneIn > 1 ? 2 * selection.oneIn : Math.ceil(2 / Math.max(0.01, 1 - loss)),
    hashes: [...selection.hashes, ...heaviest].slice(0, HEAVY_CLIENTS_MAX),
  };
}

function toCallGroup(
  group: RequestGroup,
  { families, oneIn, hashes }: Selection,
  startMs: WallMs,
): CallGroup {
  const { domain, hitsAddend, isAllowed, offsetsMs } = group;
  const descriptors = group.descriptors.map(
    ({ entries, kind, counts, inFlight, hash, family, ...rest }) => ({
      entries,
      kind,
      counts,
      inFlight,
      limit: rest.limit ? { ...rest.limit, unitMultiplier: rest.limit.unitMultiplier ?? 1 } : null,
      hitsAddend: rest.hitsAddend ?? HITS_UNSET,
      isNegativeHits: false,
      cost: 'upfront' as const,
      weight: families.includes(family) && !hashes.includes(hash) ? oneIn : 1,
    }),
  );
  const timesMs = offsetsMs.map((offsetMs) => readStart(group) + offsetMs - startMs);
  return { domain, descriptors, hitsAddend, isAllowed, timesMs };
}
