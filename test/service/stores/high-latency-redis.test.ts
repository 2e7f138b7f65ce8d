/** A Redis whose latency exceeds the usual probe timeout. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { NO_AUDIT } from '../../../src/core/events/event.ts';
import { createRedisStore } from '../../../src/service/stores/redis-store.ts';
import { Logger } from '../../../src/telemetry/logger.ts';
import { group, sendGroups } from '../../contract/charges.ts';
import { until } from '../../support/child.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { parseTestSettings } from '../../support/settings.ts';

const LATENCY_MS = 400;

/** Starts a proxy that delays replies by LATENCY_MS, and returns its port. */
async function startDelayProxy(port: number): Promise<number> {
  const sockets = new Set<Socket>();
  const proxy = createServer((client) => {
    const upstream = connect(port, '127.0.0.1');
    client.pipe(upstream);
    upstream.on('data', (bytes) => setTimeout(() => client.write(bytes), LATENCY_MS));
    for (const socket of [client, upstream]) {
      sockets.add(socket.on('error', () => {}).on('close', () => client.destroy()));
    }
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => {
    proxy.close();
    for (const socket of sockets) socket.destroy();
  });
  return (proxy.address() as AddressInfo).port;
}

test('recovers after an outage of a high-latency Redis', async () => {
  await using server = await startRedis();
  const settings = parseTestSettings({
    REDIS_URL: `127.0.0.1:${await startDelayProxy(server.port)}`,
    REDIS_TIMEOUT: '1s',
    REDIS_BREAKER_FAILURES_IN_ROW: '1',
  });
  const logger = new Logger({ level: 'ERROR', format: 'text', write: () => {}, now: () => 0 });
  const { guard, backends } = createRedisStore(settings, { logger, audit: NO_AUDIT });
  onTestFinished(() => guard.close());
  await guard.start();
  const state = () => backends[0]?.nodes()[0]?.breakerStore.getBreakerState('check').kind;
  server.freeze();
  // The breaker ignores a timeout during which this process stalled, so it can take several calls.
  await until(
    () => sendGroups(guard, [group({ key: 'k', failureMode: 'open' })]).then(state),
    (kind) => kind === 'open',
  );
  server.thaw();
  expect(await until(state, (kind) => kind !== 'open' && kind !== 'half-open')).toMatch(
    /^(ramping|closed)$/,
  );
});
