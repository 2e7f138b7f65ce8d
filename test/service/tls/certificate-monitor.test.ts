import { copyFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, it } from 'vitest';
import { listCertificateFiles } from '../../../src/service/tls/certificate-files.ts';
import { CertificateMonitor } from '../../../src/service/tls/certificate-monitor.ts';
import { createLimitsDirectory } from '../../config/support.ts';
import { resolvePem } from '../../protocol/tls/pems.ts';
import { parseTestSettings } from '../../support/settings.ts';

const HOUR = 3_600_000;
const YEAR = 8760 * HOUR;

let folder = '';
let now = 0;
let messages: string[] = [];
beforeEach(() => {
  folder = createLimitsDirectory();
  now = Date.now();
  messages = [];
});

function createMonitor(env: Readonly<Record<string, string>>): CertificateMonitor {
  const record = (text: string, fields = {}): void =>
    void messages.push(`${text} (${(fields as { certificate: string }).certificate})`);
  return new CertificateMonitor(
    listCertificateFiles(parseTestSettings(env)),
    { warn: record, error: record },
    () => now,
  );
}

function copyPem(name: string, from: string): string {
  copyFileSync(resolvePem(from), join(folder, name));
  return join(folder, name);
}

it('logs an expired certificate daily, and immediately when the file changes', async () => {
  const cert = copyPem('cert', 'renewed/ended');
  const monitor = createMonitor({
    HTTP_SERVER_USE_TLS: 'true',
    GRPC_SERVER_TLS_CERT: cert,
    GRPC_SERVER_TLS_KEY: '/k',
  });
  for (let hour = 0; hour < 49; hour += 1) {
    await monitor.poll();
    now += HOUR;
  }
  expect(messages).toEqual(Array(3).fill('a certificate has expired: renew it (http)'));
  copyPem('cert', 'server');
  await monitor.poll();
  expect(monitor.validities).toEqual([
    ['http', { from: expect.any(Number), to: expect.any(Number) }],
  ]);
  expect(monitor.validities[0]?.[1].to).toBeGreaterThan(now);
  copyPem('cert', 'renewed/ended');
  await monitor.poll();
  expect(messages).toHaveLength(4);
  // An invalid file leaves the previous certificate in use.
  writeFileSync(cert, 'no certificate');
  await monitor.poll();
  expect(monitor.validities[0]?.[1].to).toBeLessThan(now);
});

it('warns about every configured certificate with 10% of its lifetime left', async () => {
  const monitor = createMonitor({
    GRPC_SERVER_USE_TLS: 'true',
    GRPC_SERVER_TLS_CERT: copyPem('cert', 'server'),
    GRPC_SERVER_TLS_KEY: '/k',
    GRPC_CLIENT_TLS_CACERT: copyPem('ca', 'renewed/old-ca'),
    GRPC_CLIENT_TLS_CRL: copyPem('crl', 'renewed/one-revoked'),
    REDIS_URL: 'localhost:6379',
    REDIS_TLS: 'true',
    REDIS_TLS_CLIENT_CERT: copyPem('redis', 'envoy'),
    REDIS_TLS_CLIENT_KEY: '/k',
  });
  await monitor.poll();
  expect(messages).toEqual([]);
  const names = ['grpc', 'client_authority', 'client_revocations', 'redis'];
  expect(monitor.validities.map(([name]) => name)).toEqual(names);
  now += 91 * YEAR;
  await monitor.poll();
  expect(messages).toEqual(names.map((name) => `a certificate expires soon: renew it (${name})`));
});
