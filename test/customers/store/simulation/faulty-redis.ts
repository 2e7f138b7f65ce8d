/** A real Redis, so that the real scripts run, with the faults of eviction, restarts and failovers. */
import { crc32 } from 'node:zlib';
import type { Redis } from 'ioredis';
import type { Stamp } from '../../../../src/customers/store/redis-layout.ts';
import { KEYS } from '../fixture.ts';
import { Violation } from './oracle.ts';

export const ALL_KEYS = [
  KEYS.records,
  KEYS.details,
  KEYS.stream,
  KEYS.nextRecords,
  KEYS.nextDetails,
  KEYS.lock,
  ...KEYS.intents,
  ...[0, 1, 2, 3].map(KEYS.formatImport),
];
const SCAN_PAGES = 3;

/** The value of each of ALL_KEYS. */
type Dump = readonly (Buffer | null)[];

export class FaultyRedis {
  readonly #redis: Redis;
  /** Determines the order of HSCAN, which differs between servers. */
  #server = 0;
  /** What a lagging Redis replica has. */
  #checkpoint: Dump = [];

  constructor(redis: Redis) {
    this.#redis = redis;
  }

  async call(command: string, args: readonly (string | number)[]): Promise<unknown> {
    if (command === 'INFO') return '';
    if (command === 'HSCAN') return this.#scan(String(args[0]), Number(args[1]));
    const reply = await this.#redis.call(command, [...args]);
    if (String(args[0]).includes('XADD') && Array.isArray(reply)) await this.#checkWrite();
    return reply;
  }

  async evict(key: string): Promise<void> {
    await this.#redis.del(key);
  }

  async restartEmpty(): Promise<void> {
    await this.#redis.flushall();
    this.#server += 1;
  }

  async replicate(): Promise<void> {
    this.#checkpoint = await this.dump();
  }

  failOver(): Promise<void> {
    return this.restore(this.#checkpoint);
  }

  dump(): Promise<Dump> {
    return Promise.all(ALL_KEYS.map((key) => this.#redis.dumpBuffer(key)));
  }

  async restore(dumps: Dump): Promise<void> {
    await this.restartEmpty();
    await Promise.all(
      dumps.map(async (dump, index) => dump && this.#redis.restore(ALL_KEYS[index] ?? '', 0, dump)),
    );
  }

  async #checkWrite(): Promise<void> {
    const [[entry], count] = await Promise.all([
      this.#redis.xrevrange(KEYS.stream, '+', '-', 'COUNT', 1),
      this.#redis.hlen(KEYS.records),
    ]);
    const stamp = JSON.parse(entry?.[1][9] ?? '') as Stamp;
    if (stamp.count !== count)
      throw new Violation('unverified write', `Redis has ${count} of ${stamp.count} records`);
  }

  async #scan(key: string, cursor: number): Promise<[string, string[]]> {
    const fields = Object.entries(await this.#redis.hgetall(key));
    const page = fields.filter(([name]) => crc32(`${this.#server}${name}`) % SCAN_PAGES === cursor);
    return [fields.length === 0 ? '0' : String((cursor + 1) % SCAN_PAGES), page.flat()];
  }
}
