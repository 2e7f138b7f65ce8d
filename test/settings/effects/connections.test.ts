/** The settings for gRPC connections, from the variable to what a client observes. */
import { once } from 'node:events';
import { type ClientHttp2Session, connect } from 'node:http2';
import { expect, onTestFinished, test } from 'vitest';
import { H2Client } from '../../support/clients/h2-client.ts';
import { RlsClient } from '../../support/clients/rls-client.ts';
import { Gate } from '../../support/gate.ts';
import { startInProcessService } from '../../support/in-process-service.ts';
import type { BaseService } from '../../support/service.ts';

async function start(env: Record<string, string>): Promise<BaseService> {
  const service = await startInProcessService({ env });
  onTestFinished(() => service[Symbol.asyncDispose]());
  return service;
}

/** Resolves when both sides have the other's SETTINGS. */
async function openSession(port: number): Promise<ClientHttp2Session> {
  const session = connect(`http://127.0.0.1:${port}`).on('error', () => {});
  onTestFinished(() => session.destroy());
  await once(session, 'localSettings');
  return session;
}

test.each([
  ['native', 1],
  ['grpc-js', 0],
])('with GRPC_LISTENER=%s, the native connection count is %i', async (value, count) => {
  const service = await start({ GRPC_LISTENER: value });
  await openSession(service.ports.grpc);
  expect(await service.metric('weir_grpc_connections')).toBe(count);
});

test('GRPC_MAX_CONCURRENT_STREAMS is announced to the client', async () => {
  const { ports } = await start({ GRPC_MAX_CONCURRENT_STREAMS: '7' });
  expect((await openSession(ports.grpc)).remoteSettings.maxConcurrentStreams).toBe(7);
});

test('GRPC_CONNECTIONS_MAX closes a connection above the maximum', async () => {
  const service = await start({ GRPC_CONNECTIONS_MAX: '1' });
  await openSession(service.ports.grpc);
  // The age of the first connection decides which of the two is closed.
  using _ = await H2Client.open(service.ports.grpc).catch(() => null);
  await expect.poll(() => service.metric('weir_grpc_connections')).toBe(1);
});

test('GRPC_MAX_CONNECTION_AGE and its grace period end an open call', {
  tags: 'slow',
}, async () => {
  const { ports } = await start({
    GRPC_MAX_CONNECTION_AGE: '100ms',
    GRPC_MAX_CONNECTION_AGE_GRACE: '100ms',
  });
  using client = new RlsClient(ports.grpc);
  const statuses: (string | null)[] = [];
  client.watchHealth('', (status) => statuses.push(status));
  await expect.poll(() => statuses).toContain(null);
});

test('GRPC_KEEPALIVE_TIME and its timeout close a silent connection', {
  tags: 'slow',
}, async () => {
  const { ports } = await start({ GRPC_KEEPALIVE_TIME: '100ms', GRPC_KEEPALIVE_TIMEOUT: '1s' });
  await using gate = await Gate.open(ports.grpc);
  const session = await openSession(gate.port);
  // The client cannot answer a ping that the gate holds.
  void gate.hold();
  // With either default, the connection would last at least 20 s.
  await expect.poll(() => session.destroyed, { timeout: 15_000 }).toBe(true);
});
