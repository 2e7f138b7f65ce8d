/** Tests the traces that a collector receives from the service. */
import { beforeAll, describe, expect, test } from 'vitest';
import { readPem, resolvePem } from '../protocol/tls/pems.ts';
import { RlsClient } from '../support/clients/rls-client.ts';
import { type RedisServer, startRedis } from '../support/redis/redis-server.ts';
import {
  type OtlpSink,
  type ReceivedSpan,
  startOtlpGrpcSink,
  startOtlpSink,
} from '../support/servers/otlp-sink.ts';
import { type Service, startService } from '../support/service.ts';

const CALL = 'envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit';
const DECISION = 'ShouldRateLimit Execution';
const REDIS = 'Redis Pipeline Execution';
const JSON_REST = 'NewJsonHandler Remaining Execution';
const TRACE = '0af7651916cd43dd8448eb211c80319c';
const SPAN = 'b7ad6b7169203331';

const FILES = {
  'shop.yaml': `domain: shop
descriptors:
  - { key: user, rate_limit: { unit: year, requests_per_unit: 1 } }
  - { key: ip, rate_limit: { unit: year, requests_per_unit: 100 } }
`,
};
const REQUEST = {
  domain: 'shop',
  descriptors: [
    { entries: [{ key: 'user', value: 'ann' }] },
    { entries: [{ key: 'ip', value: '10.0.0.1' }] },
  ],
};

interface Running {
  readonly sink: OtlpSink;
  readonly service: Service;
  readonly client: RlsClient;
  readonly redis: RedisServer;
}

/** Runs `act`, stops the service to flush its spans and returns them. */
async function collectSpans(
  env: Readonly<Record<string, string>>,
  act: (running: Running) => Promise<unknown>,
): Promise<readonly ReceivedSpan[]> {
  await using resources = new AsyncDisposableStack();
  const redis = resources.use(await startRedis());
  const isGrpc = env['TRACING_EXPORTER_PROTOCOL'] === 'grpc';
  const sink = resources.use(await (isGrpc ? startOtlpGrpcSink() : startOtlpSink()));
  const service = resources.use(
    await startService({
      files: FILES,
      redisPort: redis.port,
      env: { TRACING_ENABLED: 'true', OTEL_EXPORTER_OTLP_ENDPOINT: sink.url, ...env },
    }),
  );
  const client = resources.use(new RlsClient(service.ports.grpc));
  await act({ sink, service, client, redis });
  expect(await service.stop()).toEqual({ code: 0, signal: null });
  return sink.spans;
}

/** Formats each span as `span <- parent`, ordered by start time. */
function formatTree(spans: readonly ReceivedSpan[]): string[] {
  const names = new Map(spans.map(({ spanId, name }) => [spanId, name]));
  return spans
    .toSorted((a, b) => Number(a.startNs - b.startNs))
    .map(({ name, parentId }) => `${name} <- ${names.get(parentId) ?? parentId}`);
}

describe.each(['native', 'grpc-js'])('calls to the %s listener', (listener) => {
  const buildExpectedTree = (parent: string) => [
    `${CALL} <- ${parent}`,
    `${DECISION} <- ${CALL}`,
    `${REDIS} <- ${CALL}`,
  ];
  let spans: readonly ReceivedSpan[];

  beforeAll(async () => {
    const env = { GRPC_LISTENER: listener, TRACING_SERVICE_NAMESPACE: 'edge' };
    spans = await collectSpans(env, async ({ client }) => {
      const ask = (headers: Record<string, string>) =>
        client.shouldRateLimit(REQUEST, undefined, headers);
      await ask({ traceparent: `00-${TRACE}-${SPAN}-01` });
      await ask({ traceparent: `00-${TRACE}-${SPAN}-00` });
      await ask({ b3: `${TRACE}-${SPAN}-1` });
      await ask({ b3: `${TRACE}-${SPAN}-0` });
      await ask({ b3: '0' });
      await ask({ 'x-b3-traceid': TRACE, 'x-b3-spanid': SPAN, 'x-b3-sampled': '1' });
      await ask({ 'x-b3-traceid': TRACE, 'x-b3-spanid': SPAN, 'x-b3-sampled': '0' });
      await ask({ traceparent: 'malformed, but long enough to have its flag at 54: 1111111' });
      await ask({});
    });
  });

  test("have the span tree of envoyproxy/ratelimit and follow the caller's sampling decision", () => {
    expect(formatTree(spans)).toEqual([SPAN, SPAN, SPAN, '', ''].flatMap(buildExpectedTree));
    const ids = new Set(spans.map(({ traceId }) => traceId));
    expect([ids.size, ids.has(TRACE)]).toEqual([3, true]);
  });

  test('record the decision but no descriptor values', () => {
    const [call, decision, redis] = [CALL, DECISION, REDIS].map((name) =>
      spans.filter((span) => span.name === name).map(({ attributes }) => attributes),
    );
    expect(call?.[0]).toMatchObject({
      'rpc.system.name': 'grpc',
      'rpc.method': CALL,
      'rpc.response.status_code': 'OK',
    });
    const decided = { domain: 'shop', 'weir.rule': 'user,ip' };
    expect(decision?.slice(0, 2)).toEqual([
      { ...decided, 'weir.code': 'OK' },
      { ...decided, 'weir.code': 'OVER_LIMIT' },
    ]);
    expect(redis?.[0]).toEqual({ 'pipeline length': 2, 'perSecondPipeline length': 0 });
    expect(spans[0]?.resource).toEqual({
      'service.name': 'RateLimit',
      'service.namespace': 'edge',
      'service.instance.id': expect.stringMatching(/^[0-9a-f-]{36}$/),
    });
  });

  test("have spans nested within their parents' times", () => {
    const byId = new Map(spans.map((span) => [span.spanId, span]));
    for (const span of spans) {
      expect(span.endNs).toBeGreaterThan(span.startNs);
      const parent = byId.get(span.parentId);
      if (parent === undefined) continue;
      expect(span.startNs).toBeGreaterThanOrEqual(parent.startNs);
      expect(span.endNs).toBeLessThanOrEqual(parent.endNs);
    }
  });
});

