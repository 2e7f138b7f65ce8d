/**
 * Records requests for `weir diff`, which replays them against other limits. A replay needs every request of a client,
 * so under heavy traffic the capture selects descriptors by their hash, which all processes compute alike.
 */
import { hashClient } from '../../core/counting/client-sample.ts';
import { type Descriptor, getPrintableValue, HITS_UNSET } from '../../core/rules/request.ts';
import type { WallMs } from '../../core/time.ts';
import { type Check, isWorkDone } from '../../core/verdict/check.ts';
import { Code } from '../../core/verdict/response.ts';
import { hasCounter } from '../../limiter/costs.ts';
import type { Decision } from '../../limiter/decision.ts';
import { isConcurrencyCheck, isSlotRelease, stripSlotToken } from '../../limiter/in-flight.ts';
import type { CapturedDescriptor, CaptureFilter, SampledDecision } from '../replica/live.ts';

/** The length of the JSON that one poll may return. A message between replicas holds 100,000 characters. */
const TEXT_LENGTH_MAX = 80_000;
/** The length of one time offset, with its comma. */
const OFFSET_LENGTH = 4;

export class RequestCapture {
  readonly #domains: ReadonlySet<string>;
  readonly #families: ReadonlySet<number>;
  readonly #hashes: ReadonlySet<number>;
  readonly #oneIn: number;
  readonly #now: () => WallMs;
  /** Identical requests share a group, so a busy client or a shared limit takes little space. */
  #groups = new Map<string, Required<Omit<SampledDecision, 'callMode'>>>();
  #textLength = 0;
  #dropped = 0;

  constructor({ domains, families, hashes, oneIn }: CaptureFilter, now: () => WallMs) {
    this.#now = now;
    this.#families = new Set(families);
    this.#domains = new Set(domains);
    this.#hashes = new Set(hashes);
    this.#oneIn = oneIn;
  }

  /** Runs on the request path after the response, and must not throw. */
  record(decision: Decision): void {
    const { domain, descriptors, hitsAddend } = decision.request;
    if (!this.#domains.has(domain)) return;
    const isAllowed = decision.overallCode !== Code.OVER_LIMIT;
    const hashes = descriptors.map(hashDescriptor);
    const selected = [...hashes.keys()].filter((index) =>
      this.#selects(hashes[index] as number, hashFamily(decision, index)),
    );
    if (selected.length === 0) return;
    let key = `${domain} ${hitsAddend} ${isAllowed}`;
    for (const index of selected) {
      const { hitsAddend: hits, limit } = descriptors[index] as Descriptor;
      key += ` ${hashes[index]} ${hits} ${classify(decision, index)} ${limit?.requestsPerUnit}`;
      // A sample may lose the descriptor that lifts this one's limits, and a group has only its first call's counts.
      for (const [i, { liftedBy }] of decision.checks.entries())
        if (liftedBy !== null && decision.descriptors[i] === descriptors[index]) key += ` -${i}`;
    }
    if (this.#textLength >= TEXT_LENGTH_MAX) {
      this.#dropped += 1;
      return;
    }
    let group = this.#groups.get(key);
    if (group === undefined) {
      const captured = selected.map((index) => describe(decision, index, hashes[index] as number));
      const requests = { descriptors: captured, hitsAddend, offsetsMs: [] };
      const answer = isAllowed ? 'ok' : 'over_limit';
      group = { atMs: this.#now(), answer, domain, counters: [], requests };
      this.#groups.set(key, group);
      this.#textLength += JSON.stringify(group).length;
    }
    group.requests.offsetsMs.push(Math.max(0, Math.round(this.#now() - group.atMs)));
    this.#textLength += OFFSET_LENGTH;
  }

  /** Returns everything since the previous call. */
  take(): { readonly decisions: readonly SampledDecision[]; readonly leftOut: number } {
    const taken = { decisions: [...this.#groups.values()], leftOut: this.#dropped };
    this.#groups = new Map();
    this.#textLength = 0;
    this.#dropped = 0;
    return taken;
  }

  #selects(hash: number, family: number): boolean {
    return !this.#families.has(family) || hash % this.#oneIn === 0 || this.#hashes.has(hash);
  }
}

function hashDescriptor(descriptor: Descriptor): number {
  let hash = 0;
  for (const { key, value } of stripSlotToken(descriptor).entries)
    hash = hashClient(value, hashClient(key, hash));
  return hash;
}

function hashFamily({ request, statuses }: Decision, index: number): number {
  let hash = hashClient(statuses[index]?.rule?.descriptorPath ?? '', 0);
  for (const { key } of stripSlotToken(request.descriptors[index] as Descriptor).entries)
    hash = hashClient(key, hash);
  return hash;
}

function classify({ request, statuses }: Decision, index: number): CapturedDescriptor['kind'] {
  const descriptor = request.descriptors[index] as Descriptor;
  if (descriptor.isNegativeHits) return isSlotRelease(descriptor) ? 'release' : 'refund';
  const isReported = descriptor.cost === 'reported' || isWorkDone(statuses[index] as Check);
  return isReported ? 'reported' : 'request';
}

function describe(decision: Decision, index: number, hash: number): CapturedDescriptor {
  const descriptor = decision.request.descriptors[index] as Descriptor;
  const { hitsAddend, limit } = descriptor;
  const checks = decision.checks.filter((_, i) => decision.descriptors[i] === descriptor);
  const slots = checks.find((check) => check.liftedBy === null && isConcurrencyCheck(check));
  return {
    entries: stripSlotToken(descriptor).entries.map((entry) => ({
      key: entry.key,
      value: getPrintableValue(entry),
    })),
    hash,
    family: hashFamily(decision, index),
    kind: classify(decision, index),
    ...(hitsAddend !== HITS_UNSET && { hitsAddend }),
    ...(limit !== null && { limit }),
    ...(slots !== undefined && { inFlight: slots.before }),
    counts: checks
      .filter(hasCounter)
      // Neither a leased limit nor a domain with a forced mode reads a shared counter.
      .filter((check) => check !== slots && !check.limit.isLeased && check.degraded !== 'override')
      .map((check) => ({
        rule: check.rule.path,
        resetMs: check.resetMs,
        ...(check.degraded === null &&
          !check.hasNoReading && { used: check.isKnownOver ? check.limit.capacity : check.before }),
        ...(check.isLockedOut && { isLockedOut: true }),
      })),
  };
}
