/**
 * Finds each domain's clients with the highest rates over the last minute. Clients choose their values and may send
 * millions, so each period keeps only its leaders. A rate can therefore be too low for a client that did not always lead.
 */

import { hashClient } from '../../core/counting/client-sample.ts';
import { copyTruncated } from '../../core/kept-text.ts';
import type { ValueHasher } from '../../core/rules/key-format.ts';
import { formatLimitName } from '../../core/rules/limit-name.ts';
import { type Descriptor, type Entry, getPrintableValue } from '../../core/rules/request.ts';
import { getListedPath, type Rule } from '../../core/rules/rule.ts';
import type { MonotonicMs } from '../../core/time.ts';
import type { ClientRate, SampledEntry } from '../replica/live.ts';
import { SAMPLE_INTERVAL_MS, SPAN_MS } from './minute-rates.ts';

/** The domains of one period share this many rows, but each gets at least twice LEADERS_MAX. */
const ROWS_MAX = 1024;
/** Beyond this many additions for a domain in one period, only a thinning random sample of them is examined. */
const EXACT_ADDITIONS_MAX = 1000;
/** Per domain. */
const LEADERS_MAX = 20;
/** Per period. */
const DOMAINS_MAX = 256;
const LISTED_MAX = 100;
/** A descriptor with more entries is not listed. */
const ENTRIES_MAX = 16;
/**
 * Longer keys and values are truncated. Overrides have the same maximum, so any value that an override can target
 * appears in full.
 */
const VALUE_LENGTH_MAX = 1000;

interface Row {
  readonly client: Omit<ClientRate, 'perSecond'>;
  amount: number;
}

/** One domain in one period. The rows are keyed by a hash of the descriptor and the rule. */
interface Tally {
  rows: Map<number, Row>;
  additions: number;
}

interface Period {
  readonly startedAt: MonotonicMs;
  readonly domains: Map<string, Tally>;
}

export class ClientRates {
  readonly #hashValue: ValueHasher | null;
  readonly #now: () => MonotonicMs;
  readonly #createdAt: MonotonicMs;
  /** Random, so that clients cannot choose values that collide. */
  readonly #seed = (Math.random() * 2 ** 30) | 0;
  #current: Period;
  #past: Period[] = [];

  constructor(hashValue: ValueHasher | null, now: () => MonotonicMs) {
    this.#hashValue = hashValue;
    this.#now = now;
    this.#createdAt = now();
    this.#current = { startedAt: this.#createdAt, domains: new Map() };
  }

  /** A client gets a row for each `rule`. */
  add(domain: string, { entries }: Descriptor, rule: Rule | null, amount: number): void {
    this.#advance(this.#now());
    const { domains } = this.#current;
    let tally = domains.get(domain);
    if (tally === undefined) {
      if (domains.size >= DOMAINS_MAX) return;
      tally = { rows: new Map(), additions: 0 };
      domains.set(domain, tally);
    }
    const weight = 1 + Math.floor(tally.additions++ / EXACT_ADDITIONS_MAX);
    if ((weight > 1 && Math.random() * weight >= 1) || entries.length > ENTRIES_MAX) return;
    const path = rule === null ? '' : getListedPath(rule);
    const hash = hashEntries(entries, hashClient(path, this.#seed));
    const row = tally.rows.get(hash);
    if (row !== undefined) {
      row.amount += weight * amount;
      return;
    }
    if (tally.rows.size >= Math.max(2 * LEADERS_MAX, ROWS_MAX / domains.size))
      dropLowerHalf(tally.rows);
    const client = {
      domain,
      rule: path,
      displayName: rule === null ? '' : formatLimitName(rule),
      entries: toSampledEntries(entries, this.#hashValue),
    };
    tally.rows.set(hash, { client, amount: weight * amount });
  }

  /** Lists every domain's first client before any second one, so that a busy domain cannot hide the others. */
  list(): ClientRate[] {
    const now = this.#now();
    this.#advance(now);
    this.#expire(now);
    const periods = [...this.#past, this.#current];
    const sums = new Map<string, Map<number, Row>>();
    for (const [domain, { rows }] of periods.flatMap(({ domains }) => [...domains])) {
      const own = sums.getOrInsertComputed(domain, () => new Map());
      for (const [hash, { client, amount }] of rows)
        own.set(hash, { client, amount: amount + (own.get(hash)?.amount ?? 0) });
    }
    const startedAt = Math.min((periods[0] as Period).startedAt, now - SPAN_MS);
    const seconds = (now - Math.max(startedAt, this.#createdAt)) / 1000 || 1;
    return [...sums.values()]
      .flatMap((rows) => [...rank(rows).slice(0, LEADERS_MAX).entries()])
      .sort(([a], [b]) => a - b)
      .slice(0, LISTED_MAX)
      .map(([, [, { client, amount }]]) => ({ ...client, perSecond: amount / seconds }));
  }

  #advance(now: MonotonicMs): void {
    if (now - this.#current.startedAt < SAMPLE_INTERVAL_MS) return;
    for (const tally of this.#current.domains.values())
      tally.rows = new Map(rank(tally.rows).slice(0, LEADERS_MAX));
    this.#past.push(this.#current);
    this.#current = { startedAt: now, domains: new Map() };
    this.#expire(now);
  }

  #expire(now: MonotonicMs): void {
    this.#past = this.#past.filter(
      ({ startedAt }) => now - startedAt < SPAN_MS + SAMPLE_INTERVAL_MS,
    );
  }
}

function rank(rows: ReadonlyMap<number, Row>): [hash: number, row: Row][] {
  return [...rows].sort(([, a], [, b]) => b.amount - a.amount);
}

function dropLowerHalf(rows: Map<number, Row>): void {
  const amounts = Float64Array.from(rows.values(), ({ amount }) => amount).sort();
  const median = amounts[amounts.length >> 1] as number;
  for (const [hash, { amount }] of rows) if (amount <= median) rows.delete(hash);
}

function hashEntries(entries: readonly Entry[], seed: number): number {
  let hash = seed;
  for (const { key, value } of entries)
    hash = hashClient(value.slice(0, VALUE_LENGTH_MAX), hashClient(key, hash));
  return hash;
}

export function toSampledEntries(
  entries: readonly Entry[],
  hashValue: ValueHasher | null,
): SampledEntry[] {
  return entries.map((entry) => ({
    key: copyTruncated(entry.key, VALUE_LENGTH_MAX),
    value: copyTruncated(
      hashValue?.(getPrintableValue(entry)) ?? getPrintableValue(entry),
      VALUE_LENGTH_MAX,
    ),
  }));
}
