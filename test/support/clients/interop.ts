/**
 * Shared setup for tests with third-party clients. The limit equals the number of calls that each client makes, so a
 * lost or double-counted call is detected.
 */
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect } from 'vitest';
import { runAdminCli } from '../admin-replica.ts';
import { freePort } from '../free-ports.ts';
import { type Service, startService } from '../service.ts';

/** The number of calls per client, which is also the limit. Together they exceed the initial HTTP/2 window. */
export const CALLS = 1_000;
export const DOMAIN = 'interop';
export const KEY = 'client';
export const HOST = 'localhost';
const CLIENT_MS_MAX = 60_000;
const OUTPUT_BYTES_MAX = 16 * 1024 * 1024;

const PEMS = fileURLToPath(new URL('../../protocol/tls/', import.meta.url));
export const CA_PATH = `${PEMS}ca.pem`;
export const PROTO_DIR = fileURLToPath(new URL('../../../proto', import.meta.url));
export const RLS_PROTO = 'envoy/service/ratelimit/v3/rls.proto';

/** A yearly window is very unlikely to end during a test. */
const LIMITS = `
domain: ${DOMAIN}
descriptors:
  - key: ${KEY}
    detailed_metric: true
    rate_limit: { unit: year, requests_per_unit: ${CALLS}, name: calls, keep_periods: 1 }
`;

export interface Transport {
  readonly name: string;
  readonly isTls: boolean;
}

export const TRANSPORTS: readonly Transport[] = [
  { name: 'plain', isTls: false },
  { name: 'TLS', isTls: true },
];

const ADMIN_ENVS = new WeakMap<Service, { ADMIN_PORT: string }>();

/** The default limits match `buildClientRequest`. */
export async function startInterop({ isTls }: Transport, limits = LIMITS): Promise<Service> {
  const tls = {
    GRPC_SERVER_USE_TLS: 'true',
    GRPC_SERVER_TLS_CERT: `${PEMS}server.pem`,
    GRPC_SERVER_TLS_KEY: `${PEMS}server.key.pem`,
  };
  const admin = { ADMIN_PORT: String(await freePort()) };
  const env = { GRPC_REFLECTION: 'true', ...admin, ...(isTls && tls) };
  const service = await startService({ files: { 'interop.yaml': limits }, env });
  ADMIN_ENVS.set(service, admin);
  return service;
}

/** Builds a client's request as proto3 JSON. */
export function buildClientRequest(client: string): object {
  return { domain: DOMAIN, descriptors: [{ entries: [{ key: KEY, value: client }] }] };
}

/** Asserts that exactly `calls` calls were charged and billed, all within the limit, and that the remaining quota matches. */
export async function expectCharged(
  service: Service,
  client: string,
  calls: number,
): Promise<void> {
  const labels = `{domain="${DOMAIN}",key1="${KEY}_${client}"}`;
  const count = (name: string): Promise<number> =>
    service.metric(`ratelimit_service_rate_limit_${name}${labels}`);
  expect(await count('total_hits')).toBe(calls);
  expect(await count('within_limit')).toBe(calls);
  const command = ['usage', DOMAIN, '--limit', 'calls', '--format', 'csv'];
  const lines = await runAdminCli({ ...ADMIN_ENVS.get(service) }, command);
  // Without Redis, every row has this note.
  expect(lines.find((line) => String(line).startsWith(`${KEY}=${client},`))).toMatch(
    new RegExp(`Z,${calls},${calls},0,${CALLS},,0,(?:not_durable)?,${client}$`),
  );
  const response = await fetch(`http://127.0.0.1:${service.ports.http}/json`, {
    method: 'POST',
    body: JSON.stringify(buildClientRequest(client)),
  });
  const isExhausted = calls === CALLS;
  const body = (await response.json()) as { statuses: [{ limitRemaining?: number }] };
  expect(body).toMatchObject({ overallCode: isExhausted ? 'OVER_LIMIT' : 'OK' });
  expect(body.statuses[0].limitRemaining ?? 0).toBe(isExhausted ? 0 : CALLS - calls - 1);
}

/** Runs a third-party client and returns its stdout. Rejects if the client fails or times out. */
export async function runClient(
  program: string,
  args: readonly string[],
  input?: string,
): Promise<string> {
  const options = { timeout: CLIENT_MS_MAX, maxBuffer: OUTPUT_BYTES_MAX };
  const running = promisify(execFile)(program, args, options);
  if (input !== undefined) running.child.stdin?.end(input);
  const { stdout } = await running;
  return stdout;
}