test('traces only sampled callers at rate 0, with gRPC export, legacy attributes and the degradation reason', async () => {
  const env = {
    TRACING_SAMPLING_RATE: '0',
    TRACING_EXPORTER_PROTOCOL: 'grpc',
    OTEL_SEMCONV_STABILITY_OPT_IN: 'http,rpc/old',
    STORE_FAILURE_MODE: 'open',
  };
  const sampled = { traceparent: `00-${TRACE}-${SPAN}-01` };
  const spans = await collectSpans(env, async ({ client, service, sink, redis }) => {
    await client.shouldRateLimit(REQUEST);
    await service.get('http', '/healthcheck');
    await client.shouldRateLimit(REQUEST, undefined, sampled);
    expect(await sink.received(3)).toHaveLength(3);
    await redis.kill();
    await client.shouldRateLimit(REQUEST);
    await client.shouldRateLimit(REQUEST, undefined, sampled);
  });
  expect(new Set(spans.map(({ traceId }) => traceId))).toEqual(new Set([TRACE]));
  const attributes = spans.map((span) => span.attributes);
  expect(attributes.filter((spanAttributes) => 'weir.degraded' in spanAttributes)).toEqual([
    expect.objectContaining({ 'weir.code': 'OK', 'weir.degraded': expect.any(String) }),
  ]);
  expect(attributes).toContainEqual(
    expect.objectContaining({
      'rpc.system': 'grpc',
      'rpc.service': 'envoy.service.ratelimit.v3.RateLimitService',
      'rpc.method': 'ShouldRateLimit',
      'rpc.grpc.status_code': 0,
      'net.sock.peer.addr': '127.0.0.1',
    }),
  );
});

test('traces /json in workers, with the request text and the configured service name', async () => {
  const env = {
    TRACING_REQUEST_TEXT: 'true',
    WORKERS: '2',
    TRACING_SERVICE_NAME: 'limits',
    TRACING_SERVICE_INSTANCE_ID: 'weir-7',
  };
  const spans = await collectSpans(env, async ({ service }) => {
    const url = `http://127.0.0.1:${service.ports.http}/json`;
    await fetch(url, { method: 'POST', body: JSON.stringify(REQUEST) });
  });
  expect(formatTree(spans)).toEqual([
    `${DECISION} <- `,
    `${REDIS} <- ${DECISION}`,
    `${JSON_REST} <- ${DECISION}`,
  ]);
  expect(spans[0]?.resource).toMatchObject({
    'service.name': 'limits',
    'service.instance.id': 'weir-7',
  });
  const text =
    'domain:"shop" descriptors:{entries:{key:"user" value:"ann"}} ' +
    'descriptors:{entries:{key:"ip" value:"10.0.0.1"}}';
  expect(spans.find(({ name }) => name === DECISION)?.attributes).toMatchObject({
    'request string': text,
  });
  const { response } = spans.find(({ name }) => name === JSON_REST)?.attributes ?? {};
  expect(JSON.parse(String(response))).toMatchObject({ overallCode: 'OK' });
});

test('exports over HTTP directly, although the environment has a proxy', async () => {
  await using proxy = await startOtlpSink();
  const env = { http_proxy: proxy.url, HTTP_PROXY: proxy.url, no_proxy: '', NO_PROXY: '' };
  const spans = await collectSpans(env, ({ client }) => client.shouldRateLimit(REQUEST));
  expect(spans).toHaveLength(3);
});

test('exports with mutual TLS, and prefers the variables for traces', async () => {
  await using sink = await startOtlpSink(() => 200, {
    ca: readPem('ca'),
    cert: readPem('server'),
    key: readPem('server.key'),
    requestCert: true,
  });
  const env = {
    OTEL_EXPORTER_OTLP_ENDPOINT: sink.url,
    OTEL_EXPORTER_OTLP_CERTIFICATE: resolvePem('renewed/new-ca'),
    OTEL_EXPORTER_OTLP_TRACES_CERTIFICATE: resolvePem('ca'),
    OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE: resolvePem('envoy'),
    OTEL_EXPORTER_OTLP_CLIENT_KEY: resolvePem('envoy.key'),
  };
  await collectSpans(env, ({ client }) => client.shouldRateLimit(REQUEST));
  expect(sink.spans).toHaveLength(3);
});

test('keeps responding when the collector fails, and drops spans when it hangs', async () => {
  let status = 400;
  await using sink = await startOtlpSink(() => status);
  const env = {
    OTEL_EXPORTER_OTLP_ENDPOINT: sink.url,
    OTEL_BSP_SCHEDULE_DELAY: '50',
    OTEL_BSP_MAX_QUEUE_SIZE: '3',
  };
  await collectSpans(env, async ({ client, service }) => {
    const count = (result: string): Promise<number> =>
      service.metric(`weir_trace_spans_total{result="${result}"}`);
    const ask = async (): Promise<void> => {
      expect(await client.shouldRateLimit(REQUEST)).toHaveProperty('response');
    };
    await ask();
    await sink.received(3);
    await expect.poll(() => count('failed')).toBe(3);
    expect(await count('sent')).toBe(0);
    expect(service.child.output).toContain('failed to export traces');

    status = 0;
    await ask();
    // The export dequeues the spans and then hangs.
    await sink.received(6);
    await ask();
    await ask();
    await expect.poll(() => count('dropped')).toBe(3);
  });
});
