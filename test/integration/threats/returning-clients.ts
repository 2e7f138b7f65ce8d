/** A maximum number of entries bounds memory only if an entry stays small when its client returns. */
import { SLICES } from '../../../src/counters/memory/sliding-window.ts';
import { requestBytes } from '../../support/clients/request-bytes.ts';
import { RlsClient } from '../../support/clients/rls-client.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { DistantLink } from '../../support/servers/distant-link.ts';
import { type Service, startService } from '../../support/service.ts';
import { EVENT_MS_MAX } from '../../support/waiting.ts';
import { buildProbedEnv, measureLiveBytes } from './heap-probe.ts';

/** With fewer clients, the memory that Weir frees after startup would hide their growth. */
const CLIENTS = 5000;
const CLIENTS_PER_REQUEST = 250;
const OLD_SPACE_MIB = 128;
const SLICE_MS = 3_600_000 / SLICES;

/** Weir estimates the Redis clock from the monotonic clock, so it would undo a step of the wall clock alone. */
const CLOCK_PROBE = `process.on('SIGWINCH', () => {
  for (const clock of [Date, performance]) {
    const now = clock.now.bind(clock);
    clock.now = () => now() + ${SLICE_MS};
  }
  console.log('clock advanced');
});`;

/**
 * Lets clients return in every slice of a sliding window during a Redis outage. Returns the live bytes that each client
 * has added since its first request.
 */
export async function measureGrowthPerClient(failureMode: string): Promise<number> {
  await using redis = await startRedis();
  await using link = await DistantLink.start(redis.port, 0);
  const env = buildProbedEnv(OLD_SPACE_MIB);
  env['NODE_OPTIONS'] += ` --import=data:text/javascript,${encodeURIComponent(CLOCK_PROBE)}`;
  const files = {
    'shop.yaml': `
domain: shop
on_store_failure: ${failureMode}
descriptors:
  - { key: user, rate_limit: { unit: hour, requests_per_unit: 100, algorithm: sliding_window } }
`,
  };
  await using service = await startService({ redisPort: link.port, env, files });
  using client = new RlsClient(service.ports.grpc, EVENT_MS_MAX);
  const requests = encodeRequests();

  link.cut();
  for (const request of requests) await client.sendEncoded(request);
  const startBytes = await measureLiveBytes({ service });
  for (let slice = 0; slice < SLICES; slice += 1) {
    await advanceClock(service);
    for (const request of requests) await client.sendEncoded(request);
  }
  return ((await measureLiveBytes({ service })) - startBytes) / CLIENTS;
}

function encodeRequests(): Uint8Array[] {
  return Array.from({ length: CLIENTS / CLIENTS_PER_REQUEST }, (_, request) => {
    const descriptors = Array.from({ length: CLIENTS_PER_REQUEST }, (_unused, client) => ({
      entries: [{ key: 'user', value: `${request}-${client}` }],
    }));
    return requestBytes({ domain: 'shop', descriptors });
  });
}

async function advanceClock({ child }: Service): Promise<void> {
  const start = child.output.length;
  child.signal('SIGWINCH');
  await child.ready(async () => child.output.includes('clock advanced', start));
}
