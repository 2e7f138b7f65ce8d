/**
 * Stores the shared overrides as one JSON text under one Redis key. The same Redis serves the counters, so a large text
 * must not block Redis:
 * - A large text is staged: written in chunks to a temporary key, which is then renamed. It never passes through Lua.
 * - Polls and compare-and-set read only its header: the first characters, which hold the version and a random ID.
 *
 * If an ACL or a proxy forbids the commands that this needs, the store falls back to GET and SET, which are slower.
 */

import { randomUUID } from 'node:crypto';
import { getErrorMessage } from '../../core/error-text.ts';
import { formatHashTag } from '../../core/hash-tag.ts';
import { REQUESTS_MAX } from '../../core/rules/limit.ts';
import type { DurationMs } from '../../core/time.ts';
import type { RedisCommands } from '../../counters/redis/redis-commands.ts';
import { yieldToEventLoop } from '../../runtime/pacer.ts';
import { isVersionVector, type VersionVector } from '../replication/version-vector.ts';
import {
  type CreditedCounter,
  FORCED_MODES,
  formatOverrideJson,
  OVERRIDE_MS_MAX,
  type Override,
  type OverrideSet,
} from './override-set.ts';

/** The key outlives the longest possible override by an hour. */
const KEY_TTL_SECONDS = OVERRIDE_MS_MAX / 1000 + 3600;
/** If a write fails partway, its temporary key expires after this time. */
const STAGED_TTL_MS: DurationMs = 10_000;
const SMALL_TEXT_LENGTH_MAX = 16_384;

/**
 * KEYS[1] is the overrides key. KEYS[2] is the staged key, if there is one.
 * ARGV[1] is the expected text, or '' if the key must not exist. ARGV[2] is 1 if ARGV[1] is only the header.
 * ARGV[3] is the TTL in seconds. ARGV[4] is the new text, unless the text is staged.
 * Returns 1 after a write, 0 on a conflict, and -1 if the staged key cannot be renamed.
 */
const COMPARE_AND_SET_SCRIPT = `local stored = ARGV[2] == '1' and redis.pcall('GETRANGE', KEYS[1], 0, #ARGV[1] - 1)
if type(stored) ~= 'string' then stored = redis.call('GET', KEYS[1]) or '' end
if ARGV[2] == '1' then stored = string.sub(stored, 1, #ARGV[1]) end
if stored ~= ARGV[1] then return 0 end
if not KEYS[2] then redis.call('SET', KEYS[1], ARGV[4], 'EX', ARGV[3]) return 1 end
if redis.pcall('RENAME', KEYS[2], KEYS[1]).err then return -1 end
redis.call('EXPIRE', KEYS[1], ARGV[3])
return 1`;

/** The value of the key, in chunks. The first holds the header. Empty if the key does not exist. */
export type StoredText = readonly string[];

export class OverrideStore {
  readonly #key: string;
  readonly #redis: Pick<RedisCommands, 'call'>;

  constructor(key: string, redis: Pick<RedisCommands, 'call'>) {
    this.#key = key;
    this.#redis = redis;
  }

