/** Checks that Weir continues Envoy's trace and follows its sampling decision. */
import { expect, test } from 'vitest';
import { describeWithEnvoy } from '../../support/programs.ts';
import type { Bootstrap } from '../../support/servers/envoy-bootstrap.ts';
import { startOtlpSink } from '../../support/servers/otlp-sink.ts';
import { Upstream } from '../../support/servers/upstream.ts';
import { startEnvoyFixture } from './fixture.ts';

const CALL = 'envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit';
/** The kind of Envoy's span for its call to Weir. */
const KIND_CLIENT = 3;

/** Exports Envoy's traces to the collector at this sampling percentage. */
function withTracing(collector: string, percent: number) {
  return ({ static_resources: resources }: Bootstrap): void => {
    const { hostname, port } = new URL(collector);
    const address = { socket_address: { address: hostname, port_value: Number(port) } };
    const endpoints = [{ lb_endpoints: [{ endpoint: { address } }] }];
    const cluster = {
      name: 'collector',
      type: 'STATIC',
      load_assignment: { cluster_name: 'collector', endpoints },
    };
    resources.clusters.push(cluster);
    for (const { typed_config: http } of resources.listeners[0]?.filter_chains[0]?.filters ?? []) {
      const type = 'type.googleapis.com/envoy.config.trace.v3.OpenTelemetryConfig';
      const uri = { uri: `${collector}/v1/traces`, cluster: 'collector', timeout: '5s' };
      const config = { '@type': type, http_service: { http_uri: uri }, service_name: 'edge' };
      const provider = { name: 'envoy.tracers.opentelemetry', typed_config: config };
      Object.assign(http, { tracing: { provider, random_sampling: { value: percent } } });
    }
  };
}

describeWithEnvoy('traces behind Envoy', (envoyPath) => {
  test.each([
    [100, 1],
    [0, 0],
  ])('follow a sampling rate of %s in 100', async (percent, traced) => {
    await using sink = await startOtlpSink();
    await using application = await Upstream.start();
    await using fixture = await startEnvoyFixture({
      envoyPath,
      bootstrap: 'basic.yaml',
      upstreams: { application },
      env: { TRACING_ENABLED: 'true', OTEL_EXPORTER_OTLP_ENDPOINT: sink.url },
      adapt: withTracing(sink.url, percent),
    });
    expect((await fixture.envoy.get('/')).status).toBe(200);
    await fixture.service.stop();
    const calls = sink.spans.filter(({ name }) => name === CALL);
    expect(calls).toHaveLength(traced);
    if (traced === 0) return;
    await expect
      .poll(() => sink.spans.find(({ spanId }) => spanId === calls[0]?.parentId), {
        timeout: 20_000,
      })
      .toMatchObject({ kind: KIND_CLIENT, traceId: calls[0]?.traceId });
  });
});
