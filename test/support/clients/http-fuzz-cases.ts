/** Generates valid and invalid requests for Weir's HTTP ports. Each case is a pure function of its seed. */
import { gzipSync } from 'node:zlib';
import { fromJson, type JsonObject, toBinary } from '@bufbuild/protobuf';
import { encodeEnvelope } from '@connectrpc/connect/protocol';
import { AdminService } from '../../../src/gen/weir/admin/v1/admin_pb.ts';
import { createRandomInt, mutateBytes, type RandomInt } from '../../protocol/fuzzing.ts';
import { encodeChunks, formatHead, type RawOptions } from './raw-http.ts';

export type PortName = 'admin' | 'http' | 'debug' | 'metrics';

export interface FuzzCase {
  readonly port: PortName;
  readonly bytes: Buffer;
  /** `wait` means that the request is complete and well-framed, so it must get a response. */
  readonly ending: NonNullable<RawOptions['ending']>;
}

const entries = [{ key: 'user', value: 'ann' }];
const target = { domain: 'fuzz', entries };
const author = { by: 'ann', reason: 'test' };
/** GetStatus and GetTop are left out: a valid call measures rates for 2 s. */
const ADMIN_BODIES: Readonly<Record<string, JsonObject>> = {
  ListOverrides: { domain: 'fuzz' },
  SetOverride: { override: { target, scale: 2, ...author }, lasts: '60s' },
  ClearOverrides: { target, ...author },
  ListLimits: {},
  GetCounters: { target },
  CreditCounters: { target, hits: 1, ...author },
  Tail: { listener: 'a', target, perSecond: 5 },
};
const PATHS: Readonly<Record<PortName, readonly string[]>> = {
  admin: ['/', '/page.js', '/weir.admin.v1.AdminService/Unknown', '//', '*'],
  http: ['/json', '/json', '/json', '/json', '/siblings', '/healthcheck', '/livez', '/ready', '/%'],
  debug: [
    '/',
    '/rlconfig',
    '/stats',
    '/metrics',
    '/explain?domain=fuzz&descriptor=user=%ff%00',
    '/explain?%=%',
    '/debug/pprof/profile?seconds=-1',
  ],
  metrics: ['/metrics', '/metrics?a=%', '/'],
};
const VALID_TYPES = ['json', 'proto', 'grpc-web', 'grpc-web+json'];
const OTHER_TYPES = [
  'grpc',
  'grpc-web-text',
  'connect+json',
  'connect+proto',
  'json; charset=é',
  '',
];
const HEADERS: readonly Readonly<Record<string, string>>[] = [
  { 'content-encoding': 'br' },
  { 'grpc-encoding': 'gzip' },
  { 'accept-encoding': 'gzip, é' },
  { 'connect-timeout-ms': '1' },
  { 'connect-timeout-ms': '-x' },
  { 'grpc-timeout': '1n' },
  { 'connect-protocol-version': '9' },
  { expect: '100-continue' },
  { expect: 'more' },
  { upgrade: 'h2c', connection: 'upgrade, close' },
  { authorization: 'Bearer é' },
  { host: '[' },
  { 'x-forwarded-for': '192.0.2.1' },
  { cookie: 'x'.repeat(20_000) },
];

const choose = <T>(pick: RandomInt, items: readonly T[]): T => items[pick(items.length)] as T;

export function generateCase(seed: number): FuzzCase {
  const pick = createRandomInt(seed);
  const port = choose<PortName>(pick, ['admin', 'admin', 'admin', 'http', 'debug', 'metrics']);
  const { path, type, body } = generateMessage(pick, port);
  const isCompressed = pick(12) === 0;
  const payload = isCompressed ? gzipSync(body) : body;
  const isChunked = pick(2) === 0;
  const verbs = ['GET', 'GET', 'GET', 'HEAD', 'PUT', 'OPTIONS'];
  const isPost =
    path.includes('Service') || /^\/(?:json|siblings)$/.test(path) ? pick(12) > 0 : pick(4) === 0;
  const head = formatHead(`${isPost ? 'POST' : choose(pick, verbs)} ${path}`, {
    'content-type': `application/${pick(8) === 0 ? choose(pick, [...VALID_TYPES, ...OTHER_TYPES]) : type}`,
    ...(isChunked ? { 'transfer-encoding': 'chunked' } : { 'content-length': payload.length }),
    ...(isCompressed && { 'content-encoding': 'gzip' }),
    ...(pick(4) === 0 && choose(pick, HEADERS)),
  });
  const chunkBytes = Math.max(choose(pick, [1, 7, 65_536]), payload.length >> 10);
  const bytes = Buffer.concat([
    Buffer.from(head, 'latin1'),
    isChunked ? encodeChunks(payload, chunkBytes) : payload,
  ]);
  return { port, ...damageFraming(pick, bytes) };
}

function generateMessage(
  pick: RandomInt,
  port: PortName,
): { path: string; type: string; body: Buffer } {
  if (port !== 'admin' || pick(12) === 0) {
    const body = Buffer.from(JSON.stringify({ domain: 'fuzz', descriptors: [{ entries }] }));
    return { path: choose(pick, PATHS[port]), type: 'json', body: damageBody(pick, body) };
  }
  const methods = AdminService.methods.filter(({ name }) => name in ADMIN_BODIES);
  const { name, input } = choose(pick, methods);
  const json = ADMIN_BODIES[name] ?? {};
  const type = choose(pick, VALID_TYPES);
  const valid = type.endsWith('json')
    ? JSON.stringify(json)
    : toBinary(input, fromJson(input, json));
  let body = damageBody(pick, Buffer.from(valid));
  if (type.startsWith('grpc-web') && pick(8) > 0) {
    body = Buffer.from(encodeEnvelope(choose(pick, [0, 0, 0, 0, 0, 1, 2, 0x80]), body));
    if (pick(8) === 0) body.writeUInt32BE(choose(pick, [0, body.length, 0xff_ff_ff_ff]), 1);
  }
  return { path: `/${AdminService.typeName}/${name}${pick(20) === 0 ? '?a=%' : ''}`, type, body };
}

function damageBody(pick: RandomInt, body: Buffer): Buffer {
  const kind = pick(40);
  if (kind < 16) return body;
  if (kind < 37) return mutateBytes(body, pick);
  // Each size is just below or just above the limit of one port or method.
  const size = choose(pick, [131_072, 1_048_576, 4_194_304]) + choose(pick, [-1000, 1]);
  const filler = choose(pick, [' ', '[', '{},', '"\\', '\x12\x00', '\x0b']);
  return Buffer.concat([body.subarray(0, pick(body.length + 1)), Buffer.alloc(size, filler)]);
}

function damageFraming(pick: RandomInt, bytes: Buffer): Omit<FuzzCase, 'port'> {
  const ending = choose(pick, ['half-close', 'reset'] as const);
  const kind = pick(12);
  if (kind === 0) return { bytes, ending };
  if (kind === 1) return { bytes: bytes.subarray(0, pick(bytes.length)), ending };
  if (kind === 2) return { bytes: bytes.subarray(0, -1 - pick(20)), ending };
  if (kind === 3) return { bytes: mutateBytes(bytes, pick), ending };
  if (kind > 4 || bytes.length > 4096) return { bytes, ending: 'wait' };
  const pipelined = bytes.toString('latin1').replace('connection: close', 'connection: keep-alive');
  return { bytes: Buffer.from(pipelined.repeat(choose(pick, [2, 10, 200])), 'latin1'), ending };
}
