/** `weir health`: the image's HEALTHCHECK, which runs with the service's environment. */
import { expect, test } from 'vitest';
import { until } from '../support/child.ts';
import { PEMS } from '../support/docs/certificates.ts';
import { requireLoopback } from '../support/runner/loopback.ts';
import { freeServicePorts, spawnService } from '../support/service.ts';
import { weir, weirAsync } from './run-weir.ts';

const TLS = {
  HTTP_SERVER_USE_TLS: 'true',
  GRPC_SERVER_TLS_CERT: `${PEMS}server.pem`,
  GRPC_SERVER_TLS_KEY: `${PEMS}server.key.pem`,
};

const health = (env: Readonly<Record<string, string>>) => weirAsync(['health'], { env });

test.each([
  ['on every interface', { HOST: '0.0.0.0' }],
  ['with TLS, on one interface', { HOST: '127.0.0.2', ...TLS }],
])('a service %s is healthy until it stops', async (_, own) => {
  if (own.HOST !== '0.0.0.0') await requireLoopback(own.HOST);
  const ports = await freeServicePorts();
  await using service = await spawnService({ ports, env: own });
  const env = { ...own, PORT: String(ports.http) };
  await until(async () => (await health(env)).code === 0, Boolean);
  await service.stop();
  const { code, errors } = await health(env);
  expect([code, errors]).toEqual([1, [expect.stringContaining(`port ${ports.http}: `)]]);
});

test('exits with 2 for invalid settings or arguments', async () => {
  expect(await health({ PORT: '0' })).toMatchObject({ code: 2 });
  expect(await health({ PORT: 'x' })).toMatchObject({ code: 2 });
  expect(weir(['health', 'now']).code).toBe(2);
});
