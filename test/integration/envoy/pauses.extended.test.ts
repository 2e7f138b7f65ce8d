/**
 * Freezes Weir behind a real Envoy. Calls that time out must not leak concurrency slots, and requests in flight must
 * keep theirs.
 * A cheaper test is test/protocol/grpc/unread-responses.test.ts.
 */
import { once } from 'node:events';
import type { ServerResponse } from 'node:http';
import { connect } from 'node:http2';
import { expect, test } from 'vitest';
import { until } from '../../support/child.ts';
import { describeWithEnvoy } from '../../support/programs.ts';
import { setCallTimeout } from '../../support/servers/envoy-bootstrap.ts';
import { startHttpServer } from '../http-server.ts';
import { startEnvoyFixture } from './fixture.ts';

const LIMITS = `domain: uploads
descriptors:
  - key: tenant
    concurrent: { requests: 1000, expires: 1h }
`;
/** These requests stay in flight throughout. */
const UPLOADS = 10;
const EXPLAIN = '/explain?domain=uploads&descriptor=tenant%3Dacme';
const FAILED_OPEN = 'cluster.application.ratelimit.failure_mode_allowed';
const TIMEOUTS = 'cluster.weir.upstream_rq_timeout';

describeWithEnvoy('a pause behind Envoy', (envoyPath) => {
  test.each([
    // All timed-out calls arrive as one burst of resets when Weir resumes.
    { clients: 600, pauses: 1 },
    // Envoy closes its connection each time, which loses the last reset.
    { clients: 12, pauses: 6 },
  ])('leaks no slot with $clients clients and $pauses pauses', async ({ clients, pauses }) => {
    // The application responds immediately, except to uploads, which the test ends.
    const held: ServerResponse[] = [];
    const application = await startHttpServer((request, response) => {
      if (request.resume().url === '/upload') held.push(response);
      else response.end();
    });
    await using fixture = await startEnvoyFixture({
      envoyPath,
      bootstrap: 'uploads.yaml',
      upstreams: { application },
      files: { 'uploads.yaml': LIMITS },
      keepsTimeouts: true,
      adapt: (bootstrap) => setCallTimeout(bootstrap, '0.5s'),
    });
    const { envoy, service } = fixture;
    const session = connect(envoy.url);
    const send = async (path: string): Promise<void> => {
      const request = session.request({ ':path': path, 'x-tenant-id': 'acme' }).resume();
      await once(request, 'close');
    };
    const waitForInFlight = (count: number): Promise<string> =>
      until(
        () => service.get('debug', EXPLAIN),
        (text) => text.includes(`count: ${count} in flight`),
      );
    const endUploads = async (started: readonly Promise<void>[]): Promise<void> => {
      for (const upload of held.splice(0)) upload.end();
      await Promise.all(started);
      expect(await waitForInFlight(0)).toBeDefined();
    };
    // An upload whose call fails on a busy machine holds no slot, so the uploads then start over.
    const startUploads = async (): Promise<Promise<void>[]> => {
      const failedBefore = await envoy.stat(FAILED_OPEN);
      const started = Array.from({ length: UPLOADS }, () => send('/upload'));
      await expect.poll(() => held.length).toBe(UPLOADS);
      if ((await envoy.stat(FAILED_OPEN)) === failedBefore) return started;
      await endUploads(started);
      return startUploads();
    };
    const uploads = await startUploads();
    expect(await waitForInFlight(UPLOADS)).toBeDefined();
    const over = new AbortController();
    const clientsDone = Array.from({ length: clients }, async () => {
      while (!over.signal.aborted) await send('/');
    });
    for (let pause = 0; pause < pauses; pause += 1) {
      const before = await envoy.stat(TIMEOUTS);
      service.child.signal('SIGSTOP');
      await envoy.waitForStat(TIMEOUTS, (count) => count >= before + clients);
      service.child.signal('SIGCONT');
      await envoy.waitForStat('cluster.weir.membership_healthy', (hosts) => hosts === 1);
    }
    over.abort();
    await Promise.all(clientsDone);
    expect(await waitForInFlight(UPLOADS)).toBeDefined();
    await endUploads(uploads);
    session.destroy();
  });
});
