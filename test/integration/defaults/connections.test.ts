/** Envoy and Redis connect as they do with envoyproxy/ratelimit, without a change to the settings. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { request } from 'node:http';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { ServerCredentials } from '@grpc/grpc-js';
import { Redis } from 'ioredis';
import { expect, onTestFinished, test } from 'vitest';
import { RateLimitUnit } from '../../../src/gen/ratelimit/config/ratelimit/v3/rls_conf_pb.ts';
import { findPem, readPems } from '../../protocol/tls/intermediate.ts';
import { freePort } from '../../support/free-ports.ts';
import { describeWithEnvoy } from '../../support/programs.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { requireLoopback } from '../../support/runner/loopback.ts';
import type { Service } from '../../support/service.ts';
import { startControlPlane } from '../integrators/control-plane.ts';
import { LONG_REDIS_TIMEOUT, startDeployment } from './deployment.ts';

const limits = `domain: shop
descriptors: [{ key: user, rate_limit: { unit: year, requests_per_unit: 2 } }]
`;
const ANN = { 'x-user': 'ann' };
const TWO_OF_SIX = [200, 200, 429, 429, 429, 429];
const [CA, CERT, KEY] = [findPem('issuing'), findPem('issuing-leaf'), findPem('leaf.key')];
const MTLS = {
  name: 'envoy.transport_sockets.tls',
  typed_config: {
    '@type': 'type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext',
    common_tls_context: {
      alpn_protocols: ['h2'],
      tls_certificates: [{ certificate_chain: { filename: CERT }, private_key: { filename: KEY } }],
    },
  },
};

function postJson(port: number, host: string, localAddress: string): Promise<number | undefined> {
  const descriptors = [{ entries: [{ key: 'user', value: 'ann' }] }];
  return new Promise((resolve, reject) => {
    request({ host, port, localAddress, method: 'POST', path: '/json' }, (response) =>
      resolve(response.resume().statusCode),
    )
      .once('error', reject)
      .end(JSON.stringify({ domain: 'shop', descriptors }));
  });
}

describeWithEnvoy('connections with default settings', (envoyPath) => {
  test('replicas share a limit, also after a restart', async () => {
    await using redis = await startRedis();
    const redisUrl = `127.0.0.1:${redis.port}`;
    const options = { envoyPath, limits, redisUrl, env: LONG_REDIS_TIMEOUT };
    await using deployment = await startDeployment({ ...options, replicas: 2 });
    expect(await deployment.envoy.statuses(6, '/', ANN)).toEqual(TWO_OF_SIX);
    await deployment.restart(0);
    expect(await deployment.envoy.statuses(2, '/', ANN)).toEqual([429, 429]);
    expect(deployment.application.served).toBe(2);
    expect(await deployment.countFailedOpen()).toBe(0);
  });

  test.each<Record<string, string>>([{}, { WORKERS: '2' }, { GRPC_LISTENER: 'grpc-js' }])(
    'Envoy connects over IPv6 with %j',
    async (settings) => {
      await using redis = await startRedis();
      const redisUrl = `127.0.0.1:${redis.port}`;
      // This test needs the default HOST. A replica that divides limits does not publish this machine's address.
      const wildcard = { HOST: '0.0.0.0', LOCAL_LIMITER_REPLICAS: '2' };
      const env = { ...settings, ...wildcard, JSON_ENDPOINT: 'loopback' };
      await using deployment = await startDeployment({
        envoyPath,
        limits,
        redisUrl,
        env,
        weirAddress: '::1',
      });
      expect(await deployment.envoy.statuses(6, '/', ANN)).toEqual(TWO_OF_SIX);
      const { http, debug } = (deployment.replicas[0] as Service).ports;
      expect((await fetch(`http://[::1]:${http}/healthcheck`)).status).toBe(200);
      expect((await fetch(`http://[::1]:${debug}/rlconfig`)).status).toBe(200);
      expect(await postJson(http, '::1', '::1')).toBe(429);
      expect(await postJson(http, '127.0.0.1', '127.0.0.1')).toBe(429);
      await requireLoopback('127.0.0.6');
      // Istio's sidecar forwards remote requests from this address.
      expect(await postJson(http, '127.0.0.1', '127.0.0.6')).toBe(403);
    },
  );

  test('a CA file with only the issuing CA works for Envoy, Redis and xDS', async () => {
    const port = String(await freePort());
    const files = ['--tls-cert-file', CERT, '--tls-key-file', KEY];
    const args = ['--tls-port', port, '--tls-auth-clients', 'no', ...files];
    await using _ = await startRedis({ args });
    const pair = { cert_chain: readPems('issuing-leaf'), private_key: readPems('leaf.key') };
    const rateLimit = { unit: RateLimitUnit.YEAR, requestsPerUnit: 2 };
    const shop = { name: 'shop', domain: 'shop', descriptors: [{ key: 'user', rateLimit }] };
    const plane = await startControlPlane([shop], ServerCredentials.createSsl(null, [pair]));
    await using deployment = await startDeployment({
      envoyPath,
      limits: '',
      redisUrl: `127.0.0.1:${port}`,
      replicas: 2,
      cluster: { transport_socket: MTLS },
      env: {
        ...LONG_REDIS_TIMEOUT,
        REDIS_TLS: 'true',
        REDIS_TLS_CACERT: CA,
        GRPC_SERVER_USE_TLS: 'true',
        GRPC_SERVER_TLS_CERT: CERT,
        GRPC_SERVER_TLS_KEY: KEY,
        GRPC_CLIENT_TLS_CACERT: CA,
        CONFIG_TYPE: 'GRPC_XDS_SOTW',
        CONFIG_GRPC_XDS_SERVER_URL: `localhost:${plane.port}`,
        CONFIG_GRPC_XDS_SERVER_USE_TLS: 'true',
        CONFIG_GRPC_XDS_SERVER_TLS_CACERT: CA,
      },
    });
    for (const replica of deployment.replicas)
      await expect.poll(() => replica.get('debug', '/rlconfig')).toContain('shop');
    expect(await deployment.envoy.statuses(6, '/', ANN)).toEqual(TWO_OF_SIX);
  });

  test('loads config.yaml beside the directory, and reads the parameters of a Redis URL', async () => {
    await using redis = await startRedis({ args: ['--requirepass', 'pw'], password: 'pw' });
    const directory = mkdtempSync(join(tmpdir(), 'weir-'));
    onTestFinished(() => rmSync(directory, { recursive: true }));
    writeFileSync(join(directory, 'config.yaml'), limits);
    await using deployment = await startDeployment({
      envoyPath,
      limits: '',
      redisUrl: `redis://127.0.0.1:${redis.port}?db=3&password=pw`,
      env: {
        ...LONG_REDIS_TIMEOUT,
        RUNTIME_ROOT: tmpdir(),
        RUNTIME_SUBDIRECTORY: basename(directory),
        RUNTIME_WATCH_ROOT: '',
      },
    });
    expect(await deployment.envoy.statuses(6, '/', ANN)).toEqual(TWO_OF_SIX);
    const admin = new Redis(redis.port, '127.0.0.1', { password: 'pw', db: 3 });
    onTestFinished(() => admin.disconnect());
    expect(await admin.keys('*user=ann*')).toHaveLength(1);
    writeFileSync(join(directory, 'config.yaml'), limits.replace('unit: 2', 'unit: 7'));
    await expect
      .poll(() => deployment.replicas[0]?.get('debug', '/rlconfig'))
      .toContain('requests_per_unit=7');
    expect(await deployment.envoy.statuses(2, '/', ANN)).toEqual([200, 429]);
  });
});
