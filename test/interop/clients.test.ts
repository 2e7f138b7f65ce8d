/**
 * Runs third-party clients against the native listener, with and without TLS. Every call must get a correct response
 * and be counted and billed exactly once.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { SHOULD_RATE_LIMIT } from '../../src/protocol/handlers/should-rate-limit.ts';
import { message } from '../support/clients/http2-frames.ts';
import {
  buildClientRequest,
  CA_PATH,
  CALLS,
  DOMAIN,
  expectCharged,
  HOST,
  KEY,
  PROTO_DIR,
  RLS_PROTO,
  runClient,
  startInterop,
  TRANSPORTS,
} from '../support/clients/interop.ts';
import {
  callWithGrpcJs,
  callWithNodeHttp2,
  encodeClientRequest,
  measureResponseBytes,
  type NodeReport,
} from '../support/clients/interop-node-clients.ts';
import { describeWithClient } from '../support/programs.ts';
import type { Service } from '../support/service.ts';

/** grpcurl makes one call per process, so thousands would take minutes. */
const GRPCURL_CALLS = 40;
const GRPCURL_CONCURRENCY = 4;
const PREFIX_BYTES = 5;
const METHOD = SHOULD_RATE_LIMIT.slice(1);

/** Returns the total size of all responses, given the size of one whose `limitRemaining` is CALLS - 1. */
function computeTotalBytes(responseBytes: number): number {
  // The field takes three bytes from 128 up, two bytes below 128, and is omitted for 0.
  const shorter = 3 + 127;
  return CALLS * (PREFIX_BYTES + responseBytes) - shorter;
}

const ALL_OK = { ok: CALLS, distinct: CALLS } as const;

