/** Stages a large Redis outage for a container. Requests come from outside, because a client would share its memory. */
import { chmodSync } from 'node:fs';
import { expect } from 'vitest';
import type { Podman } from '../../scripts/image/podman.ts';
import { generateVisits, SHOP } from '../integration/scale/shop.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import { BaseService, prepareService } from '../support/service.ts';
import { pause } from '../support/waiting.ts';
import { WeirContainer } from './weir-container.ts';

/** At most 10,000 new addresses per second on any host, because the peak of uncollected garbage grows with the rate. */
const REQUEST_INTERVAL_MS = 25;

class ContainerService extends BaseService {
  async [Symbol.asyncDispose](): Promise<void> {
    this.removeDirectory();
  }
}

/** Rejects if Weir dies before it has replayed its hits and applied an edit. */
export async function runCrowdedOutage(podman: Podman, image: string) {
  await using redis = await startRedis();
  const { ports, home, env } = await prepareService({
    files: { 'shop.yaml': SHOP },
    redisPort: redis.port,
    env: { REDIS_TIMEOUT: 'auto', NODE_COMPILE_CACHE: '' },
  });
  await using service = new ContainerService(ports, home);
  chmodSync(home.root, 0o755);
  const options = [
    '--memory=128m',
    '--memory-swap=128m',
    `--volume=${home.root}:${home.root}:ro`,
    ...Object.entries(env).map(([name, value]) => `--env=${name}=${value}`),
  ];
  await using container = await WeirContainer.start(podman, [...options, image], 'host');
  await expect.poll(() => service.check('shop', { address: 'first' })).toBe(200);

  redis.freeze();
  for (const body of generateVisits(300_000)) {
    const nextTurn = pause(REQUEST_INTERVAL_MS);
    const response = await fetch(`http://127.0.0.1:${ports.http}/json`, { method: 'POST', body });
    await response.arrayBuffer();
    await nextTurn;
  }
  redis.thaw();
  const slowly = { interval: 500 };
  await expect
    .poll(() => service.metric('weir_local_hits_replayed_total'), slowly)
    .toBeGreaterThan(99_000);

  const closed = '  - { key: closed, rate_limit: { unit: year, requests_per_unit: 0 } }\n';
  service.write('shop.yaml', SHOP + closed);
  await expect.poll(() => service.check('shop', { closed: 'a' }), slowly).toBe(429);

  return {
    evictions: await service.metric('weir_local_share_evictions_total'),
    log: await container.readLog(),
    exitCode: await container.stop(),
  };
}
