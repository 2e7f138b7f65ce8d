/** Floods Weir with values that are just short enough for some cache to keep them whole. */
import type { JsonObject } from '@bufbuild/protobuf';
import { expect } from 'vitest';
import { requestBytes } from '../../support/clients/request-bytes.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { DistantLink } from '../../support/servers/distant-link.ts';
import { buildProbedEnv, measureLiveBytes } from './heap-probe.ts';
import { buildRequest, LIMIT_KINDS, type LimitKind } from './limit-kinds.ts';
import { type RunningSetup, SETUPS, type Setup, startSetup } from './setups.ts';

/** A whole counter key also has the domain and the entry's key. */
const SCOPE_LENGTH = 40;
/** Above each threshold, a cache shortens, hashes or skips a key, or the memory store counts its bytes. */
const VALUE_LENGTHS = [
  ...[4096, 2048, 1024, 512, 256, 128].map((keyLength) => keyLength - SCOPE_LENGTH),
  ...[256, 160, 80].map((storedLength) => storedLength - 5),
];
const REQUEST_CHARACTERS = 24_000;
/** The default of REQUEST_DESCRIPTORS_MAX. */
const REQUEST_VALUES_MAX = 256;
/** A round then has about 25,000 values. */
const ROUND_COPIES_MAX = 8;
/** While a cache has room, it keeps more than this for the average value. */
const KEPT_VALUE_BYTES_MIN = 50;
/** Above this part of the old space, V8 ends a process that spends most of its time collecting garbage. */
const LIVE_FRACTION_MAX = 0.8;
const ID_LENGTH = 8;
const PLACEHOLDER = '#'.repeat(ID_LENGTH);

/**
 * Fills the caches of each kind during a Redis outage, which adds the most of them. Weir must survive, and must keep the
 * count of Bob, an ordinary client.
 */
export async function expectFullCachesToFit(
  kinds: readonly LimitKind[],
  oldSpaceMib: number,
  replicas = 1,
): Promise<void> {
  await using redis = await startRedis();
  await using link = await DistantLink.start(redis.port, 0);
  const env = { ...buildProbedEnv(oldSpaceMib), LOCAL_LIMITER_REPLICAS: String(replicas) };
  const weir = await startSetup(SETUPS[0] as Setup, { redisPort: link.port, env });
  const bob = buildRequest(LIMIT_KINDS[0] as LimitKind, 'bob');

  link.cut();
  // The lowest counts are evicted first, so Bob's must exceed those of the flood.
  expect(await weir.client.collectCodes(bob, 4)).toEqual(['OK', ...Array(3).fill('OVER_LIMIT')]);
  for (const kind of kinds) await fillCaches(weir, kind, oldSpaceMib * 2 ** 20 * LIVE_FRACTION_MAX);

  expect(await weir.client.collectCodes(bob, 1)).toEqual(['OVER_LIMIT']);
  const metrics = await weir.service.get('debug', '/metrics');
  expect(metrics).toMatch(/^weir_local_share_evictions_total [1-9]/m);
}

/** Sends growing rounds until one keeps almost nothing. */
async function fillCaches(weir: RunningSetup, kind: LimitKind, bytesMax: number): Promise<void> {
  const requests = listRequests(kind);
  let previousBytes = await measureLiveBytes(weir);
  for (let copies = 2; ; copies = Math.min(2 * copies, ROUND_COPIES_MAX)) {
    const round = Array.from({ length: copies }, () => requests).flat();
    for (const request of round) await weir.client.sendEncoded(request.encode());
    const values = round.reduce((sum, { valueCount }) => sum + valueCount, 0);
    const bytes = await measureLiveBytes(weir);
    expect(bytes, `live bytes with ${kind.domain}`).toBeLessThan(bytesMax);
    if (bytes - previousBytes < values * KEPT_VALUE_BYTES_MIN) return;
    previousBytes = bytes;
  }
}

/** The euro sign makes V8 use 2 bytes for every character. Most kinds reject a cost of 2, which fills other caches. */
function listRequests(kind: LimitKind): FloodRequest[] {
  return VALUE_LENGTHS.flatMap((length) =>
    ['x', '€'].flatMap((last) => {
      const value = PLACEHOLDER.padEnd(length - 1, 'x') + last;
      return [1, 2].map((hitsAddend) => new FloodRequest(kind, value, hitsAddend));
    }),
  );
}

/** Encoding a request takes longer than deciding it, so each copy of this one only gets new IDs. */
class FloodRequest {
  static #nextId = 0;
  readonly valueCount: number;
  readonly #template: Buffer;

  constructor(kind: LimitKind, value: string, hitsAddend: number) {
    this.valueCount = Math.min(REQUEST_VALUES_MAX, Math.floor(REQUEST_CHARACTERS / value.length));
    const request = buildRequest(kind, value);
    const descriptors = Array<JsonObject[]>(this.valueCount).fill(
      request['descriptors'] as JsonObject[],
    );
    this.#template = Buffer.from(
      requestBytes({ ...request, descriptors: descriptors.flat(), hitsAddend }),
    );
  }

  encode(): Uint8Array {
    const bytes = Buffer.from(this.#template);
    for (let at = bytes.indexOf(PLACEHOLDER); at !== -1; at = bytes.indexOf(PLACEHOLDER, at))
      bytes.write(String(FloodRequest.#nextId++).padStart(ID_LENGTH, '0'), at, 'latin1');
    return bytes;
  }
}
