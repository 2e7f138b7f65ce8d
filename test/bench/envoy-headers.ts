/** Records the header blocks that a real Envoy sends with its rate limit calls, so that the benchmark can replay them. */
import { once } from 'node:events';
import { Agent, get } from 'node:http';
import { createServer as createHttp2Server } from 'node:http2';
import { type AddressInfo, connect, createServer, type Server } from 'node:net';
import {
  CLIENT_PREFACE,
  FRAME_HEADER_BYTES,
  FrameType,
} from '../../src/protocol/http2/protocol.ts';
import type { HeaderBlocks } from '../support/clients/h2c-connection.ts';
import { CLEAR_TABLE, encodeHuffmanString } from '../support/clients/traced-headers.ts';
import { Envoy } from '../support/servers/envoy.ts';
import { type Bootstrap, createTestBootstrap } from '../support/servers/envoy-bootstrap.ts';
import { Upstream } from '../support/servers/upstream.ts';
import type { Tracing } from './rows.ts';

/** Traced calls replace the whole HPACK table every 20 to 40 calls, so this covers several such cycles. */
const CALLS = 400;
/** Unsampled calls carry trace IDs too. */
const SAMPLING_PERCENT = 1;
/** A gRPC message with the overall code OK. */
const ALLOWED = Buffer.of(0, 0, 0, 0, 2, 8, 1);
const TYPES = 'type.googleapis.com/envoy.config.trace.v3';

const PROVIDERS = {
  b3: {
    name: 'envoy.tracers.zipkin',
    typed_config: {
      '@type': `${TYPES}.ZipkinConfig`,
      collector_cluster: 'application',
      collector_endpoint: '/api/v2/spans',
      collector_endpoint_version: 'HTTP_JSON',
      trace_id_128bit: true,
    },
  },
  traceparent: {
    name: 'envoy.tracers.opentelemetry',
    typed_config: {
      '@type': `${TYPES}.OpenTelemetryConfig`,
      service_name: 'edge',
      http_service: {
        http_uri: { uri: 'http://127.0.0.1/v1/traces', cluster: 'application', timeout: '1s' },
      },
    },
  },
} as const;

/** Runs envoy/basic.yaml with long timeouts, and returns the header blocks of one connection. */
export async function recordHeaders(envoyPath: string, tracing: Tracing): Promise<HeaderBlocks> {
  await using application = await Upstream.start();
  await using service = createHttp2Server((request, response) => {
    request.resume();
    response.setHeader('content-type', 'application/grpc');
    response.addTrailers({ 'grpc-status': '0' });
    response.end(ALLOWED);
  });
  const servicePort = await listen(service);
  const chunks: Buffer[] = [];
  await using tap = createServer({ noDelay: true }, (client) => {
    const upstream = connect({ port: servicePort, host: '127.0.0.1', noDelay: true });
    client.on('data', (chunk: Buffer) => chunks.push(chunk));
    client.on('error', () => upstream.destroy()).pipe(upstream);
    upstream.on('error', () => client.destroy()).pipe(client);
  });
  const ports = { application: [application.port], weir: [await listen(tap)] };
  await using envoy = await Envoy.start(
    envoyPath,
    adapt(createTestBootstrap('basic.yaml', ports), tracing),
  );
  // One client connection stays on one Envoy worker, which has one connection to the service.
  const agent = new Agent({ keepAlive: true, maxSockets: 1 });
  for (let call = 0; call < CALLS; call += 1) {
    const [response] = await once(get(envoy.url, { agent }), 'response');
    await once(response.resume(), 'end');
  }
  agent.destroy();
  const [first, ...later] = extractHeaderBlocks(Buffer.concat(chunks));
  if (first === undefined || later.length !== CALLS - 1)
    throw new Error(`recorded ${later.length + 1} calls from Envoy instead of ${CALLS}`);
  // Blocks refer to the table entries of earlier blocks, so each repetition starts with an empty table.
  return { first, cycle: [...later, Buffer.concat([CLEAR_TABLE, first])] };
}

/** Replaces the long `grpc-timeout` of a recording with Envoy's default. A shorter value leaves every HPACK index valid. */
export function withDefaultTimeout({ first, cycle }: HeaderBlocks): HeaderBlocks {
  const recorded = encodeHuffmanString('120000m').toString('latin1');
  const standard = encodeHuffmanString('20m').toString('latin1');
  const replace = (block: Uint8Array): Buffer =>
    Buffer.from(Buffer.from(block).toString('latin1').replace(recorded, standard), 'latin1');
  if (replace(first).equals(first)) throw new Error("Envoy's calls lack the expected grpc-timeout");
  return { first: replace(first), cycle: cycle.map(replace) };
}

async function listen(server: Server): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return (server.address() as AddressInfo).port;
}

function adapt(bootstrap: Bootstrap, tracing: Tracing): Bootstrap {
  const { clusters, listeners } = bootstrap.static_resources;
  // Health checks would open a second connection to the tap.
  for (const cluster of clusters) Object.assign(cluster, { health_checks: [] });
  if (tracing === 'plain') return bootstrap;
  const config = { provider: PROVIDERS[tracing], random_sampling: { value: SAMPLING_PERCENT } };
  for (const { typed_config } of listeners[0]?.filter_chains[0]?.filters ?? [])
    Object.assign(typed_config, { tracing: config });
  return bootstrap;
}

function extractHeaderBlocks(bytes: Buffer): Buffer[] {
  const blocks: Buffer[] = [];
  for (let start = CLIENT_PREFACE.length; start + FRAME_HEADER_BYTES <= bytes.length;) {
    const end = start + FRAME_HEADER_BYTES + bytes.readUIntBE(start, 3);
    if (bytes[start + 3] === FrameType.HEADERS)
      blocks.push(bytes.subarray(start + FRAME_HEADER_BYTES, end));
    start = end;
  }
  return blocks;
}