describe.each(TRANSPORTS)('over $name', (transport) => {
  const { isTls } = transport;
  let service: Service;
  let dir: string;

  beforeAll(async () => {
    service = await startInterop(transport);
    dir = mkdtempSync(join(tmpdir(), 'weir-interop-'));
  });
  afterAll(async () => {
    await service[Symbol.asyncDispose]();
    rmSync(dir, { recursive: true, force: true });
  });

  const address = (): string => `${HOST}:${service.ports.grpc}`;

  test.each([
    ['grpc-js', callWithGrpcJs],
    ['node-http2', callWithNodeHttp2],
  ])(`allows and counts each of ${CALLS} calls from %s once`, async (client, sendCalls) => {
    const report: NodeReport = await sendCalls(service.ports.grpc, transport, CALLS);
    expect(report).toEqual({ ...ALL_OK, failed: [] });
    await expectCharged(service, client, CALLS);
  });

  describeWithClient('oldGrpcJs', 'grpc-js 1.9 on Node 20', (node) => {
    test('bills each of 100 calls, although the client resets their streams', async () => {
      const request = encodeClientRequest('old-grpc-js').toString('hex');
      const args = [address(), SHOULD_RATE_LIMIT, request, '100', ...(isTls ? [CA_PATH] : [])];
      await runClient(node, [join(node, '../../../../client.cjs'), ...args]);
      await expectCharged(service, 'old-grpc-js', 100);
    });
  });

  describeWithClient('goClient', 'grpc-go', (program) => {
    test.each([
      ['grpc-go', 1],
      ['grpc-go-many', 8],
    ])(`allows and counts each of ${CALLS} calls once (%s)`, async (client, connections) => {
      const args = ['-address', address(), '-domain', DOMAIN, '-key', KEY, '-value', client];
      args.push('-calls', String(CALLS), '-connections', String(connections));
      if (isTls) args.push('-ca', CA_PATH);
      expect(JSON.parse(await runClient(program, args))).toEqual({ ...ALL_OK, failed: {} });
      await expectCharged(service, client, CALLS);
    });

    test(`allows and counts each of ${CALLS} compressed calls once`, async () => {
      const args = ['-address', address(), '-domain', DOMAIN, '-key', KEY, '-value', 'go-gzip'];
      args.push('-calls', String(CALLS), '-gzip', ...(isTls ? ['-ca', CA_PATH] : []));
      expect(JSON.parse(await runClient(program, args))).toEqual({ ...ALL_OK, failed: {} });
      await expectCharged(service, 'go-gzip', CALLS);
    });
  });

  describeWithClient('h2load', 'h2load', (program) => {
    test(`allows and counts each of ${CALLS} calls once`, async () => {
      const body = join(dir, 'h2load-body');
      writeFileSync(body, message(encodeClientRequest('h2load')));
      const fields = ['content-type: application/grpc', 'te: trailers'].flatMap((f) => ['-H', f]);
      const load = ['-n', String(CALLS), '-c', '10', '-m', '50', '-d', body, ...fields];
      const url = `${isTls ? 'https' : 'http'}://${address()}${SHOULD_RATE_LIMIT}`;
      const output = await runClient(program, [...load, url]);
      expect(output).toContain(
        `requests: ${CALLS} total, ${CALLS} started, ${CALLS} done, ${CALLS} succeeded, ` +
          '0 failed, 0 errored, 0 timeout',
      );
      expect(output).toContain(`status codes: ${CALLS} 2xx, 0 3xx, 0 4xx, 0 5xx`);
      // h2load does not parse responses, so only their total size can be checked.
      const responseBytes = await measureResponseBytes(
        service.ports.grpc,
        transport,
        'h2load-answer',
      );
      expect(/\((\d+)\) data/.exec(output)?.[1]).toBe(String(computeTotalBytes(responseBytes)));
      await expectCharged(service, 'h2load', CALLS);
    });
  });

  describeWithClient('ghz', 'ghz', (program) => {
    test(`allows and counts each of ${CALLS} calls once`, async () => {
      const proto = ['--proto', join(PROTO_DIR, RLS_PROTO), '--import-paths', PROTO_DIR];
      const load = ['-n', String(CALLS), '-c', '50', '--connections', '5', '-O', 'json'];
      const request = ['--call', METHOD, '-d', JSON.stringify(buildClientRequest('ghz'))];
      const secure = isTls ? ['--cacert', CA_PATH] : ['--insecure'];
      const output = await runClient(program, [
        ...proto,
        ...load,
        ...request,
        ...secure,
        address(),
      ]);
      const report = JSON.parse(output) as Record<string, unknown>;
      expect(report).toMatchObject({ count: CALLS, statusCodeDistribution: { OK: CALLS } });
      await expectCharged(service, 'ghz', CALLS);
    });
  });

  describeWithClient('grpcurl', 'grpcurl', (program) => {
    const proto = ['-import-path', PROTO_DIR, '-proto', RLS_PROTO];
    const secure = isTls ? ['-cacert', CA_PATH] : ['-plaintext'];

    test(`allows and counts each of ${GRPCURL_CALLS} calls from separate processes once`, async () => {
      const args = [...proto, ...secure, '-d', JSON.stringify(buildClientRequest('grpcurl'))];
      const responses: { overallCode: string; statuses: [{ limitRemaining: number }] }[] = [];
      const caller = async (): Promise<void> => {
        for (let i = 0; i < GRPCURL_CALLS / GRPCURL_CONCURRENCY; i++) {
          responses.push(JSON.parse(await runClient(program, [...args, address(), METHOD])));
        }
      };
      await Promise.all(Array.from({ length: GRPCURL_CONCURRENCY }, caller));
      expect(responses.map(({ overallCode }) => overallCode)).toEqual(
        Array.from({ length: GRPCURL_CALLS }, () => 'OK'),
      );
      const remaining = new Set(responses.map(({ statuses }) => statuses[0].limitRemaining));
      expect(remaining.size).toBe(GRPCURL_CALLS);
      await expectCharged(service, 'grpcurl', GRPCURL_CALLS);
    });

    test('supports calls through reflection, without .proto files', async () => {
      expect((await runClient(program, [...secure, address(), 'list'])).split('\n')).toContain(
        'envoy.service.ratelimit.v3.RateLimitService',
      );
      const args = [
        ...secure,
        '-d',
        JSON.stringify(buildClientRequest('reflection')),
        address(),
        METHOD,
      ];
      expect(JSON.parse(await runClient(program, args))).toMatchObject({ overallCode: 'OK' });
    });
  });
});
