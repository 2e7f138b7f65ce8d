/**
 * The text of a handover message, in JSON. A write carries its limit and window, so the receiver needs no rule. A message
 * with neither writes nor a report only asks whether the receiver would take some.
 */
import { createLimit, type Limit, NO_LIMIT } from '../../core/rules/limit.ts';
import { isUnit, Unit } from '../../core/rules/unit.ts';
import { ALGORITHMS, restoreWindow, type WindowDescription } from '../../core/rules/window.ts';
import { SIBLING_MESSAGE_BYTES_MAX } from '../../core/siblings-route.ts';
import type { WallMs } from '../../core/time.ts';
import { isHitBatches } from '../guarded/draining-hits.ts';
import type { ReplayEntry } from '../guarded/ledger.ts';
import { type Fields, isArrayOf, isCount } from './batch.ts';

/** Taking this many writes delays the receiver's requests by a few milliseconds. */
const WRITES_MAX = 500;
/** Leaves room for the seal, the signature and the other fields. */
export const PAYLOAD_BYTES_MAX = SIBLING_MESSAGE_BYTES_MAX - 1024;
/** A usage counter's window names its period, and the period's own window. */
const KEY_SUFFIX_PATTERN = /^[\w[\]()@/+-]{0,160}$/;
const METER_ALGORITHMS: readonly unknown[] = [...ALGORITHMS, 'concurrent'];

interface Write extends Omit<ReplayEntry, 'limit' | 'retries' | 'createdAt'> {
  readonly capacity: number;
  /** For a fixed window, this describes the one that ends at `windowEnd`. */
  readonly window: WindowDescription;
}

export interface HandoverMessage {
  /** By the clock that the counters follow. */
  readonly sentAt: WallMs;
  /** Grows with each message of a sender, so that a recorded message cannot count again. */
  readonly sequence: number;
  readonly writes?: readonly Write[];
  /** What a stopping process has yet to report to the usage journal, which validates it. */
  readonly report?: unknown;
}

/** Returns the writes of the first entries, as many as one message holds. Returns none if the first entry is too large. */
export function describeWrites(entries: readonly ReplayEntry[], from: number): Write[] {
  const writes: Write[] = [];
  let bytes = 0;
  for (const entry of entries.slice(from, from + WRITES_MAX)) {
    const { limit, retries: _retries, createdAt: _createdAt, ...rest } = entry;
    const start = limit.window.isMetered ? 0 : limit.window.findStart(entry.windowEnd - 1);
    const write = { ...rest, capacity: limit.capacity, window: limit.window.describe(start) };
    bytes += Buffer.byteLength(JSON.stringify(write)) + 1;
    if (bytes > PAYLOAD_BYTES_MAX) break;
    writes.push(write);
  }
  return writes;
}

/** The entries share their limits, to save memory. */
export function restoreEntries(writes: readonly Write[]): ReplayEntry[] {
  const limits = new Map<string, Limit>();
  return writes.map(({ capacity, window, ...entry }) => {
    const offsetMs = window.meter === null ? entry.windowEnd % window.lengthMs : 0;
    const limit = limits.getOrInsertComputed(JSON.stringify([capacity, window, offsetMs]), () =>
      createLimit({
        ...NO_LIMIT,
        capacity,
        window: restoreWindow(window, offsetMs),
      }),
    );
    return { ...entry, limit };
  });
}

/** Returns null unless the whole text is valid. */
export function parseHandover(text: string): HandoverMessage | null {
  let message: unknown;
  try {
    message = JSON.parse(text);
  } catch {
    return null;
  }
  const { sentAt, sequence, writes = [], report } = (message ?? {}) as Fields;
  const isValid =
    Number.isFinite(sentAt) &&
    isCount(sequence) &&
    isArrayOf(writes, isWrite) &&
    writes.length <= (report === undefined ? WRITES_MAX : 0);
  return isValid ? (message as HandoverMessage) : null;
}

function isWrite(value: unknown): value is Write {
  const {
    key,
    hits,
    windowEnd,
    batches,
    slot = 0,
    capacity,
    window,
    ...flags
  } = (value ?? {}) as Fields;
  return (
    typeof key === 'string' &&
    isCount(hits) &&
    Number.isFinite(windowEnd) &&
    isCount(slot) &&
    isCount(capacity) &&
    isWindow(window) &&
    (window.meter === null || slot > 0 ? batches === undefined : isHitBatches(batches)) &&
    Object.entries(flags).every(([name, flag]) => FLAGS.has(name) && typeof flag === 'boolean')
  );
}

const FLAGS: ReadonlySet<string> = new Set<keyof Write>(['isRefund', 'isShared', 'isRedated']);

/** Unlike a batch's windows, these include those of usage counters and concurrency limits. */
function isWindow(value: unknown): value is WindowDescription {
  const { unit, multiplier, keySuffix, lengthMs, meter } = (value ?? {}) as Fields;
  const { algorithm, requests, capacity } = (meter ?? {}) as Fields;
  return (
    isCount(unit) &&
    (isUnit(unit) || unit === Unit.UNKNOWN) &&
    isCount(multiplier) &&
    typeof keySuffix === 'string' &&
    KEY_SUFFIX_PATTERN.test(keySuffix) &&
    isCount(lengthMs) &&
    lengthMs > 0 &&
    (meter === null ||
      (METER_ALGORITHMS.includes(algorithm) && isCount(requests) && isCount(capacity)))
  );
}
