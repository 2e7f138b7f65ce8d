/**
 * Keeps two keys in Redis for each domain: its record, and one copy of its limits. With the record, an edit is recorded
 * once, however many replicas load it. With the copy, a new pod can tell how its limits differ from its predecessors'.
 *
 * The keys are strings, and each call touches one. So they need no permissions beyond those for counters, and work
 * behind a proxy.
 */
import { createHash } from 'node:crypto';
import type { LimitsVersion } from '../../config/edits/limits-version.ts';
import { formatHashTag } from '../../core/hash-tag.ts';
import type { SharedRedis } from '../stores/shared-redis.ts';
import type { DomainRecord, RecordedEdit } from './domain-record.ts';

/** A replica renews one domain per minute, so it gets through the maximum of 10,000 files in this time. */
const RETENTION_SECONDS = 7 * 86_400;
/** A larger version would delay other commands, so it is not stored. 100,000 typical rules take half of this. */
const VERSION_LENGTH_MAX = 1_500_000;
/** A domain's name can be long, and can contain a hash tag, so keys have this many digits of its hash. */
const DOMAIN_DIGITS = 24;

const GET_SCRIPT = `return redis.call('GET', KEYS[1])`;
/** If Redis denies EXPIRE, the key expires, and a replica writes it again. */
const RENEW_SCRIPT = `redis.pcall('EXPIRE', KEYS[1], ${RETENTION_SECONDS})`;
const READ_SCRIPT = `${RENEW_SCRIPT}\n${GET_SCRIPT}`;
/** ARGV: the fingerprint and the length of the wanted copy. Returns 1 if Redis has that copy. */
const CHECK_COPY_SCRIPT = `local text = redis.call('GET', KEYS[1]) or ''
if text:sub(1, #ARGV[1]) ~= ARGV[1] or #text ~= tonumber(ARGV[2]) then return 0 end
${RENEW_SCRIPT}
return 1`;
const SET_SCRIPT = `redis.call('SET', KEYS[1], ARGV[1], 'EX', ${RETENTION_SECONDS})`;
/** ARGV: the new text, and the SHA-1 of the text that it replaces. */
const REPLACE_SCRIPT = `if redis.sha1hex(redis.call('GET', KEYS[1]) or '') ~= ARGV[2] then return 0 end
${SET_SCRIPT}
return 1`;

export interface RecordReading {
  /** Null if the record is missing or damaged. The replicas then write it again. */
  readonly record: DomainRecord | null;
  /** Resolves with false if another replica has written since the reading. */
  replace(record: DomainRecord): Promise<boolean>;
}

/** Data of 0.7.0 has all domains in one document, and a copy for each fingerprint. Those keys are left to expire. */
interface LegacyState {
  readonly domains: readonly { readonly domain: string; readonly fingerprint: string }[];
  readonly edits: readonly RecordedEdit[];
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

  /** Also postpones the record's expiry. */
  async readRecord(domain: string): Promise<RecordReading> {
    const key = this.#formatKey('record', domain);
    const text = await this.#get(key, READ_SCRIPT);
    const replace = async (record: DomainRecord): Promise<boolean> => {
      const digest = createHash('sha1').update(text).digest('hex');
      return (await this.#run(REPLACE_SCRIPT, key, JSON.stringify(record), digest)) === 1;
    };
    return { record: parseRecord(text), replace };
  }

  async readLegacyRecords(): Promise<Map<string, DomainRecord>> {
    const text = await this.#get(`${this.#prefix}${this.#tag}`);
    try {
      const { domains, edits } = JSON.parse(text) as LegacyState;
      return new Map(
        domains.map(({ domain, fingerprint }) => [
          domain,
          { fingerprint, edits: edits.filter((edit) => edit.domain === domain && isEdit(edit)) },
        ]),
      );
    } catch {
      return new Map();
    }
  }

  /** Returns null if that version is not stored. */
  async readVersion(domain: string, fingerprint: string): Promise<LimitsVersion | null> {
    const [stored, ...slices] = (await this.#get(this.#formatKey('copy', domain))).split(' ');
    if (stored === fingerprint) return slices.length === 0 ? null : { fingerprint, slices };
    const legacy = await this.#get(`${this.#prefix}:${fingerprint}${this.#tag}`);
    return legacy === '' ? null : { fingerprint, slices: legacy.split(' ') };
  }

  /** Makes this version the domain's copy, or postpones its expiry if it already is. */
  async keepVersion(domain: string, { fingerprint, slices }: LimitsVersion): Promise<void> {
    const key = this.#formatKey('copy', domain);
    const length = slices.reduce((sum, slice) => sum + 1 + slice.length, fingerprint.length);
    const fits = length <= VERSION_LENGTH_MAX;
    const wanted = [fingerprint, String(fits ? length : fingerprint.length)];
    if ((await this.#run(CHECK_COPY_SCRIPT, key, ...wanted)) === 1) return;
    await this.#run(SET_SCRIPT, key, fits ? [fingerprint, ...slices].join(' ') : fingerprint);
  }

  close(): void {
    this.#redis.close();
  }

  #formatKey(kind: 'record' | 'copy', domain: string): string {
    const hash = createHash('sha256').update(domain).digest('hex').slice(0, DOMAIN_DIGITS);
    return `${this.#prefix}:${kind}:${hash}${this.#tag}`;
  }

  /** Resolves with '' if the key is missing. */
  async #get(key: string, script = GET_SCRIPT): Promise<string> {
    return ((await this.#run(script, key)) as string | null) ?? '';
  }

  #run(script: string, key: string, ...args: string[]): Promise<unknown> {
    return this.#redis.call('EVAL', [script, 1, key, ...args]);
  }
}

function parseRecord(text: string): DomainRecord | null {
  try {
    const { fingerprint, edits } = JSON.parse(text) as DomainRecord;
    return typeof fingerprint === 'string' ? { fingerprint, edits: edits.filter(isEdit) } : null;
  } catch {
    return null;
  }
}

function isEdit({ limits }: RecordedEdit): boolean {
  return Array.isArray(limits);
}
