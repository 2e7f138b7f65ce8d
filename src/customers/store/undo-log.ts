/**
 * The changes of the latest imports, so that an operator can undo one. A Redis hash maps each ID to lines in
 * base64: the domain, and then compressed JSON arrays of changes. The field `index` lists `ID:BYTES`, newest first.
 * Like the history, the hash is not restored after Redis loses it.
 */
import { pace } from '../../runtime/pacer.ts';
import { compress, decompress } from './compression.ts';
import type { ImportTarget, RecordChange, UndoData } from './customer-store.ts';
import type { RedisCaller } from './redis-layout.ts';

const IMPORTS_KEPT_MAX = 100;
/** Bounds the Redis memory of the whole hash. The oldest imports are dropped first. */
const UNDO_BYTES_MAX = 4_194_304;
/** These bound the memory and time that a replica spends on one import's changes. */
const CHANGES_MAX = 100_000;
const TEXT_LENGTH_MAX = 16_777_216;
/** Changes are compressed whenever they reach this length. */
const BLOCK_LENGTH = 32_768;

/** ARGV: the field and its value. */
const SAVE_SCRIPT = `local kept, bytes = { ARGV[1] .. ':' .. #ARGV[2] }, #ARGV[2]
for field, size in string.gmatch(redis.call('HGET', KEYS[1], 'index') or '', '(%S+):(%d+)') do
  bytes = bytes + size
  if bytes <= ${UNDO_BYTES_MAX} and #kept < ${IMPORTS_KEPT_MAX} then kept[#kept + 1] = field .. ':' .. size
  else redis.call('HDEL', KEYS[1], field) end
end
redis.call('HSET', KEYS[1], ARGV[1], ARGV[2], 'index', table.concat(kept, ' '))`;

/** Collects an import's changes in compressed blocks, because a `RecordChange` keeps its whole bucket in memory. */
export class UndoCollector implements UndoData {
  #blocks: string[] | null = [];
  #pending = '';
  #count = 0;
  #length = 0;

  get isComplete(): boolean {
    return this.#blocks !== null;
  }

  get isEmpty(): boolean {
    return this.#count === 0;
  }

  add({ descriptor, before, after }: RecordChange): void {
    if (this.#blocks === null) return;
    const text = JSON.stringify([descriptor, before, after]);
    this.#pending += `,${text}`;
    this.#count += 1;
    this.#length += text.length;
    if (this.#count > CHANGES_MAX || this.#length > TEXT_LENGTH_MAX) this.#blocks = null;
    else if (this.#pending.length >= BLOCK_LENGTH) this.#flush();
  }

  encode(): string {
    this.#flush();
    return this.#blocks?.join('\n') ?? '';
  }

  #flush(): void {
    this.#blocks?.push(
      Buffer.from(compress(`[${this.#pending.slice(1)}]`), 'latin1').toString('base64'),
    );
    this.#pending = '';
  }
}

export class UndoLog {
  readonly #key: string;
  readonly #redis: RedisCaller;

  constructor(key: string, redis: RedisCaller) {
    this.#key = key;
    this.#redis = redis;
  }

  /** Returns false if the changes are too many to keep. */
  async save({ id, domain }: ImportTarget, undo: UndoData): Promise<boolean> {
    if (!undo.isComplete) return false;
    const entry = `${encodeDomain(domain)}\n${undo.encode()}`;
    if (entry.length > UNDO_BYTES_MAX) return false;
    await this.#redis.call('EVAL', [SAVE_SCRIPT, 1, this.#key, `=${id}`, entry]);
    return true;
  }

  /** Returns null if the domain has no such import, or if its changes are no longer kept. */
  async read({ id, domain }: ImportTarget): Promise<RecordChange[] | null> {
    const data = await this.#redis.call('HGET', [this.#key, `=${id}`]);
    if (typeof data !== 'string') return null;
    const [savedDomain, ...blocks] = data.split('\n');
    if (savedDomain !== encodeDomain(domain)) return null;
    const changes: RecordChange[] = [];
    for (const block of blocks) {
      const text = decompress(Buffer.from(block, 'base64').toString('latin1'));
      for (const [descriptor, before, after] of JSON.parse(text) as [string, string, string][])
        changes.push({ descriptor, before, after });
      await pace();
    }
    return changes;
  }
}

function encodeDomain(domain: string): string {
  return Buffer.from(domain).toString('base64');
}
