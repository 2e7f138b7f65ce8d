/**
 * Finds the clients of a running Weir that would change from allowed to rejected, or the reverse, under new limits. A
 * client is one descriptor in one domain. The module samples clients for 2 s, including the most rejected ones, and
 * compares their counts with the old and the new limits.
 */
import { formatDescriptor } from '../core/rules/parse-descriptor.ts';
import { createDescriptor, type Entry } from '../core/rules/request.ts';
import type { Rule } from '../core/rules/rule.ts';
import {
  type CustomerRecord,
  EMPTY_RECORD,
  findCustomerEntry,
  inheritRecord,
} from '../customers/customer-record.ts';
import type { Counter, Target } from '../gen/weir/admin/v1/admin_pb.ts';
import { type Domains, hasSameLimits } from '../limit-tests/compile-checked.ts';
import { applyRecord } from '../limit-tests/customer-impact.ts';
import type { AdminClient } from './admin-client.ts';
import { hasUnreadCounter } from './unread-counts.ts';

export interface RuleSets {
  readonly old: Domains;
  readonly next: Domains;
}

/** Part of the JSON output of `weir diff`. Each client is written as `shop path=/checkout`. */
export interface AffectedClients {
  readonly wouldPass: string[];
  readonly wouldBeRefused: string[];
  /** Clients that were not compared, because the store did not return their counts. */
  readonly countUnknown: string[];
}

const SAMPLE_MS = 2000;
/** The most decisions to sample from each replica. */
const DECISIONS_PER_SECOND = 200;
/** Each client costs one API request and one Redis call. */
const CLIENTS_MAX = 100;
/** A window up to this length resets too soon for its current count to be meaningful. */
const SHORT_WINDOW_MS = 10_000;

/** What the sample showed for one limit of one client. */
interface Observation {
  used: number;
  isRejected: boolean;
  /** Can be 0 even if `isRejected` is true, because a rejected zero-hit check adds no hits. */
  rejectedPerSecond: number;
}

const NOT_OBSERVED: Observation = { used: 0, isRejected: false, rejectedPerSecond: 0 };

interface Client {
  readonly domain: string;
  readonly entries: Entry[];
  /** The record that applies (plan, own limits and block) under each version. Absent until it has been fetched. */
  readonly records?: ReadonlyMap<Domains, CustomerRecord>;
  /** Keyed by rule path. */
  readonly observations: Map<string, Observation>;
}

type FetchRecord = (domain: string, descriptor: string) => Promise<CustomerRecord>;

/** `ruleSets.old` must be the server's active rules. */
export async function findAffectedClients(
  ruleSets: RuleSets,
  admin: AdminClient,
  fetchRecord: FetchRecord,
  isTokenRestricted: boolean,
): Promise<AffectedClients> {
  const affected: AffectedClients = { wouldPass: [], wouldBeRefused: [], countUnknown: [] };
  const { old, next } = ruleSets;
  // A token restricted to certain domains cannot sample all domains in one request, so it samples each changed one.
  const domains = isTokenRestricted
    ? [...old.keys()].filter((domain) => !hasSameLimits(old.get(domain), next.get(domain)))
    : [''];
  const clients = (await sampleClients(admin, domains)).filter((client) =>
    hasChangedLimits(client, ruleSets),
  );
  for (const client of clients.slice(0, CLIENTS_MAX)) {
    const { domain, entries } = client;
    const response = await admin.getCounters({ target: { domain, entries } });
    const group = hasUnreadCounter(response)
      ? 'countUnknown'
      : classify(await addRecords(client, ruleSets, fetchRecord), response.counters, ruleSets);
    if (group !== null) affected[group].push(`${domain} ${formatDescriptor(entries)}`);
  }
  return affected;
}

async function addRecords(
  client: Client,
  { old, next }: RuleSets,
  fetchRecord: FetchRecord,
): Promise<Client> {
  const own = await fetchRecord(client.domain, formatDescriptor(client.entries));
  const records = new Map<Domains, CustomerRecord>();
  for (const version of [old, next]) {
    const entry = findInheritedEntry(version, client);
    const customer = entry && (await fetchRecord(client.domain, formatDescriptor([entry])));
    records.set(version, inheritRecord(own, customer ?? EMPTY_RECORD));
  }
  return { ...client, records };
}

function findInheritedEntry(domains: Domains, { domain, entries }: Client): Entry | null {
  return findCustomerEntry(entries, domains.get(domain)?.rules.customerKey ?? '');
}

