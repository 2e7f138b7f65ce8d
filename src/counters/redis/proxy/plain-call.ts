/**
 * Emulates a call of charge.lua on a server without scripting, using the same commands as envoyproxy/ratelimit. A call
 * has one counter, whose key names its window (CounterRoutes). The reply has the script's format.
 */
import type { Redis } from 'ioredis';
import { COUNT_MAX } from '../../../limiter/counter-store.ts';
import { CALLS_REPORTED } from '../charge-batch.ts';
import type { ArgumentWriter } from '../connection/command-writer.ts';
import { NotConnectedError, type RedisCall } from '../connection/script-call.ts';

/** Collects the keys and arguments described at the top of charge.lua. */
class ArgumentList implements ArgumentWriter {
  readonly list: string[] = [];

  text(first: string, second = '', third = ''): void {
    this.list.push(first + second + third);
  }

  integer(value: number): void {
    this.list.push(String(value));
  }
}

export class PlainCall {
  readonly #call: RedisCall;

  constructor(call: RedisCall) {
    this.#call = call;
  }

  /** Rejects with NotConnectedError or an ioredis error. */
  async send(redis: Redis | null): Promise<unknown> {
    if (redis?.status !== 'ready') throw new NotConnectedError();
    const args = new ArgumentList();
    this.#call.encode(args);
    const [keys, key = ''] = args.list;
    const [, , jitter, , window = '', runs, , ...hits] = args.list.slice(1 + Number(keys));
    const runHits = hits.slice(0, Number(runs)).map(Number);
    const counts = runHits.map((amount) => chargeOne(redis, key, amount));
    if (runHits.some((amount) => amount !== 0)) {
      counts.push(redis.expire(key, Number.parseInt(window, 10) + Number(jitter)));
    }
    const before = (await Promise.all(counts)).slice(0, runHits.length);
    const emptyHeader = Array.from({ length: CALLS_REPORTED + 1 }, () => 0);
    return [packIntegers([Date.now(), 0, ...emptyHeader, ...before])];
  }

  /** There is no script source to send, so this repeats `send`. */
  sendWithSource(redis: Redis | null): Promise<unknown> {
    return this.send(redis);
  }
}

/**
 * Returns the count before the charge. After a refund larger than the count, other clients can see a negative count for
 * one round trip.
 */
async function chargeOne(redis: Redis, key: string, hits: number): Promise<number> {
  if (hits === 0) return clampCount(Number(await redis.get(key)));
  const after = await redis.incrby(key, hits);
  if (after < 0) await redis.incrby(key, -after);
  return clampCount(after - hits);
}

function clampCount(count: number): number {
  return Math.max(0, Math.min(count, COUNT_MAX)) || 0;
}

/** Encodes the integers as a MessagePack array of uint64 values. */
function packIntegers(integers: readonly number[]): Uint8Array {
  const view = new DataView(new ArrayBuffer(5 + 9 * integers.length));
  view.setUint8(0, 0xdd);
  view.setUint32(1, integers.length);
  for (const [index, integer] of integers.entries()) {
    view.setUint8(5 + 9 * index, 0xcf);
    view.setBigUint64(6 + 9 * index, BigInt(integer));
  }
  return new Uint8Array(view.buffer);
}
