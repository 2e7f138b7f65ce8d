/**
 * Keeps the fleet's latest limits and recent edits in Redis. That way an edit is recorded once, however many replicas
 * load it, and a new pod can tell that it starts with other limits than its predecessors.
 *
 * The keys are strings, and each call touches one. So they need no permissions beyond those for counters, and work
 * behind a proxy.
 */
import { createHash } from 'node:crypto';
import { type LimitsVersion, NO_VERSION } from '../../config/edits/limits-version.ts';
import { formatHashTag } from '../../core/hash-tag.ts';
import type { LimitsEdit } from '../../core/limits-edit.ts';
import type { WallMs } from '../../core/time.ts';
import type { SharedRedis } from '../stores/shared-redis.ts';

/** Running replicas renew the keys daily. */
export const RETENTION_SECONDS = 7 * 86_400;
/** A larger version would delay other commands, so it is not stored. 100,000 typical rules take half of this. */
const VERSION_LENGTH_MAX = 1_500_000;

const GET_SCRIPT = `return redis.call('GET', KEYS[1])`;
const SET_SCRIPT = `redis.call('SET', KEYS[1], ARGV[1], 'EX', ${RETENTION_SECONDS})`;
/** ARGV: the new text, and the SHA-1 of the text that it replaces. */
const REPLACE_SCRIPT = `if redis.sha1hex(redis.call('GET', KEYS[1]) or '') ~= ARGV[2] then return 0 end
${SET_SCRIPT}
return 1`;

/** Later releases read this JSON, so never rename or remove a field. */
export interface SharedState {
  readonly domains: readonly SharedDomain[];
  /** Oldest first. */
  readonly edits: readonly SharedEdit[];
}

export interface SharedDomain {
  readonly domain: string;
  /** '' if the domain was removed. */
  readonly fingerprint: string;
  /** Equal for the domains of one deployment, so that a new pod can tell which ones it lacks. */
  readonly deployment: string;
  readonly renewedMs: WallMs;
}

export interface SharedEdit extends LimitsEdit {
  readonly id: string;
}

export interface StateReading extends SharedState {
  /** Resolves with false if another replica has written since the reading. */
  replace(state: SharedState): Promise<boolean>;
}

export class SharedEdits {
  readonly #redis: SharedRedis['redis'];
  readonly #prefix: string;
  /** Puts the keys on the server that the connection leads to. */
  readonly #tag: string;

  constructor({ key, redis }: SharedRedis, keyPrefix: string) {
    this.#redis = redis;
    this.#prefix = `${keyPrefix}weir:limits`;
    this.#tag = formatHashTag(key);
  }

  async read(): Promise<StateReading> {
    const key = `${this.#prefix}${this.#tag}`;
    const text = (await this.#get(key)) ?? '';
    const replace = async (state: SharedState): Promise<boolean> => {
      const digest = createHash('sha1').update(text).digest('hex');
      const args = [REPLACE_SCRIPT, 1, key, JSON.stringify(state), digest];
      return (await this.#redis.call('EVAL', args)) === 1;
    };
    return { ...parseState(text), replace };
  }

  /** Returns null if the version is not stored. */
  async readVersion(fingerprint: string): Promise<LimitsVersion | null> {
    if (fingerprint === '') return NO_VERSION;
    const text = await this.#get(this.#formatVersionKey(fingerprint));
    return text === null ? null : { fingerprint, slices: text.split(' ') };
  }

  async writeVersion({ fingerprint, slices }: LimitsVersion): Promise<void> {
    const text = slices.join(' ');
    if (fingerprint === '' || text.length > VERSION_LENGTH_MAX) return;
    await this.#redis.call('EVAL', [SET_SCRIPT, 1, this.#formatVersionKey(fingerprint), text]);
  }

  close(): void {
    this.#redis.close();
  }

  #formatVersionKey(fingerprint: string): string {
    return `${this.#prefix}:${fingerprint}${this.#tag}`;
  }

  async #get(key: string): Promise<string | null> {
    return (await this.#redis.call('EVAL', [GET_SCRIPT, 1, key])) as string | null;
  }
}

/** A missing or damaged state starts over, because the replicas can write their limits again. */
function parseState(text: string): SharedState {
  try {
    const { domains, edits } = JSON.parse(text) as SharedState;
    return {
      domains: domains.filter(({ domain }) => typeof domain === 'string'),
      edits: edits.filter(({ limits }) => Array.isArray(limits)),
    };
  } catch {
    return { domains: [], edits: [] };
  }
}
