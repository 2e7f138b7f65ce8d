/**
 * Measures the throughput and CPU per charge of the Redis store with 256 charges in flight. Run: node
 * test/bench/redis-store.ts [seconds per row]
 */
import { performance } from 'node:perf_hooks';
import { NO_LIMIT } from '../../src/core/rules/limit.ts';
import { Unit } from '../../src/core/rules/unit.ts';
import { EPOCH_CALENDAR } from '../../src/core/rules/window.ts';
import { createInternalGroup } from '../../src/counters/groups.ts';
import { RedisCounterStore } from '../../src/counters/redis/redis-counter-store.ts';
import type { ChargeGroup } from '../../src/limiter/counter-store.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import { readCpuMs } from './process-usage.ts';

const LIMIT = Object.freeze({
  ...NO_LIMIT,
  capacity: 1000,
  window: EPOCH_CALENDAR.getWindow(Unit.HOUR),
});
const CONCURRENCY = 256;

function createGroups(id: number): ChargeGroup[] {
  const user = `u${String(id).padStart(9, '0')}`;
  const scope = 'h8:checkout,4:user=';
  const suffix = `${user.length}:${user},3:a=1:b`;
  const charge = {
    key: scope + suffix,
    scope,
    suffix,
    limit: LIMIT,
    hits: 1,
    isRefund: false,
    isBinding: true,
    degraded: null,
    before: 0,
    after: 0,
    resetMs: 0,
  };
  return [createInternalGroup([charge])];
}

async function saturate(keys: number, seconds: number) {
  const store = new RedisCounterStore({ timeoutMs: 1000, ...base });
  await store.start();
  let sent = 0;
  let failed = 0;
  let isOver = false;
  let pending = CONCURRENCY;
  const send = () => {
    const count = pending;
    pending = 0;
    for (let i = 0; i < count; i += 1) store.charge(createGroups((sent++ * 7919) % keys), listener);
  };
  const listener = {
    onComplete: (groups: readonly ChargeGroup[]) => {
      if (groups[0]?.failure) failed += 1;
      // Like a real client's, the next request arrives in a later event loop iteration.
      if (pending === 0 && !isOver) setImmediate(send);
      pending += 1;
    },
  };
  const cpu = process.cpuUsage();
  const redisCpuMs = readCpuMs(server.pid);
  const start = performance.now();
  send();
  await new Promise((resolve) => setTimeout(resolve, seconds * 1000));
  isOver = true;
  const { user, system } = process.cpuUsage(cpu);
  const took = (performance.now() - start) / 1000;
  const rate = Math.round(store.charges / took);
  const perCall = (store.charges / store.calls).toFixed(0);
  const cpuUs = ((user + system) / store.charges).toFixed(2);
  const redisCpuUs = (((readCpuMs(server.pid) - redisCpuMs) * 1000) / store.charges).toFixed(2);
  console.log(
    `${keys} keys: ${rate}/s, ${cpuUs} µs CPU each and ${redisCpuUs} of Redis, ` +
      `${perCall} per call, ${failed} failed`,
  );
  await store.close();
}

const seconds = Number(process.argv[2] ?? 3);
const server = await startRedis();
const base = { address: { host: '127.0.0.1', port: server.port }, keyFormat: 'exact' } as const;
for (const keys of [1, 1000, 100_000]) await saturate(keys, seconds);
await server.stop();
