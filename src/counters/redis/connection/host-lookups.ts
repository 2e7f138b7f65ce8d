/**
 * Resolves the host names of Redis servers and Sentinels for all connections of a process.
 *
 * A connection attempt waits only briefly, so that a name that never resolves does not hold up other servers. A slow
 * lookup must still lead to a connection, so it outlives the attempt. Later attempts share its result, and wait longer
 * for a name that is known to resolve slowly.
 */
import { ADDRCONFIG, promises as dns, type LookupAddress } from 'node:dns';
import { getErrorMessage } from '../../../core/error-text.ts';
import type { DurationMs, MonotonicMs } from '../../../core/time.ts';
import { awaitWithin } from '../../../runtime/waits.ts';

/** A lookup cannot be canceled, and libuv runs only two at a time. Any more would queue up ahead of other names. */
const LOOKUPS_PER_NAME_MAX = 2;
/** An attempt waits this many times the duration of the name's last lookup, in addition to its own timeout. */
const WAIT_FACTOR = 2;
/** Caps the duration that is remembered, and with it the extra wait and the reuse of a result. */
const DURATION_MS_MAX: DurationMs = 5000;
/** More than the nodes of the largest cluster. */
const NAMES_MAX = 2048;
/** A failure is reported this long, which outlasts the pause between attempts. After that, the name is no longer in use. */
const FAILURE_TTL_MS: DurationMs = 15_000;

/** redis-error-rows.ts classifies this error by its `code`. */
class SlowLookupError extends Error {
  readonly code = 'SLOW_LOOKUP';
}

type Addresses = readonly LookupAddress[];

/** The result that concurrent attempts share. The first lookup to finish decides it. */
interface SharedResult {
  readonly addresses: Promise<Addresses>;
  readonly settle: (lookup: Promise<Addresses>) => void;
  readonly startedAt: MonotonicMs;
  /**
   * Infinity while pending. Addresses then last as long as their lookup took, so with a fast name server, every attempt
   * sees the current address. A failure is never reused.
   */
  expiresAt: MonotonicMs;
}

interface Name {
  result: SharedResult | null;
  lookupsInFlight: number;
  /** How long the last lookup took, or null if it failed or none has finished. */
  durationMs: DurationMs | null;
  /** The latest timeout or error since the name last resolved. */
  failure: { readonly text: string; readonly at: MonotonicMs } | null;
}

export class HostLookups {
  readonly #names = new Map<string, Name>();
  readonly #lookUp: (host: string) => Promise<Addresses>;
  readonly #monotonic: () => MonotonicMs;

  constructor(lookUp = lookUpAll, monotonic = (): MonotonicMs => performance.now()) {
    this.#lookUp = lookUp;
    this.#monotonic = monotonic;
  }

  /** Rejects if the lookup fails or takes too long, or with the reason of `canceled`. */
  async resolve(host: string, timeoutMs: DurationMs, canceled: Promise<never>): Promise<Addresses> {
    const name = this.#open(host);
    const now = this.#monotonic();
    const waitMs = timeoutMs + WAIT_FACTOR * (name.durationMs ?? 0);
    if (name.result === null || now >= name.result.expiresAt) {
      name.result = createResult(now);
      void this.#run(host, name, name.result);
    } else if (now - name.result.startedAt >= waitMs && this.#mayRepeat(name)) {
      void this.#run(host, name, name.result);
    }
    const addresses = await awaitWithin(Promise.race([name.result.addresses, canceled]), waitMs);
    if (addresses !== undefined) return addresses;
    name.failure = { text: `the DNS lookup of ${host} timed out`, at: this.#monotonic() };
    throw new SlowLookupError(name.failure.text);
  }

  /** Describes each name that a connection needs and that has failed to resolve after `startedAt`. */
  listFailures(startedAt: MonotonicMs = -Infinity): string[] {
    const since = Math.max(startedAt, this.#monotonic() - FAILURE_TTL_MS);
    return [...this.#names.values()]
      .flatMap(({ failure }) => (failure !== null && failure.at > since ? [failure.text] : []))
      .sort();
  }

  /**
   * A lost packet stalls a lookup for 5 s, so an overdue one is repeated. That takes libuv's other thread, which is
   * reserved for the other names unless this name is known to resolve.
   */
  #mayRepeat({ result, lookupsInFlight, durationMs }: Name): boolean {
    if (result?.expiresAt !== Infinity || lookupsInFlight >= LOOKUPS_PER_NAME_MAX) return false;
    return durationMs !== null || this.#names.size === 1;
  }

  /** Never rejects. */
  async #run(host: string, name: Name, result: SharedResult): Promise<void> {
    const startedAt = this.#monotonic();
    name.lookupsInFlight += 1;
    const lookup = this.#lookUp(host);
    const error = await lookup.then(() => null, getErrorMessage);
    name.lookupsInFlight -= 1;
    if (result.expiresAt !== Infinity) return;
    const now = this.#monotonic();
    name.durationMs = error === null ? Math.min(now - startedAt, DURATION_MS_MAX) : null;
    name.failure = error === null ? null : { text: `the DNS lookup failed: ${error}`, at: now };
    result.expiresAt = now + (name.durationMs ?? 0);
    result.settle(lookup);
  }

  /** At NAMES_MAX, forgets the name that was used least recently. */
  #open(host: string): Name {
    const name = this.#names.get(host) ?? {
      result: null,
      lookupsInFlight: 0,
      durationMs: null,
      failure: null,
    };
    this.#names.delete(host);
    this.#names.set(host, name);
    const [oldest = ''] = this.#names.keys();
    if (this.#names.size > NAMES_MAX) this.#names.delete(oldest);
    return name;
  }
}

/** One for the process, because all connections share libuv's threads. */
export const hostLookups = new HostLookups();

/** Uses the options with which `net.connect` resolves a name. */
async function lookUpAll(host: string): Promise<Addresses> {
  return await dns.lookup(host, {
    all: true,
    hints: process.platform === 'win32' ? 0 : ADDRCONFIG,
  });
}

function createResult(startedAt: MonotonicMs): SharedResult {
  const { promise: addresses, resolve: settle } = Promise.withResolvers<Addresses>();
  return { addresses, settle, startedAt, expiresAt: Infinity };
}
