/**
 * Freezes Weir behind a real Envoy. Calls that time out must not leak concurrency slots, and requests in flight must
 * keep theirs.
 */
import { once } from 'node:events';
import { createServer, type ServerResponse } from 'node:http';
import { connect } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { expect, test } from 'vitest';
import { until } from '../../support/child.ts';
import { describeWithEnvoy } from '../../support/parts.ts';
import { listHttpFilters } from '../../support/servers/envoy-bootstrap.ts';
import { KEEP_IDLE_CONNECTIONS } from '../../support/servers/upstream.ts';
import { startEnvoyFixture } from './fixture.ts';

const LIMITS = `domain: uploads
descriptors:
  - key: tenant
    concurrent: { requests: 1000, expires: 1h }
`;
/** These requests stay in flight throughout. */
const UPLOADS = 10;
const EXPLAIN = '/explain?domain=uploads&descriptor=tenant%3Dacme';
const TIMEOUTS = 'cluster.weir.upstream_rq_timeout';

/** Responds immediately, except to uploads, which the test ends. */
class Application {
  readonly uploads: ServerResponse[] = [];
  readonly #server = createServer(KEEP_IDLE_CONNECTIONS, (request, response) => {
    if (request.resume().url === '/upload') this.uploads.push(response);
    else response.end();
  });

  async listen(): Promise<this> {
    await once(this.#server.listen(0, '127.0.0.1'), 'listening');
    return this;
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port;
  }

  [Symbol.dispose](): void {
    this.#server.close();
    this.#server.closeAllConnections();
  }
}

describeWithEnvoy('a pause behind Envoy', (envoyPath) => {
  test.each([
    // All timed-out calls arrive as one burst of resets when Weir resumes.
    { clients: 600, pauses: 1 },
    // Envoy closes its connection each time, which loses the last reset.
    { clients: 12, pauses: 6 },
  ])('leaks no slot with $clients clients and $pauses pauses', async ({ clients, pauses }) => {
    using application = await new Application().listen();
    await using fixture = await startEnvoyFixture({
      envoyPath,
      bootstrap: 'uploads.yaml',
      upstreams: { application },
      files: { 'uploads.yaml': LIMITS },
      adapt: ({ static_resources: { listeners } }) => {
        for (const filter of listeners.flatMap(listHttpFilters)) {
          if (filter.name === 'envoy.filters.http.ratelimit')
            filter.typed_config['timeout'] = '0.5s';
        }
      },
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
    const uploads = Array.from({ length: UPLOADS }, () => send('/upload'));
    await until(
      () => Promise.resolve(application.uploads.length),
      (length) => length === UPLOADS,
    );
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
    for (const upload of application.uploads) upload.end();
    await Promise.all(uploads);
    expect(await waitForInFlight(0)).toBeDefined();
    session.destroy();
  });
});
