/** Checks that a burst of over-limit requests through Envoy is rejected, even with large responses. */
import { once } from 'node:events';
import { connect, type IncomingHttpHeaders } from 'node:http2';
import { expect, test } from 'vitest';
import { describeWithEnvoy } from '../../support/programs.ts';
import type { Bootstrap } from '../../support/servers/envoy-bootstrap.ts';
import { startEnvoyFixture } from './fixture.ts';

const LIMITS = `domain: basic
descriptors:
  - key: user
    rate_limit: { unit: hour, requests_per_unit: 0 }
    on_limit: { body: '${'x'.repeat(8000)}' }
`;

/** Envoy's recommended values for edge proxies. */
const SMALL_WINDOWS = {
  initial_stream_window_size: 65_536,
  initial_connection_window_size: 1_048_576,
};

/** Sets the HTTP/2 windows and removes the keepalive. */
function adapt(bootstrap: Bootstrap, windows: object): void {
  for (const cluster of bootstrap.static_resources.clusters) {
    const { typed_extension_protocol_options: options } = cluster as unknown as {
      typed_extension_protocol_options?: Record<
        string,
        { explicit_http_config: { http2_protocol_options: object } }
      >;
    };
    for (const { explicit_http_config: http } of Object.values(options ?? {})) {
      http.http2_protocol_options = windows;
    }
  }
}

describeWithEnvoy('a burst through Envoy', (envoyPath) => {
  test.each([
    { requests: 550, user: 'ann', windows: {}, env: {} },
    {
      requests: 200,
      user: 'u'.repeat(30_000),
      windows: SMALL_WINDOWS,
      env: { RESPONSE_DYNAMIC_METADATA: 'true' },
    },
  ])('rejects all $requests over-limit requests', async (burst) => {
    await using fixture = await startEnvoyFixture({
      envoyPath,
      env: burst.env,
      files: { 'basic.yaml': LIMITS },
      adapt: (bootstrap) => adapt(bootstrap, burst.windows),
    });
    const { envoy, service } = fixture;
    // All calls arrive before Weir responds to the first.
    service.child.signal('SIGSTOP');
    // One client connection uses one Envoy worker and so one upstream connection.
    const client = connect(envoy.url);
    const answers = Array.from({ length: burst.requests }, async () => {
      const request = client.request({ 'x-user-id': burst.user }).resume();
      const [headers] = (await once(request, 'response')) as [IncomingHttpHeaders];
      return Number(headers[':status']);
    });
    await envoy.waitForStat(
      'cluster.weir.upstream_rq_active',
      (active) => active === burst.requests,
    );
    service.child.signal('SIGCONT');
    const statuses = await Promise.all(answers);
    client.destroy();
    expect(statuses.filter((status) => status !== 429)).toEqual([]);
  });
});
