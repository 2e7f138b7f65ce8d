/**
 * The changes of the latest imports, so that an operator can undo one. A Redis hash maps each ID to deflated JSON lines
 * in base64: the domain, and then one line per change. The field `index` lists `ID:BYTES`, newest first. Like the
 * history, the hash is not restored after Redis loses it.
 */
import { deflate, inflate } from 'node:zlib';
import { pace } from '../../runtime/pacer.ts';
import type { ImportTarget, RecordChange, UndoData } from './customer-store.ts';
import type { RedisCaller } from './redis-layout.ts';

const IMPORTS_KEPT_MAX = 100;
/** Bounds the Redis memory of the whole hash. The oldest imports are dropped first. */
const UNDO_BYTES_MAX = 4_194_304;
/** These bound the memory and time that a replica spends on one import's changes. */
const CHANGES_MAX = 100_000;
const TEXT_LENGTH_MAX = 16_777_216;

/** ARGV: the field and its value. */
const SAVE_SCRIPT = `local kept, bytes = { ARGV[1] .. ':' .. #ARGV[2] }, #ARGV[2]
for field, size in string.gmatch(redis.call('HGET', KEYS[1], 'index') or '', '(%S+):(%d+)') do
  bytes = bytes + size
  if bytes <= ${UNDO_BYTES_MAX} and #kept < ${IMPORTS_KEPT_MAX} then kept[#kept + 1] = field .. ':' .. size
  else redis.call('HDEL', KEYS[1], field) end
end
redis.call('HSET', KEYS[1], ARGV[1], ARGV[2], 'index', table.concat(kept, ' '))`;

/** Collects an import's changes as text, because a `RecordChange` keeps its whole bucket in memory. */
export class UndoCollector implements UndoData {
  lines: string[] | null = [];
  #length = 0;

  add({ descriptor, before, after }: RecordChange): void {
    if (this.lines === null) return;
    const line = JSON.stringify([descriptor, before, after]);
    this.#length += line.length;
    if (this.lines.push(line) > CHANGES_MAX || this.#length > TEXT_LENGTH_MAX) this.lines = null;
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
  async save({ id, domain }: ImportTarget, { lines }: UndoData): Promise<boolean> {
    if (lines === null) return false;
    const data = await runZlib(deflate, `${JSON.stringify(domain)}\n${lines.join('\n')}`);
    const entry = data.toString('base64');
    if (entry.length > UNDO_BYTES_MAX) return false;
    await this.#redis.call('EVAL', [SAVE_SCRIPT, 1, this.#key, `=${id}`, entry]);
    return true;
  }

  /** Returns null if the domain has no such import, or if its changes are no longer kept. */
  async read({ id, domain }: ImportTarget): Promise<RecordChange[] | null> {
    const data = await this.#redis.call('HGET', [this.#key, `=${id}`]);
    if (typeof data !== 'string') return null;
    const text = await runZlib(inflate, Buffer.from(data, 'base64'));
    const lines = text.toString().split('\n');
    if (lines.shift() !== JSON.stringify(domain)) return null;
    const changes: RecordChange[] = [];
    for (const line of lines) {
      const [descriptor, before, after] = JSON.parse(line) as [string, string, string];
      changes.push({ descriptor, before, after });
      await pace();
    }
    return changes;
  }
}

/** Runs in the thread pool, so that requests do not wait. */
function runZlib(run: typeof deflate, input: string | Buffer): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    run(input, (error, output) => (error === null ? resolve(output) : reject(error)));
  });
}
