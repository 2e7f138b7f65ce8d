/** Starts Weir with every kind of limit (limit-kinds.ts), and with the settings that handle clients' values. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import { RlsClient } from '../../support/clients/rls-client.ts';
import { freePort } from '../../support/free-ports.ts';
import { type OtlpSink, startOtlpSink } from '../../support/servers/otlp-sink.ts';
import { type StatsdServer, startStatsd } from '../../support/servers/statsd-server.ts';
import { type Service, type ServiceOptions, startService } from '../../support/service.ts';
import { EVENT_MS_MAX } from '../../support/waiting.ts';
import { LIMITS_FILES } from './limit-kinds.ts';

export interface Setup {
  readonly name: string;
  /** The contents of VALUE_HASH_KEY_FILE, if values are hashed. */
  readonly hashKey?: string;
  /** Settings in addition to SHARED_SETTINGS. */
  readonly env: Readonly<Record<string, string>>;
}

/** The settings that handle values in every setup. `startSetup` adds the admin port, StatsD and the trace collector. */
const SHARED_SETTINGS = {
  LOCAL_CACHE_SIZE_IN_BYTES: '1000000',
  QUOTA_PROMOTE_RATE: '1',
  QUOTA_DATA_DIR: '{dir}/quota',
  IDEMPOTENCY_KEY_ENABLED: 'true',
  EVENTS_STREAM: 'events',
  METRICS_LIMITED_KEYS_MAX: '10',
  RESPONSE_DYNAMIC_METADATA: 'true',
  LIMIT_RESPONSE_HEADERS_ENABLED: 'true',
  LIMIT_POLICY_HEADERS: 'draft-10',
  TRACING_ENABLED: 'true',
  OTEL_BSP_SCHEDULE_DELAY: '50',
  // The default is too short for a machine that is busy with other tests.
  QUOTA_TIMEOUT: '1s',
};

export const SETUPS: readonly Setup[] = [
  { name: 'plaintext values', env: {} },
  { name: 'hashed values', hashKey: 'secret-hash-key-7c1e90b4', env: {} },
  {
    name: 'reference keys and traced requests',
    env: { KEY_FORMAT: 'reference', TRACING_REQUEST_TEXT: 'true' },
  },
];

export interface RunningSetup {
  readonly service: Service;
  readonly client: RlsClient;
  readonly adminUrl: string;
  readonly statsd: StatsdServer;
  readonly traces: OtlpSink;
}

/** Everything stops when the test finishes. `options` name the Redis, and can add files and settings. */
export async function startSetup(setup: Setup, options: ServiceOptions): Promise<RunningSetup> {
  const statsd = stopAfterTest(await startStatsd());
  const traces = stopAfterTest(await startOtlpSink());
  const adminPort = await freePort();
  const env = {
    ...SHARED_SETTINGS,
    ADMIN_PORT: String(adminPort),
    USE_STATSD: 'true',
    USE_PROMETHEUS: 'false',
    STATSD_HOST: '127.0.0.1',
    STATSD_PORT: String(statsd.port),
    OTEL_EXPORTER_OTLP_ENDPOINT: traces.url,
    ...(setup.hashKey === undefined ? {} : { VALUE_HASH_KEY_FILE: writeHashKey(setup.hashKey) }),
    ...setup.env,
    ...options.env,
  };
  const files = { ...LIMITS_FILES, ...options.files };
  const service = stopAfterTest(await startService({ ...options, files, env }));
  const client = new RlsClient(service.ports.grpc, EVENT_MS_MAX);
  onTestFinished(() => client[Symbol.dispose]());
  return { service, client, adminUrl: `http://127.0.0.1:${adminPort}`, statsd, traces };
}

function stopAfterTest<T extends AsyncDisposable>(resource: T): T {
  onTestFinished(async () => await resource[Symbol.asyncDispose]());
  return resource;
}

function writeHashKey(key: string): string {
  const directory = mkdtempSync(join(tmpdir(), 'weir-hash-key-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const path = join(directory, 'key');
  writeFileSync(path, key);
  return path;
}
