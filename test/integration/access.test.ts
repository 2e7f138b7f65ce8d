/** Tests access control on the ports of a running service, and how rejections are reported. */
import { copyFileSync, writeFileSync } from 'node:fs';
import { request as ask } from 'node:https';
import { join } from 'node:path';
import { credentials } from '@grpc/grpc-js';
import { expect, onTestFinished, test } from 'vitest';
import { createLimitsDirectory } from '../config/support.ts';
import { RawClient } from '../protocol/grpc-js/raw-client.ts';
import { readPem, resolvePem } from '../protocol/tls/pems.ts';
import { until } from '../support/child.ts';
import { isListening, type Service, spawnService, startService } from '../support/service.ts';

const HEALTH_CHECK = '/grpc.health.v1.Health/Check';
const BODY = '{"domain":"shop","descriptors":[{"entries":[{"key":"user","value":"ann"}]}]}';
const FILES = {
  'shop.yaml':
    'domain: shop\ndescriptors:\n  - { key: user, rate_limit: { unit: day, requests_per_unit: 3 } }\n',
};

/** Certificate files that a test can replace while the service runs. */
class CertificateFiles {
  readonly #folder = createLimitsDirectory();

  constructor(names: Readonly<Record<string, string>>) {
    for (const [to, from] of Object.entries(names)) this.put(to, from);
  }