/** Returns the most rejected clients first, then those with the highest usage. The domain '' samples all domains. */
async function sampleClients(admin: AdminClient, domains: readonly string[]): Promise<Client[]> {
  const tails = domains.map((domain) => ({
    listener: crypto.randomUUID(),
    perSecond: DECISIONS_PER_SECOND,
    target: { domain },
  }));
  const poll = () => Promise.all(tails.map((tail) => admin.tail(tail)));
  await poll();
  const [top] = await Promise.all([
    admin.getTop({}),
    new Promise((resolve) => setTimeout(resolve, SAMPLE_MS)),
  ]);
  const decisions = (await poll()).flatMap((page) => page.decisions);
  const clients = new Map<string, Client>();
  const observe = ({ domain = '', rule = '', entries = [] }: Partial<Target> = {}): Observation => {
    const key = JSON.stringify([domain, entries]);
    const client = clients.get(key) ?? {
      domain,
      entries,
      observations: new Map<string, Observation>(),
    };
    clients.set(key, client);
    const observation = client.observations.get(rule) ?? { ...NOT_OBSERVED };
    client.observations.set(rule, observation);
    return observation;
  };
  for (const { target, refusedPerSecond } of top.refused) {
    const observation = observe(target);
    observation.isRejected = true;
    observation.rejectedPerSecond += refusedPerSecond;
  }
  const counters = decisions.flatMap((decision) => decision.counters);
  for (const { target, used = 0 } of counters.toSorted((a, b) => (b.used ?? 0) - (a.used ?? 0))) {
    const observation = observe(target);
    observation.used = Math.max(observation.used, used);
  }
  return [...clients.values()];
}

/** Returns the rules that can reject the client, with their counter keys. */
function matchLimits(domains: Domains, { domain, entries, records }: Client) {
  const record = records?.get(domains) ?? EMPTY_RECORD;
  const checks = domains.get(domain)?.rules.matchEach(createDescriptor(entries)) ?? [];
  return checks.flatMap(({ rule, key }) =>
    rule === null || rule.unlimited ? [] : [{ rule: applyRecord(record, rule), key }],
  );
}

function hasChangedLimits(client: Client, { old, next }: RuleSets): boolean {
  const [before, after] = [old, next].map((domains) =>
    JSON.stringify(
      matchLimits(domains, client).map(({ rule, key }) => [
        key,
        rule.limit.capacity,
        rule.shadowMode,
        rule.name,
        rule.plans,
      ]),
    ),
  );
  return before !== after || findInheritedEntry(old, client) !== findInheritedEntry(next, client);
}

/** Returns null if the client's verdict stays the same. */
function classify(
  client: Client,
  counters: readonly Counter[],
  { old, next }: RuleSets,
): keyof AffectedClients | null {
  const states = new Map(
    matchLimits(old, client).map(({ rule, key }) => {
      const counter = counters.find(({ target }) => target?.rule === rule.path) ?? {};
      return [key, assessLimit(rule, counter, client.observations.get(rule.path))];
    }),
  );
  const isRejected = [...states.values()].some((state) => state.isRejected);
  const wouldBeRejected = matchLimits(next, client).some(({ rule, key }) => {
    const { capacity } = rule.limit;
    // A new counter key starts from 0.
    const isExhausted = states.get(key)?.isExhaustedAt(capacity) ?? capacity === 0;
    return isExhausted && !rule.shadowMode;
  });
  if (isRejected === wouldBeRejected) return null;
  return wouldBeRejected ? 'wouldBeRefused' : 'wouldPass';
}

interface LimitState {
  readonly isRejected: boolean;
  /** Whether the client would be over the limit if the file specified this capacity. */
  isExhaustedAt(capacity: number): boolean;
}

function assessLimit(
  { limit: { capacity, window }, shadowMode }: Rule,
  { capacity: activeCapacity = capacity, used = 0, isOver = false }: Partial<Counter>,
  observation: Observation = NOT_OBSERVED,
): LimitState {
  const isShortWindow = window.lengthMs <= SHORT_WINDOW_MS;
  // Demand is the hits that the client sends per window. For a rejected client, it is the capacity plus the rejected
  // hits. The counter's value would be too low: it may omit rejected hits, and a short window resets quickly.
  const rejectedPerWindow = (observation.rejectedPerSecond * window.lengthMs) / 1000;
  const demand = rejectedPerWindow > 0 ? capacity + rejectedPerWindow : observation.used;
  return {
    // A long window may have ended since the sample, in which case the client is no longer rejected.
    isRejected: !shadowMode && observation.isRejected && (isShortWindow || isOver),
    isExhaustedAt: (newCapacity) => {
      // If the active capacity differs from the file's, an override applies. A new file does not change the override.
      if (activeCapacity !== capacity) return isOver;
      return isShortWindow ? demand > newCapacity : Math.max(used, observation.used) >= newCapacity;
    },
  };
}
