/** Runs the charge script at a time chosen by the test, for comparison with the memory store. */
import type { Redis } from 'ioredis';
import { expect } from 'vitest';
import { ChargeBatch } from '../../../src/counters/redis/charge-batch.ts';
import { loadScript } from '../../../src/counters/redis/scripts/load.ts';
import type { ChargeGroup, CounterStore } from '../../../src/limiter/counter-store.ts';

/** The server's own clock runs the TTLs, so this converts one to the script's time. */
const READ_TTL = `(function()
  local ttl, real = pcall('PTTL', key), pcall('TIME')
  return type(ttl) == 'number' and ttl > 0 and ttl + real[1] * 1000 + math.floor(real[2] / 1000) - now or ttl
end)()`;

/** The script, patched to read the time from an extra final argument. */
const SCRIPT = loadScript('charge')
  .text.replace(
    "pcall('TIME')",
    '{ string.sub(ARGV[#ARGV], 1, -4), string.sub(ARGV[#ARGV], -3) .. "000" }',
  )
  .replace(/(?<=function repairTtl.*\n.*)pcall\('PTTL', key\)/, READ_TTL);

/** Charges the groups as one batch. */
export async function chargeAt(
  redis: Redis,
  groups: readonly ChargeGroup[],
  now: number,
): Promise<void> {
  const batch = new ChargeBatch({ format: 'exact', prefix: '', tag: '', clock: () => now });
  for (const group of groups) batch.add(group);
  const args: string[] = [];
  const writer = {
    text: (first: string, second = '', third = '') => args.push(first + second + third),
    integer: (value: number) => args.push(String(value)),
  };
  batch.encode(writer, { routingKey: '', deadline: null, sequence: null });
  const reply = await redis.callBuffer('EVAL', SCRIPT, ...args, String(now));
  const outcome = batch.read(reply);
  expect(outcome).toMatchObject({ kind: 'applied', clock: now });
  expect(outcome, 'a call without a deadline reports the run ID').not.toMatchObject({ runId: 0 });
  for (const group of groups) expect(batch.distribute(group, false)).toBeNull();
}

/** Returns a function that gives deterministic pseudorandom numbers below `max`. */
export function createRandom(): (max: number) => number {
  let state = 12_345;
  return (max) => {
    state = (state * 48_271) % 2_147_483_647;
    return state % max;
  };
}

export function copyGroup(original: ChargeGroup): ChargeGroup {
  return { ...original, charges: original.charges.map((charge) => ({ ...charge })) };
}

export function createTimedStore(redis: Redis, clock: () => number): Pick<CounterStore, 'charge'> {
  return {
    charge: (groups, listener) => {
      chargeAt(redis, groups, clock()).then(
        () => listener.onComplete(groups),
        (error: Error) => {
          for (const group of groups) group.failure = { code: 'refused', text: error.message };
          listener.onComplete(groups);
        },
      );
    },
  };
}
