/** Tests concurrency limits through a real Envoy. Each request releases its own slot, however it ends. */
import { once } from 'node:events';
import type { ServerResponse } from 'node:http';
import { connect } from 'node:net';
import { setTimeout } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { parse } from 'yaml';
import { until } from '../../support/child.ts';
import { findRecipe } from '../../support/docs/limits-page.ts';
import { describeWithEnvoy } from '../../support/programs.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { readBootstrap } from '../../support/servers/envoy-bootstrap.ts';
import { startHttpServer } from '../http-server.ts';
import {
  CALLS,
  type EnvoyFixture,
  type EnvoyFixtureOptions,
  SHIPPED_LIMITS,
  startEnvoyFixture,
} from './fixture.ts';

const SLOTS = 20;
const REJECTED = 30;
const RELEASED = 'ratelimit_service_rate_limit_uploads_tenant_concurrent_total_negative_hits';

const HITS =
  'ratelimit_service_rate_limit_total_hits{domain="uploads",key1="tenant",key2="concurrent"}';
const EXPLAIN = '/explain?domain=uploads&descriptor=tenant%3Dacme';

/** An application that responds only when the test says so. */
async function startSlowApplication() {
  // The set keeps the oldest response first.
  const open = new Set<ServerResponse>();
  const { port } = await startHttpServer((request, response) => {
    request.resume();
    open.add(response);
    response.on('close', () => open.delete(response));
  });
  return {
    port,
    waitForRequests: (requests: number) => expect.poll(() => open.size).toBe(requests),
    answerOne: () => [...open][0]?.end('done'),
  };
}

test('the recipe matches envoy/uploads.yaml', () => {
  const { envoy, limits } = findRecipe('Concurrency limit');
  const bootstrap = JSON.stringify(readBootstrap('uploads.yaml'));
  const { routes, http_filters } = parse(envoy);
  expect(bootstrap).toContain(JSON.stringify({ routes }).slice(1, -1));
  expect(bootstrap).toContain(JSON.stringify({ http_filters }).slice(1, -2));
  const shipped = SHIPPED_LIMITS['uploads.yaml'] as string;
  expect(parse(limits)).toEqual({ ...parse(shipped), domain: 'shop' });
});

interface Upload {
  readonly status: Promise<number>;
  readonly leave: () => void;
}

describeWithEnvoy('requests in flight through Envoy', (envoyPath) => {
  const startUploads = (
    application: { port: number },
    counted: Pick<EnvoyFixtureOptions, 'redisPort' | 'env'> = {},
  ): Promise<EnvoyFixture> =>
    startEnvoyFixture({
      envoyPath,
      bootstrap: 'uploads.yaml',
      upstreams: { application },
      ...counted,
    });

  function upload({ envoy }: EnvoyFixture, tenant = 'acme'): Upload {
    const controller = new AbortController();
    const { signal } = controller;
    const headers = { 'x-tenant-id': tenant };
    const status = fetch(envoy.url, { method: 'POST', body: 'x', headers, signal }).then(
      (answer) => answer.status,
      () => 0,
    );
    return { status, leave: () => controller.abort() };
  }

  const uploads = (fixture: EnvoyFixture, count: number): Upload[] =>
    Array.from({ length: count }, () => upload(fixture));

  /** Waits for released slots, because Envoy does not. */
  const waitForReleased = ({ service }: EnvoyFixture, count: number) =>
    expect.poll(() => service.metric(RELEASED)).toBe(count);

  test('allows 20 concurrent requests, and another only when one of them ends', async () => {
    const application = await startSlowApplication();
    await using fixture = await startUploads(application);
    uploads(fixture, SLOTS);
    await application.waitForRequests(SLOTS);
    for (let turn = 0; turn < REJECTED; turn += 1) expect(await upload(fixture).status).toBe(429);
    // Envoy made no end-of-stream call for the rejected requests.
    expect(await fixture.envoy.stat(CALLS)).toBe(SLOTS + REJECTED);
    expect(await upload(fixture).status).toBe(429);
    application.answerOne();
    await waitForReleased(fixture, 1);
    uploads(fixture, 1);
    await application.waitForRequests(SLOTS);
    expect(await upload(fixture).status).toBe(429);
    upload(fixture, 'bits');
    await application.waitForRequests(SLOTS + 1);
  });

  test('releases the slots of clients that disconnect', async () => {
    const application = await startSlowApplication();
    await using fixture = await startUploads(application);
    for (const turn of [1, 2, 3]) {
      const pending = uploads(fixture, SLOTS);
      await application.waitForRequests(SLOTS);
      expect(await upload(fixture).status).toBe(429);
      for (const { leave } of pending) leave();
      await waitForReleased(fixture, turn * SLOTS);
      await application.waitForRequests(0);
    }
  });

  test.each(['in memory', 'in Redis by two workers'])(
    'leaks no slot when clients disconnect before Weir responds, counted %s',
    async (where) => {
      await using redis = where === 'in memory' ? null : await startRedis();
      const application = await startSlowApplication();
      const counted = redis === null ? {} : { redisPort: redis.port, env: { WORKERS: '2' } };
      await using fixture = await startUploads(application, counted);
      const port = Number(new URL(fixture.envoy.url).port);
      const abandonRequests = async (): Promise<number> => {
        for (let client = 0; client < 5 * SLOTS; client += 1) await leaveAfter(port, client % 4);
        return fixture.service.metric(HITS);
      };
      // On a busy machine, all clients of a round may disconnect before Envoy calls Weir.
      expect(await until(abandonRequests, (hits) => hits > 0)).toBeGreaterThan(0);
      const count = () => fixture.service.get('debug', EXPLAIN);
      expect(await until(count, (text) => text.includes('count: 0 in flight'))).toBeDefined();
    },
  );
});

/** Sends a request and disconnects after `ms`. */
async function leaveAfter(port: number, ms: number): Promise<void> {
  const socket = connect(port, '127.0.0.1');
  await once(socket, 'connect');
  socket.write('POST / HTTP/1.1\r\nhost: a\r\nx-tenant-id: acme\r\ncontent-length: 9\r\n\r\n');
  await setTimeout(ms);
  socket.destroy();
  await once(socket, 'close');
}
