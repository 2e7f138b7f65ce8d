/** Freezes Weir behind a real Envoy, while a client of each algorithm stays below its limit and an upload ends. */
import type { ServerResponse } from 'node:http';
import { expect, onTestFinished } from 'vitest';
import { parse } from 'yaml';
import { runAdminCli, startOwnRedis } from '../../support/admin-replica.ts';
import { pause, until } from '../../support/child.ts';
import { useTestCertificates } from '../../support/docs/certificates.ts';
import { parseAssignments, readCodeBlock } from '../../support/docs/code-blocks.ts';
import { freePort } from '../../support/free-ports.ts';
import { setCallTimeout } from '../../support/servers/envoy-bootstrap.ts';
import { ensureTimeInWindow } from '../../support/window.ts';
import { startHttpServer } from '../http-server.ts';
import { CALLS, startEnvoyFixture } from './fixture.ts';

const ALGORITHMS = {
  fixed: 'algorithm: fixed_window',
  sliding: 'algorithm: sliding_window',
  bucket: 'algorithm: token_bucket, burst: 4',
};
const TENANTS = Object.keys(ALGORITHMS);
const formatRule = ([tenant, algorithm]: [string, string]): string => `
  - key: tenant
    value: ${tenant}
    rate_limits:
      - { name: ${tenant}, unit: second, requests_per_unit: 10, ${algorithm}, block_for: 15m }
      - { name: ${tenant}-bill, unit: month, starts_on: 1, requests_per_unit: 100000, keep_periods: 1 }`;
const LIMITS = `domain: uploads
descriptors:
  - { key: tenant, value: uploader, concurrent: { requests: 1, expires: 1h } }${Object.entries(ALGORITHMS).map(formatRule).join('')}
`;
/** Each client sends at most 8 requests/s. */
const REQUEST_INTERVAL_MS = 125;
const FAILED_OPEN = 'cluster.application.ratelimit.failure_mode_allowed';
const UPLOADER = { 'x-tenant-id': 'uploader' };

const readTlsExample = (text: string): string =>
  useTestCertificates(readCodeBlock('guides/security.md', text));

interface BacklogOptions {
  readonly envoyPath: string;
  readonly pausesMs: readonly number[];
  readonly usesTls: boolean;
  /** Envoy's keepalive then closes the connection during a long pause. */
  readonly keepsTimeouts: boolean;
}

/** Expects that no request is rejected, no slot is left, and every call that Envoy sent is billed. */
export async function sendThroughPauses({ pausesMs, ...options }: BacklogOptions): Promise<void> {
  const { envoy, service, startUpload, waitForFreeSlot, readBill } = await deploy(options);
  let sent = 0;
  const sendFor = async (ms: number): Promise<void> => {
    for (let sentMs = 0; sentMs < ms; sentMs += REQUEST_INTERVAL_MS) {
      const requests = TENANTS.map(async (tenant) => {
        expect((await envoy.get('/', { 'x-tenant-id': tenant })).status, tenant).toBe(200);
      });
      await Promise.all([...requests, pause(REQUEST_INTERVAL_MS)]);
    }
  };
  for (const pauseMs of pausesMs) {
    const endUpload = await startUpload();
    const callsBefore = await envoy.stat(CALLS);
    await sendFor(500);
    service.child.signal('SIGSTOP');
    try {
      await Promise.all([endUpload(), sendFor(pauseMs)]);
    } finally {
      service.child.signal('SIGCONT');
    }
    await sendFor(750);
    await waitForFreeSlot();
    // One of the calls released the slot.
    sent += (await envoy.stat(CALLS)) - callsBefore - 1;
  }
  // Envoy also serves a request whose call times out before a connection is ready, but Weir never sees that call. A
  // frozen replica completes no TLS handshake.
  expect(sent).toBeGreaterThan(0);
  const countBilled = async (): Promise<number> =>
    (await Promise.all(TENANTS.map(readBill))).reduce((sum, { allowed }) => sum + allowed, 0);
  await expect.poll(countBilled).toBe(sent);
}

async function deploy({ envoyPath, usesTls, keepsTimeouts }: Omit<BacklogOptions, 'pausesMs'>) {
  await ensureTimeInWindow(86_400, 120);
  const uploads: ServerResponse[] = [];
  const application = await startHttpServer((request, response) => {
    if (request.resume().url === '/upload') uploads.push(response);
    else response.end();
  });
  const admin = { ADMIN_PORT: String(await freePort()) };
  const fixture = await startEnvoyFixture({
    envoyPath,
    bootstrap: 'uploads.yaml',
    upstreams: { application },
    files: { 'uploads.yaml': LIMITS },
    redisPort: (await startOwnRedis()).port,
    env: {
      ...admin,
      GRPC_OVERLOAD_CONTROL: 'true',
      ...(usesTls && parseAssignments(readTlsExample('GRPC_SERVER_USE_TLS'))),
    },
    keepsTimeouts,
    adapt: (bootstrap) => {
      setCallTimeout(bootstrap, '0.1s');
      const cluster = bootstrap.static_resources.clusters.find(({ name }) => name === 'weir');
      if (usesTls) Object.assign(cluster ?? {}, parse(readTlsExample('transport_socket')));
    },
  });
  onTestFinished(async () => await fixture[Symbol.asyncDispose]());
  const { envoy, service } = fixture;

  const waitForFreeSlot = (): Promise<string> =>
    until(
      () => service.get('debug', '/explain?domain=uploads&descriptor=tenant%3Duploader'),
      (text) => text.includes('count: 0 in flight'),
    );
  /** Takes the uploader's slot, and returns a function that ends the upload. */
  const startUpload = async (): Promise<() => Promise<unknown>> => {
    const failedBefore = await envoy.stat(FAILED_OPEN);
    const response = envoy.get('/upload', UPLOADER);
    await expect.poll(() => uploads.length).toBe(1);
    const end = (): Promise<unknown> => (uploads.pop()?.end(), response);
    if ((await envoy.stat(FAILED_OPEN)) === failedBefore) return end;
    // An upload whose call times out on a busy machine holds no slot.
    await end();
    await waitForFreeSlot();
    return startUpload();
  };
  const readBill = async (tenant: string): Promise<{ allowed: number }> => {
    const command = `usage uploads --limit ${tenant}-bill --json`;
    const [, ...lines] = await runAdminCli(admin, command.split(' '));
    return JSON.parse(lines.filter((line) => !line.startsWith('weir:')).join('')).usages[0];
  };
  return { envoy, service, startUpload, waitForFreeSlot, readBill };
}
