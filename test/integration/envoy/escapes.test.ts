/**
 * Tests client input that could bypass limits through a real Envoy. Envoy allows a request whose call fails, so its
 * `error` count must stay 0.
 */
import { request } from 'node:http';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { pause } from '../../support/child.ts';
import { describeWithEnvoy } from '../../support/programs.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { addTracing } from '../../support/servers/adapt-bootstrap.ts';
import { getConnectionConfig } from '../../support/servers/envoy-listeners.ts';
import { Upstream } from '../../support/servers/upstream.ts';
import { type EnvoyFixture, startEnvoyFixture } from './fixture.ts';

/** Limits for `envoy/basic.yaml` with a window that outlasts the tests. */
const LIMITS = `
domain: basic
descriptors:
  - key: user
    rate_limit: { unit: year, requests_per_unit: 3 }
`;
const START_MS_MAX = 120_000;
const ERRORS = 'cluster.application.ratelimit.error';

/** Sends header values as Latin-1, one byte per character, and returns the status. */
function requestStatus({ envoy }: EnvoyFixture, headers: Record<string, string>): Promise<number> {
  return new Promise((resolve, reject) => {
    request(envoy.url, { headers }, (response) => {
      response.resume().once('end', () => resolve(response.statusCode ?? 0));
    })
      .once('error', reject)
      .end();
  });
}

async function collectStatuses(
  fixture: EnvoyFixture,
  count: number,
  user: string,
): Promise<number[]> {
  const statuses: number[] = [];
  for (let i = 0; i < count; i++)
    statuses.push(await requestStatus(fixture, { 'x-user-id': user }));
  return statuses;
}

describeWithEnvoy('a client of Envoy', (envoyPath) => {
  describe.each([
    ['native', 'Redis'],
    ['grpc-js', 'memory'],
  ])('with the %s listener, counted in %s', (listener, store) => {
    const resources = new AsyncDisposableStack();
    let fixture: EnvoyFixture;

    beforeAll(async () => {
      const sink = resources.use(await Upstream.start());
      const redis = store === 'Redis' ? resources.use(await startRedis()) : null;
      const started = await startEnvoyFixture({
        envoyPath,
        files: { 'basic.yaml': LIMITS },
        env: { GRPC_LISTENER: listener },
        redisPort: redis?.port,
        adapt(bootstrap) {
          for (const envoyListener of bootstrap.static_resources.listeners)
            Object.assign(getConnectionConfig(envoyListener), { max_request_headers_kb: 8192 });
          // Envoy's tracer copies the client's `tracestate` into its rate limit call.
          addTracing(bootstrap, sink.port);
          // A late health check on a busy machine would make Envoy stop calling Weir.
          for (const cluster of bootstrap.static_resources.clusters) {
            Object.assign(cluster, { health_checks: [], outlier_detection: null });
          }
        },
      });
      fixture = resources.use(started);
    }, START_MS_MAX);
    afterAll(() => resources.disposeAsync());
    afterEach(async () => expect(await fixture.envoy.stat(ERRORS)).toBe(0));

    test('does not disable limiting by sending 50 KB of tracestate', async () => {
      expect(await collectStatuses(fixture, 4, 'eve')).toEqual([200, 200, 200, 429]);
      const traced = {
        traceparent: '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01',
        tracestate: `vendor=${'x'.repeat(50_000)}`,
      };
      const received = 'weir_grpc_bytes_total{direction="received"}';
      const before = await fixture.service.metric(received);
      const responses: Promise<number>[] = [];
      for (let i = 0; i < 400; i++) {
        responses.push(requestStatus(fixture, { 'x-user-id': 'eve' }));
        if (i % 10 === 0) responses.push(requestStatus(fixture, { 'x-user-id': 'eve', ...traced }));
        await pause(5);
      }
      expect(new Set(await Promise.all(responses))).toEqual(new Set([429]));
      if (listener === 'grpc-js') return;
      // The headers reached Weir, and no connection was lost.
      expect((await fixture.service.metric(received)) - before).toBeGreaterThan(40 * 30_000);
      expect(await fixture.service.metric('weir_grpc_connections_total{event="failed"}')).toBe(0);
      expect(await fixture.service.metric('weir_grpc_streams_total{event="failed"}')).toBe(0);
    });

    test('is counted by values that are invalid UTF-8', async () => {
      const long = 'b'.repeat(2000);
      expect(await collectStatuses(fixture, 4, 'b\xffb')).toEqual([200, 200, 200, 429]);
      expect(await collectStatuses(fixture, 4, 'b\xfeb')).toEqual([200, 200, 200, 429]);
      expect(await collectStatuses(fixture, 4, `${long}\xff`)).toEqual([200, 200, 200, 429]);
      expect(await collectStatuses(fixture, 1, `${long}\xfe`)).toEqual([200]);
    });

    test('is counted by a long value and rejected when the request is too large', async () => {
      expect(await collectStatuses(fixture, 4, 'x'.repeat(70_000))).toEqual([200, 200, 200, 429]);
      expect(await collectStatuses(fixture, 2, 'x'.repeat(1_500_000))).toEqual([429, 429]);
      expect(await fixture.service.metric('weir_requests_too_large_total')).toBe(2);
    });
  });
});