  /** Returns `known` itself if the key still holds that text. */
  async read(known: StoredText): Promise<StoredText> {
    const header = findLargeTextHeader(known);
    if (header !== null && (await this.#startsWith(header))) return known;
    const text = ((await this.#redis.call('GET', [this.#key])) as string | null) ?? '';
    if (header === null ? text === known.join('') : text.startsWith(header)) return known;
    return text === '' ? [] : [text];
  }

  /** Returns false if the key does not hold `expected`. */
  async compareAndSet(expected: StoredText, next: StoredText): Promise<boolean> {
    const key = this.#key;
    const redis = this.#redis;
    const header = findLargeTextHeader(expected);
    const args = [header ?? expected.join(''), header === null ? 0 : 1, KEY_TTL_SECONDS];
    if (isLarge(next)) {
      const staged = `${key}:staged:${randomUUID()}${formatHashTag(key)}`;
      await this.#stage(staged, next);
      const outcome = await redis.call('EVAL', [COMPARE_AND_SET_SCRIPT, 2, key, staged, ...args]);
      if (outcome === 1) return true;
      await redis.call('DEL', [staged]);
      if (outcome === 0) return false;
    }
    return (
      (await redis.call('EVAL', [COMPARE_AND_SET_SCRIPT, 1, key, ...args, next.join('')])) === 1
    );
  }

  /** Sends one chunk per turn of the event loop, without waiting for each reply. */
  async #stage(staged: string, [first = '', ...others]: StoredText): Promise<void> {
    await this.#redis.call('SET', [staged, first, 'PX', STAGED_TTL_MS]);
    let offset = Buffer.byteLength(first);
    const writes: Promise<string | null>[] = [];
    for (const chunk of others) {
      writes.push(
        this.#redis.call('SETRANGE', [staged, offset, chunk]).then(() => null, getErrorMessage),
      );
      offset += Buffer.byteLength(chunk);
      await yieldToEventLoop();
    }
    const failure = (await Promise.all(writes)).find((error) => error !== null);
    if (failure !== undefined) throw new Error(failure);
    // If Redis lost the staged key meanwhile, SETRANGE has recreated it without the earlier chunks and without a TTL.
    if (((await this.#redis.call('PTTL', [staged])) as number) >= 0) return;
    await this.#redis.call('DEL', [staged]);
    throw new Error('Redis lost the staged overrides during the write');
  }

  async #startsWith(header: string): Promise<boolean> {
    try {
      return (await this.#redis.call('GETRANGE', [this.#key, 0, header.length - 1])) === header;
    } catch (error) {
      if (getErrorMessage(error).includes('NOPERM')) return false;
      throw error;
    }
  }
}

function isLarge(text: StoredText): boolean {
  return text.reduce((sum, { length }) => sum + length, 0) > SMALL_TEXT_LENGTH_MAX;
}

function findLargeTextHeader(text: StoredText): string | null {
  return isLarge(text) ? findHeader(text[0] ?? '') : null;
}

/** A type check for each field. */
type Shape = Readonly<Record<string, (value: unknown) => boolean>>;

const OVERRIDES_PER_CHUNK = 200;

/**
 * Formats a set in chunks, so that a large set can be built and sent over several event loop turns.
 * `headerId` distinguishes two writes that have the same version.
 */
export function* formatOverrides(
  { version, overrides, credits }: OverrideSet,
  headerId: string,
  vector: VersionVector | null = null,
): Generator<string> {
  yield `{"version":${version},"id":"${headerId}","overrides":[`;
  for (let start = 0; start < overrides.length; start += OVERRIDES_PER_CHUNK) {
    const list = overrides
      .slice(start, start + OVERRIDES_PER_CHUNK)
      .map(formatOverrideJson)
      .join(',');
    yield start === 0 ? list : `,${list}`;
  }
  const seen = vector === null ? '' : `,"seen":${JSON.stringify(vector)}`;
  yield `],"givenBack":${JSON.stringify(credits)}${seen}}`;
}

export function parseStoredVersion([first = '']: StoredText): number {
  return Number(/"version":(\d+)/.exec(first)?.[1] ?? 0);
}

/** Returns the ASCII prefix that identifies one write of the set, or null if the text has none. */
function findHeader(text: string): string | null {
  return /^\{"version":\d+,(?:"id":"[\w-]*",)?"overrides":\[/.exec(text)?.[0] ?? null;
}

export interface StoredOverrides extends Omit<OverrideSet, 'overrides'> {
  /** JSON fragments for `parseOverrides`. Each usually holds one override. */
  readonly pieces: readonly string[];
  /** The writes that the set includes. Null if Weir 0.3.0 wrote the set. */
  readonly vector: VersionVector | null;
}

/**
 * Every override except the first starts with this text. It cannot occur inside a JSON string, because quotes are
 * escaped there.
 */
const OVERRIDE_SEPARATOR = ',{"domain":"';

/**
 * Splits a stored set without parsing its overrides. The caller can then skip the overrides that it already has, and
 * parse the others over several event loop turns. Returns null if the text is not a set.
 */
export function splitOverrides(text: string): StoredOverrides | null {
  const start = findHeader(text)?.length ?? Number.POSITIVE_INFINITY;
  const end = text.lastIndexOf('],"givenBack":');
  const envelope = start < end ? text.slice(0, start) + text.slice(end) : text;
  const set = parseOverrideSet(envelope);
  if (set === null) return null;
  const { seen } = JSON.parse(envelope) as { seen?: unknown };
  const { overrides, ...rest } = set;
  const pieces = overrides.map(formatOverrideJson);
  for (let position = start; position < end;) {
    const next = text.indexOf(OVERRIDE_SEPARATOR, position);
    const stop = next === -1 ? end : Math.min(next, end);
    pieces.push(text.slice(position, stop));
    position = stop + 1;
  }
  return { ...rest, pieces, vector: isVersionVector(seen) ? seen : null };
}

/** Parses one piece from `splitOverrides`. Skips overrides in an unknown format. Returns null for invalid JSON. */
export function parseOverrides(piece: string): readonly Override[] | null {
  try {
    return (JSON.parse(`[${piece}]`) as unknown[]).filter(isOverride);
  } catch {
    return null;
  }
}

/** Parses a stored set. Skips overrides in an unknown format. Returns null if the text is not a set. */
export function parseOverrideSet(text: string): OverrideSet | null {
  let set: unknown;
  try {
    set = JSON.parse(text);
  } catch {
    return null;
  }
  if (!hasShape(set, { version: Number.isSafeInteger, overrides: Array.isArray })) return null;
  const {
    version,
    overrides,
    givenBack: credits = [],
  } = set as { version: number; overrides: unknown[]; givenBack?: unknown[] };
  return {
    version,
    overrides: overrides.filter(isOverride),
    credits: Array.isArray(credits) ? credits.filter(isCreditedCounter) : [],
  };
}

function isCreditedCounter(value: unknown): value is CreditedCounter {
  return hasShape(value, {
    key: isString,
    untilMs: Number.isSafeInteger,
    lengthMs: Number.isSafeInteger,
  });
}

const OVERRIDE_SHAPE: Shape = {
  domain: isString,
  except: (names) => names === undefined || Array.isArray(names),
  untilMs: Number.isSafeInteger,
  by: isString,
  reason: isString,
};

function isOverride(value: unknown): value is Override {
  return hasShape(value, OVERRIDE_SHAPE) && isEffect((value as Partial<Override>).what);
}

function isEffect(effect: unknown): boolean {
  if (hasShape(effect, { kind: (kind) => kind === 'force' })) {
    return hasShape(effect, {
      mode: (mode) => (FORCED_MODES as readonly unknown[]).includes(mode),
    });
  }
  const isScale = hasShape(effect, { kind: (kind) => kind === 'scale', factor: isAmount });
  const isLimit = hasShape(effect, { kind: (kind) => kind === 'limit', requests: isAmount });
  return (isScale || isLimit) && hasShape(effect, { rule: isString, descriptor: isDescriptor });
}

function isDescriptor(value: unknown): boolean {
  if (value === undefined) return true;
  return (
    Array.isArray(value) &&
    value.every((entry) => hasShape(entry, { key: isString, value: isString }))
  );
}

function isAmount(value: unknown): boolean {
  return typeof value === 'number' && value >= 0 && value <= REQUESTS_MAX;
}

function isString(value: unknown): boolean {
  return typeof value === 'string';
}

function hasShape(value: unknown, shape: Shape): boolean {
  if (typeof value !== 'object' || value === null) return false;
  const fields = value as Record<string, unknown>;
  for (const name in shape) if (shape[name]?.(fields[name]) !== true) return false;
  return true;
}