  path(name: string): string {
    return join(this.#folder, name);
  }

  put(to: string, from: string): void {
    copyFileSync(resolvePem(from), this.path(to));
  }

  get env(): Record<string, string> {
    return {
      GRPC_SERVER_USE_TLS: 'true',
      GRPC_SERVER_TLS_CERT: this.path('cert'),
      GRPC_SERVER_TLS_KEY: this.path('key'),
      GRPC_CLIENT_TLS_CACERT: this.path('ca'),
    };
  }
}

const SERVER_FILES = { cert: 'server', key: 'server.key', ca: 'renewed/old-ca' };

function createCaller(service: Service, name: string): RawClient {
  const identity = [readPem(`${name}.key`), readPem(name)];
  const creds = credentials.createSsl(
    Buffer.concat([readPem('ca'), readPem('renewed/old-ca')]),
    ...identity,
  );
  const caller = new RawClient(`localhost:${service.ports.grpc}`, creds);
  onTestFinished(() => caller.close());
  return caller;
}

async function checkHealth(caller: RawClient): Promise<number> {
  return (await caller.call(HEALTH_CHECK, new Uint8Array(0))).code;
}

/** Returns the status of an HTTPS request, with an optional client certificate. */
function requestStatus(
  port: number,
  path: string,
  identity: string | null,
  body = '',
): Promise<number> {
  const pair =
    identity === null ? {} : { cert: readPem(identity), key: readPem(`${identity}.key`) };
  const options = { port, path, host: '127.0.0.1', rejectUnauthorized: false, agent: false };
  return new Promise((resolve, reject) => {
    ask({ ...options, ...pair, method: 'POST' }, (response) => {
      response.resume();
      resolve(response.statusCode ?? 0);
    })
      .once('error', reject)
      .end(body);
  });
}

async function waitForLogLine(service: Service, text: string): Promise<string> {
  const find = () => service.child.output.split('\n').find((line) => line.includes(text)) ?? '';
  return await until(find, Boolean);
}

test('warns when gRPC requires client certificates but /json is open', async () => {
  const files = new CertificateFiles(SERVER_FILES);
  await using open = await startService({ env: { ...files.env, HOST: '0.0.0.0' } });
  expect(await waitForLogLine(open, '/json accepts any client')).toContain('JSON_ENDPOINT=off');
  await using closed = await startService({
    files: FILES,
    env: { ...files.env, HOST: '0.0.0.0', JSON_ENDPOINT: 'off' },
  });
  const url = `http://127.0.0.1:${closed.ports.http}`;
  expect((await fetch(`${url}/json`, { method: 'POST', body: BODY })).status).toBe(404);
  expect((await fetch(`${url}/livez`)).status).toBe(200);
  expect(closed.child.output).not.toContain('accepts any client');
});

test('requires a client certificate for /json but not for probes', async () => {
  const files = new CertificateFiles(SERVER_FILES);
  await using service = await spawnService({
    files: FILES,
    env: { ...files.env, HTTP_SERVER_USE_TLS: 'true' },
  });
  await service.child.ready(() => isListening(service.ports.grpc));
  const { http } = service.ports;
  for (const path of ['/healthcheck', '/livez'])
    expect(await requestStatus(http, path, null)).toBe(200);
  expect(await requestStatus(http, '/json', null, BODY)).toBe(403);
  expect(await requestStatus(http, '/json', 'renewed/renewed', BODY)).toBe(403);
  expect(await requestStatus(http, '/json', 'renewed/kept', BODY)).toBe(200);
  expect(await waitForLogLine(service, 'HTTP: denied a caller')).toContain(
    'the client presented no certificate',
  );
  expect(await service.metric('weir_http_refused_callers_total{cause="certificate"}')).toBe(2);
  files.put('ca', 'renewed/new-ca');
  await expect.poll(() => requestStatus(http, '/json', 'renewed/renewed', BODY)).toBe(200);
  expect(await requestStatus(http, '/json', 'renewed/kept', BODY)).toBe(403);
  files.put('ca', 'ca');
  await expect.poll(() => requestStatus(http, '/json', 'envoy', BODY)).toBe(200);
  expect(await requestStatus(http, '/json', 'renewed/renewed', BODY)).toBe(403);
});

test('logs and counts rejected certificates and names', async () => {
  const files = new CertificateFiles(SERVER_FILES);
  await using service = await startService({
    env: { ...files.env, GRPC_CLIENT_TLS_SAN: 'kept' },
  });
  expect(await checkHealth(createCaller(service, 'renewed/kept'))).toBe(0);
  expect(await checkHealth(createCaller(service, 'renewed/renewed'))).toBe(14);
  expect(await checkHealth(createCaller(service, 'renewed/revoked'))).toBe(16);
  const untrusted = await waitForLogLine(service, 'cause=certificate');
  for (const part of ['127.0.0.1', 'UNABLE_TO_VERIFY_LEAF_SIGNATURE', 'CN=renewed']) {
    expect(untrusted).toContain(part);
  }
  expect(await waitForLogLine(service, 'cause=name')).toContain('CN=revoked');
  expect(await service.metric('weir_refused_callers_total{cause="name"}')).toBe(1);
});

test('reports an expired server certificate at startup and on reload', async () => {
  const end = (service: Service): Promise<number> =>
    service.metric('weir_certificate_end_timestamp_seconds{certificate="grpc"}');
  const expired = { cert: 'renewed/ended', key: 'renewed/ended.key', ca: 'renewed/old-ca' };
  await using first = await startService({ env: new CertificateFiles(expired).env });
  expect(await waitForLogLine(first, 'a certificate has expired')).toContain('certificate=grpc');
  expect(await end(first)).toBeLessThan(Date.now() / 1000);
  const files = new CertificateFiles(SERVER_FILES);
  await using second = await startService({ env: files.env });
  expect(await until(() => end(second), Boolean)).toBeGreaterThan(Date.now() / 1000);
  files.put('key', 'renewed/ended.key');
  files.put('cert', 'renewed/ended');
  await waitForLogLine(second, 'a certificate has expired');
});

test('keeps the CAs when their file is emptied, and closes old connections for a new CA', async () => {
  const files = new CertificateFiles(SERVER_FILES);
  await using service = await startService({ env: { ...files.env, LOG_LEVEL: 'info' } });
  const early = createCaller(service, 'renewed/kept');
  expect(await checkHealth(early)).toBe(0);
  writeFileSync(files.path('ca'), '');
  expect(await waitForLogLine(service, 'keeping the previous client CA files')).toContain(
    'no certificate',
  );
  expect(await checkHealth(createCaller(service, 'renewed/kept'))).toBe(0);
  files.put('ca', 'renewed/new-ca');
  await waitForLogLine(service, 'client CA files were reloaded');
  await expect.poll(() => service.metric('weir_grpc_connections')).toBe(0);
  expect(await checkHealth(early)).toBe(14);
  expect(await checkHealth(createCaller(service, 'renewed/renewed'))).toBe(0);
});
