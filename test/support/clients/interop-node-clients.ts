/** Interop clients built on @grpc/grpc-js and node:http2. */
import { readFileSync } from 'node:fs';
import { type ClientHttp2Session, connect } from 'node:http2';
import { create, fromBinary, fromJson, type JsonValue, toBinary } from '@bufbuild/protobuf';
import { Client, credentials } from '@grpc/grpc-js';
import {
  RateLimitRequestSchema,
  type RateLimitResponse,
  RateLimitResponse_Code,
  RateLimitResponseSchema,
} from '../../../src/gen/envoy/service/ratelimit/v3/rls_pb.ts';
import { SHOULD_RATE_LIMIT } from '../../../src/protocol/handlers/should-rate-limit.ts';
import { message } from './http2-frames.ts';
import { buildClientRequest, CA_PATH, HOST, type Transport } from './interop.ts';

const CONCURRENCY = 200;
const CALL_MS_MAX = 60_000;
const PREFIX_BYTES = 5;

export interface NodeReport {
  readonly ok: number;
  /** The number of distinct `limitRemaining` values. */
  readonly distinct: number;
  /** One description for each call that was not OK. */
  readonly failed: readonly string[];
}

/** Makes one call, and passes the response message or an error description to `done`. */
type Call = (done: (result: Uint8Array | string) => void) => void;

export function encodeClientRequest(client: string): Buffer {
  const request = fromJson(RateLimitRequestSchema, buildClientRequest(client) as JsonValue);
  return Buffer.from(toBinary(RateLimitRequestSchema, create(RateLimitRequestSchema, request)));
}

function createGrpcJsClient(port: number, { isTls }: Transport): Client {
  const creds = isTls ? credentials.createSsl(readFileSync(CA_PATH)) : credentials.createInsecure();
  return new Client(`${HOST}:${port}`, creds);
}

const identity = (bytes: Buffer): Buffer => bytes;

function createGrpcJsCall(client: Client, name: string): Call {
  const request = encodeClientRequest(name);
  return (done) => {
    const options = { deadline: Date.now() + CALL_MS_MAX };
    client.makeUnaryRequest(
      SHOULD_RATE_LIMIT,
      identity,
      identity,
      request,
      options,
      (error, result) => done(error === null && result !== undefined ? result : String(error)),
    );
  };
}

/** Returns the size of one response message in bytes. Rejects if the call fails. */
export async function measureResponseBytes(
  port: number,
  transport: Transport,
  name: string,
): Promise<number> {
  const client = createGrpcJsClient(port, transport);
  const result = await new Promise<Uint8Array | string>(createGrpcJsCall(client, name));
  client.close();
  if (typeof result === 'string') throw new Error(result);
  return result.length;
}

export async function callWithGrpcJs(
  port: number,
  transport: Transport,
  calls: number,
): Promise<NodeReport> {
  const client = createGrpcJsClient(port, transport);
  const report = await makeCalls(calls, createGrpcJsCall(client, 'grpc-js'));
  client.close();
  return report;
}

export async function callWithNodeHttp2(
  port: number,
  { isTls }: Transport,
  calls: number,
): Promise<NodeReport> {
  const scheme = isTls ? 'https' : 'http';
  const session = connect(`${scheme}://${HOST}:${port}`, { ca: readFileSync(CA_PATH) });
  const body = message(encodeClientRequest('node-http2'));
  const report = await makeCalls(calls, (done) => requestOnce(session, body, done));
  session.close();
  return report;
}

function requestOnce(
  session: ClientHttp2Session,
  body: Buffer,
  done: (result: Uint8Array | string) => void,
): void {
  const stream = session.request({
    ':method': 'POST',
    ':path': SHOULD_RATE_LIMIT,
    'content-type': 'application/grpc',
    te: 'trailers',
  });
  const chunks: Buffer[] = [];
  let failure = '';
  stream.on('response', (head) => {
    if (head[':status'] !== 200) failure = `:status ${head[':status']}`;
  });
  let status: unknown = 'none';
  stream.on('trailers', (trailers) => {
    status = trailers['grpc-status'];
  });
  stream.on('data', (chunk: Buffer) => chunks.push(chunk));
  stream.on('error', (error) => {
    failure = error.message;
  });
  stream.on('close', () => {
    if (failure === '' && status !== '0') failure = `grpc-status ${String(status)}`;
    const bytes = Buffer.concat(chunks);
    const isComplete =
      bytes.length >= PREFIX_BYTES && bytes.readUInt32BE(1) === bytes.length - PREFIX_BYTES;
    if (failure === '' && !isComplete) failure = 'expected exactly one complete message';
    done(failure === '' ? bytes.subarray(PREFIX_BYTES) : failure);
  });
  stream.end(body);
}

function makeCalls(calls: number, call: Call): Promise<NodeReport> {
  const failed: string[] = [];
  const remainingValues = new Set<number>();
  let [ok, started, ended] = [0, 0, 0];
  return new Promise((resolve) => {
    const next = (): void => {
      if (started === calls) return;
      started++;
      call((result) => {
        const failure =
          typeof result === 'string' ? result : checkResponse(result, remainingValues);
        if (failure === '') ok++;
        else failed.push(failure);
        if (++ended === calls) resolve({ ok, distinct: remainingValues.size, failed });
        else next();
      });
    };
    for (let i = 0; i < CONCURRENCY; i++) next();
  });
}

/** Returns '' for an OK response and adds its `limitRemaining` to the set. Otherwise returns an error description. */
function checkResponse(bytes: Uint8Array, remainingValues: Set<number>): string {
  let response: RateLimitResponse;
  try {
    response = fromBinary(RateLimitResponseSchema, bytes);
  } catch (error) {
    return String(error);
  }
  const [status] = response.statuses;
  if (response.overallCode !== RateLimitResponse_Code.OK || status === undefined) {
    return `overall code ${response.overallCode}, ${response.statuses.length} statuses`;
  }
  remainingValues.add(status.limitRemaining);
  return '';
}
