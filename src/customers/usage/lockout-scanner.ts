/** Finds the clients that have a stored lockout, for `weir lockout`. */
import { formatDescriptor } from '../../core/rules/parse-descriptor.ts';
import type { Entry } from '../../core/rules/request.ts';
import { LOCKOUT_KINDS } from '../../limiter/lockouts/lockout-marker.ts';
import type { CounterSource, ScannedKey } from './counter-source.ts';

export interface LockoutScanPage {
  /** Distinct descriptors. A lockout's key outlives the lockout, so each must still be read. */
  readonly clients: readonly (readonly Entry[])[];
  readonly nextPageToken: string;
  /** The number of keys whose values cannot be recovered. */
  readonly skipped: number;
}

export class LockoutScanner {
  readonly #source: CounterSource;
  readonly #prefixes: readonly string[];
  /** What remains of CACHE_KEY_PREFIX in the counter's part of a key (`buildLockoutKey`). */
  readonly #innerPrefix: string;

  /** `sharedKeyPrefix` is `keyPrefix` if the counters are in Redis. */
  constructor(source: CounterSource, keyPrefix: string, sharedKeyPrefix = '') {
    this.#source = source;
    this.#prefixes = LOCKOUT_KINDS.map((kind) => `${sharedKeyPrefix}${kind},`);
    this.#innerPrefix = keyPrefix.slice(sharedKeyPrefix.length);
  }

  async scan(domain: string, pageToken: string): Promise<LockoutScanPage> {
    const { keys, cursor } = await this.#source.scan(this.#prefixes, pageToken);
    const clients = new Map<string, readonly Entry[]>();
    let skipped = 0;
    for (const key of keys) {
      const entries = this.#decode(key, domain);
      if (entries === 'unreadable') skipped += 1;
      else if (entries !== 'other') clients.set(formatDescriptor(entries), entries);
    }
    return { clients: [...clients.values()], nextPageToken: cursor, skipped };
  }

  close(): void {
    this.#source.close();
  }

  /** Reverses `buildLockoutKey` and the exact key format (key-format.ts). */
  #decode({ key, isShortened }: ScannedKey, domain: string): Entry[] | 'unreadable' | 'other' {
    const prefix = this.#prefixes.find((candidate) => key.startsWith(candidate));
    if (prefix === undefined) return 'other';
    const [windowId = ''] = key.slice(prefix.length).split(',', 1);
    let rest = key.slice(`${prefix}${windowId},${this.#innerPrefix}${windowId}`.length);
    const skip = (text: string): boolean => {
      const isPresent = rest.startsWith(text);
      if (isPresent) rest = rest.slice(text.length);
      return isPresent;
    };
    /** Reads `LENGTH:TEXT`, or the bare number that tags an unnamed limit. */
    const readPart = (): string => {
      const [head = '', length = '0', colon] = /^(\d+)(:)?/.exec(rest) ?? [];
      const part = colon === undefined ? '' : rest.slice(head.length, head.length + Number(length));
      rest = rest.slice(head.length + part.length);
      return part;
    };
    if (skip('#')) readPart();
    skip(',');
    if (readPart() !== domain) return 'other';
    const names: string[] = [];
    while (skip(',')) names.push(readPart());
    if (isShortened || !skip('=')) return 'unreadable';
    return names.map((name, index) => {
      const value = index === names.length - 1 ? rest : readPart();
      skip(',');
      return { key: name, value };
    });
  }
}
