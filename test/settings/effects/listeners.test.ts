/** The settings that restrict the listeners, from the variable to the response. */
import { once } from 'node:events';
import { createConnection } from 'node:net';
import { connect, type SecureVersion } from 'node:tls';
import { expect, test } from 'vitest';
import { readPem, resolvePem } from '../../protocol/tls/pems.ts';
import { RlsClient } from '../../support/clients/rls-client.ts';
import { freePort } from '../../support/free-ports.ts';
import { startInProcessService } from '../../support/in-process-service.ts';
import { requireLoopback } from '../../support/runner/loopback.ts';
import { isListening } from '../../support/service.ts';

const files = {
  'shop.yaml': `domain: shop
descriptors: [{ key: user, rate_limit: { unit: year, requests_per_unit: 1 } }]`,
};
const REQUEST = { domain: 'shop', descriptors: [{ entries: [{ key: 'user', value: 'ann' }] }] };

test.each([
  ['true', 'OK'],
  ['false', 'OVER_LIMIT'],
])('with IDEMPOTENCY_KEY_ENABLED=%s, a repeated key gets %s', async (value, overallCode) => {
  const env = { IDEMPOTENCY_KEY_ENABLED: value };
  await using service = await startInProcessService({ files, env });
  using client = new RlsClient(service.ports.grpc);
  await client.shouldRateLimit(REQUEST, 'same');
  const outcome = await client.shouldRateLimit(REQUEST, 'same');
  expect(outcome).toMatchObject({ response: { overallCode } });
});

test('DEBUG_PROFILES=false refuses a profile', async () => {
  await using service = await startInProcessService({ files, env: { DEBUG_PROFILES: 'false' } });
  const url = `http://127.0.0.1:${service.ports.debug}/debug/pprof/profile?seconds=1`;
  expect((await fetch(url)).status).toBe(404);
});

test('ADMIN_HOST moves the admin port to another address', async () => {
  await requireLoopback('127.0.0.2');
  const port = await freePort();
  const env = { ADMIN_HOST: '127.0.0.2', ADMIN_PORT: String(port) };
  await using service = await startInProcessService({ files, env });
  await expect(fetch(`http://127.0.0.2:${port}/`, { method: 'HEAD' })).resolves.toBeInstanceOf(
    Response,
  );
  expect(await isListening(port)).toBe(false);
  expect(await isListening(service.ports.http)).toBe(true);
});

test('GRPC_SERVER_TLS_MIN_VERSION=1.3 refuses TLS 1.2', async () => {
  const env = {
    GRPC_SERVER_USE_TLS: 'true',
    GRPC_SERVER_TLS_CERT: resolvePem('server'),
    GRPC_SERVER_TLS_KEY: resolvePem('server.key'),
    GRPC_SERVER_TLS_MIN_VERSION: '1.3',
  };
  await using service = await startInProcessService({ files, env });
  const shakeHands = (maxVersion: SecureVersion) => {
    const socket = connect(service.ports.grpc, '127.0.0.1', {
      ca: readPem('ca'),
      ALPNProtocols: ['h2'],
      maxVersion,
    });
    return once(socket, 'secureConnect').finally(() => socket.destroy());
  };
  await shakeHands('TLSv1.3');
  await expect(shakeHands('TLSv1.2')).rejects.toThrow(/protocol version/);
});

test.each([
  ['HOST', 'http'],
  ['GRPC_HOST', 'grpc'],
  ['DEBUG_HOST', 'debug'],
] as const)('%s moves the %s port to another address', async (name, port) => {
  await requireLoopback('127.0.0.2');
  await using service = await startInProcessService({ files, env: { [name]: '127.0.0.2' } });
  const socket = createConnection(service.ports[port], '127.0.0.2');
  await once(socket, 'connect').finally(() => socket.destroy());
  expect(await isListening(service.ports[port])).toBe(false);
});

test.each([
  'REQUEST_DOMAIN_BYTES_MAX',
  'REQUEST_DESCRIPTORS_MAX',
  'REQUEST_ENTRIES_MAX',
  'REQUEST_KEY_BYTES_MAX',
])('%s makes a larger request invalid', async (name) => {
  await using service = await startInProcessService({ files, env: { [name]: '1' } });
  using client = new RlsClient(service.ports.grpc);
  const entries = [{ key: 'user' }, { key: 'path' }];
  const request = { domain: 'shop', descriptors: [{ entries }, { entries }] };
  expect(await client.shouldRateLimit(request)).toMatchObject({
    error: { message: expect.stringContaining(`exceeds the maximum of 1 (${name})`) },
  });
});

test('REQUEST_MESSAGE_BYTES_MAX rejects a larger request on both ports', async () => {
  const env = { REQUEST_MESSAGE_BYTES_MAX: '10' };
  await using service = await startInProcessService({ files, env });
  using client = new RlsClient(service.ports.grpc);
  expect(await client.decide(REQUEST)).toMatchObject({ overallCode: 'OVER_LIMIT' });
  expect(await service.check('shop', { user: 'ann' })).toBe(413);
});
