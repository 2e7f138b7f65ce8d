/** Checks that Weir continues Envoy's trace and follows its sampling decision. */
import { expect, test } from 'vitest';
import { describeWithEnvoy } from '../../support/programs.ts';
import { addTracing } from '../../support/servers/adapt-bootstrap.ts';
import { startOtlpSink } from '../../support/servers/otlp-sink.ts';
import { startEnvoyFixture } from './fixture.ts';

const CALL = 'envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit';
/** The kind of Envoy's span for its call to Weir. */
const KIND_CLIENT = 3;

describeWithEnvoy('traces behind Envoy', (envoyPath) => {
  test.each([
    [100, 1],
    [0, 0],
  ])('follow a sampling rate of %s in 100', async (percent, traced) => {
    await using sink = await startOtlpSink();
    await using fixture = await startEnvoyFixture({
      envoyPath,
      env: { TRACING_ENABLED: 'true', OTEL_EXPORTER_OTLP_ENDPOINT: sink.url },
      adapt: (bootstrap) => addTracing(bootstrap, Number(new URL(sink.url).port), percent),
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
