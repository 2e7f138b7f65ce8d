import { create, fromBinary, type MessageInitShape, toBinary } from '@bufbuild/protobuf';
import { status } from '@grpc/grpc-js';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import type { RequestBounds } from '../../../src/core/rules/request-bounds.ts';
import type { RateLimitResponse } from '../../../src/core/verdict/response.ts';
import {
  RateLimitResponse_Code as Code,
  RateLimitRequestSchema,
  RateLimitResponseSchema,
} from '../../../src/gen/envoy/service/ratelimit/v3/rls_pb.ts';
import { RateLimitUnit } from '../../../src/gen/envoy/type/v3/ratelimit_unit_pb.ts';
import type { Decider } from '../../../src/limiter/decide.ts';
import { PRECHECK_BYTES_MIN } from '../../../src/protocol/handlers/count-guard.ts';
import { computeResponseBytesMax } from '../../../src/protocol/handlers/request-bounds.ts';
import type { ResponseKind } from '../../../src/protocol/handlers/rpc-observer.ts';
import {
  createRateLimitHandler,
  type RateLimitHandlerOptions,
  SHOULD_RATE_LIMIT,
} from '../../../src/protocol/handlers/should-rate-limit.ts';
import {
  DEFAULT_RATE_LIMIT_OPTIONS,
  DEFAULT_REQUEST_BOUNDS,
} from '../../support/request-bounds.ts';
import { fc } from '../../support/seeded.ts';
import { type Outcome, RawClient, type StartedServer, startServer } from '../grpc-js/raw-client.ts';
import { CountingDecider, THROWING, UNSENDABLE } from './counting-decider.ts';
import { RecordingObserver } from './recording-observer.ts';

type Request = MessageInitShape<typeof RateLimitRequestSchema>;

const BOUNDS: RequestBounds = {
  domainBytesMax: 10,
  descriptorsMax: 3,
  entriesMax: 2,
  keyBytesMax: 8,
  messageBytesMax: 1000,
};

let decider: CountingDecider;
let observer: RecordingObserver;
let running: StartedServer;
let client: RawClient;

async function start(options: Partial<RateLimitHandlerOptions>): Promise<void> {
  decider = new CountingDecider();
  observer = new RecordingObserver();
  const handlerOptions = { decider, observer, ...DEFAULT_RATE_LIMIT_OPTIONS, ...options };
  running = await startServer({
    unary: new Map([[SHOULD_RATE_LIMIT, createRateLimitHandler(handlerOptions)]]),
  });
  client = new RawClient(running.port);
}

beforeEach(() => start({ bounds: BOUNDS }));
afterEach(async () => {
  client.close();
  await running.server.drain(0);
  expect(running.logged).toEqual([]);
});

async function restart(options: Partial<RateLimitHandlerOptions>): Promise<void> {
  client.close();
  await running.server.drain(0);
  await start(options);
}

function decodeOverallCode({ message }: Outcome): Code | undefined {
  return message === null ? undefined : fromBinary(RateLimitResponseSchema, message).overallCode;
}

const send = (bytes: Uint8Array): Promise<Outcome> => client.call(SHOULD_RATE_LIMIT, bytes);
const encode = (request: Request): Uint8Array =>
  toBinary(RateLimitRequestSchema, create(RateLimitRequestSchema, request));
const sendRequest = (request: Request): Promise<Outcome> => send(encode(request));

const entry = { key: 'k', value: 'v' };
const valid = { domain: 'shop', descriptors: [{ entries: [entry] }] };
const LONG = { key: 'long', value: 'v'.repeat(100) };
const repeat = <T>(count: number, item: T): T[] => Array.from({ length: count }, () => item);
/** A million empty entries, as the body of a descriptor. */
const ENTRIES = Buffer.alloc(2_000_000, Buffer.of(0x0a, 0));
const withEntry = (key: string, value: string): Request => ({
  domain: 'd',
  descriptors: [{ entries: [{ key, value }] }],
});

describe('ShouldRateLimit', () => {
  it('returns OK within the limit and OVER_LIMIT above it', async () => {
    const responses = [await sendRequest(valid), await sendRequest(valid)].map((outcome) =>
      fromBinary(RateLimitResponseSchema, outcome.message as Uint8Array),
    );
    expect(responses.map(({ overallCode }) => overallCode)).toEqual([Code.OK, Code.OVER_LIMIT]);
    expect(responses[0]?.statuses).toMatchObject([
      { code: Code.OK, currentLimit: { requestsPerUnit: 1 }, durationUntilReset: { seconds: 58n } },
    ]);
  });

  it('logs the address of a client that sends an invalid request', () => {
    const logs: string[] = [];
    const logFailure = (_message: string, reason: string): number => logs.push(reason);
    const handlerOptions = { decider, observer, ...DEFAULT_RATE_LIMIT_OPTIONS, logFailure };
    const endpoints = { remoteAddress: '192.0.2.7' };
    const call = { deadlineMs: 0, requestId: '', arrivedMs: 0, endpoints };
    createRateLimitHandler(handlerOptions)(encode({ domain: 'shop' }), {
      ...call,
      reply: () => logs.push('a response'),
      fail: () => {},
    });
    expect(logs).toEqual(['rate limit descriptor list must not be empty (client 192.0.2.7)']);
  });

  it('reports the latency of each call', async () => {
    await sendRequest(valid);
    await sendRequest({ domain: '' });
    expect(observer.finished).toEqual(['ShouldRateLimit', 'ShouldRateLimit']);
    for (const durationMs of observer.durationsMs) {
      expect(durationMs).toBeGreaterThanOrEqual(0);
      expect(durationMs).toBeLessThan(10_000);
    }
  });

  const NO_DOMAIN = { code: status.UNKNOWN, text: 'rate limit domain must not be empty' };
  const NO_LIST = { code: status.UNKNOWN, text: 'rate limit descriptor list must not be empty' };
  const NO_LIMITS = { code: status.UNKNOWN, text: 'no rate limit configuration loaded' };
  const NO_UNIT = {
    code: status.INVALID_ARGUMENT,
    text: 'descriptors[0].limit.unit: 0 is not a unit',
  };
  const NO_STORE = { code: status.UNAVAILABLE, text: 'dial tcp: connection refused' };
  const unitless = { entries: [entry], limit: { requestsPerUnit: 1, unit: RateLimitUnit.UNKNOWN } };

  it.each<[string, Request, object, ResponseKind]>([
    ['an empty domain', { ...valid, domain: '' }, NO_DOMAIN, 'refused'],
    ['an empty domain before an empty descriptor list', {}, NO_DOMAIN, 'refused'],
    ['an empty descriptor list', { domain: 'shop' }, NO_LIST, 'refused'],
    ['an empty list before an oversized domain', { domain: 'd'.repeat(11) }, NO_LIST, 'refused'],
    ['a service without limits', { ...valid, domain: 'unloaded' }, NO_LIMITS, 'internal_error'],
    ['an override with an unknown unit', { ...valid, descriptors: [unitless] }, NO_UNIT, 'refused'],
    ['an unavailable store', { ...valid, domain: 'storeless' }, NO_STORE, 'store_error'],
  ])('returns an error for %s', async (_name, request, error, kind) => {
    expect(await sendRequest(request)).toEqual({ ...error, message: null });
    const { serviceErrors, storeErrors, responses } = observer;
    expect([serviceErrors, storeErrors]).toEqual(kind === 'store_error' ? [0, 1] : [1, 0]);
    expect(responses).toEqual([kind]);
  });

  it.each<[string, Uint8Array, string]>([
    ['are truncated', encode(valid).subarray(0, -1), 'malformed RateLimitRequest: '],
    ['are text', Buffer.from('hello'), 'malformed RateLimitRequest: '],
  ])('returns INVALID_ARGUMENT for bytes that %s', async (_name, bytes, text) => {
    const outcome = await send(bytes);
    expect(outcome.code).toBe(status.INVALID_ARGUMENT);
    expect(outcome.text).toContain(text);
  });

  it.each([THROWING, UNSENDABLE])(
    'returns INTERNAL and keeps serving if the decider has a bug (%s)',
    async (domain) => {
      expect(await sendRequest({ ...valid, domain })).toMatchObject({
        code: status.INTERNAL,
        text: 'internal error',
      });
      expect(observer.internalErrors).toHaveLength(1);
      expect((await sendRequest(valid)).code).toBe(status.OK);
      expect(observer.responses[0]).toBe('internal_error');
    },
  );
});

describe('the size limit', () => {
  it.each<[string, Request, Request, string]>([
    [
      'on domains',
      { ...valid, domain: 'ä'.repeat(5) },
      { ...valid, domain: `${'ä'.repeat(5)}b` },
      'domain: 11 bytes exceeds the maximum of 10 (REQUEST_DOMAIN_BYTES_MAX)',
    ],
    [
      'on descriptors',
      { domain: 'd', descriptors: Array.from({ length: 3 }, () => ({ entries: [entry] })) },
      { domain: 'd', descriptors: Array.from({ length: 4 }, () => ({ entries: [entry] })) },
      'descriptors: 4 exceeds the maximum of 3 (REQUEST_DESCRIPTORS_MAX)',
    ],
    [
      'on entries',
      { domain: 'd', descriptors: [{ entries: [entry, entry] }] },
      { domain: 'd', descriptors: [{ entries: [] }, { entries: [entry, entry, entry] }] },
      'descriptors[1].entries: 3 exceeds the maximum of 2 (REQUEST_ENTRIES_MAX)',
    ],
    [
      'on keys',
      withEntry('k'.repeat(8), ''),
      withEntry('k'.repeat(9), ''),
      'descriptors[0].entries[0].key: 9 bytes exceeds the maximum of 8 (REQUEST_KEY_BYTES_MAX)',
    ],
  ])(
    '%s accepts the maximum and names the setting above it',
    async (_name, largest, tooLarge, text) => {
      expect((await sendRequest(largest)).code).toBe(status.OK);
      expect(await sendRequest(tooLarge)).toEqual({
        code: status.INVALID_ARGUMENT,
        text,
        message: null,
      });
      expect(observer.serviceErrors).toBe(1);
    },
  );

  it('on messages accepts the maximum and returns OVER_LIMIT above it', async () => {
    const padded = (length: number): Uint8Array => {
      // Pads with the unknown field 15, whose length takes two bytes here.
      const request = encode(valid);
      const padding = length - request.length - 3;
      const tail = Buffer.alloc(padding + 3, 0x61);
      tail.set([0x7a, (padding & 0x7f) | 0x80, padding >> 7]);
      return Buffer.concat([request, tail]);
    };
    expect((await send(padded(1000))).code).toBe(status.OK);
    expect(decodeOverallCode(await send(padded(1001)))).toBe(Code.OVER_LIMIT);
    expect([observer.serviceErrors, observer.tooLarge]).toEqual([0, 1]);
  });

  it('on messages rejects nothing with SHADOW_MODE', async () => {
    await restart({ bounds: BOUNDS, isGlobalShadowMode: true });
    expect(decodeOverallCode(await sendRequest(withEntry('path', 'x'.repeat(1000))))).toBe(Code.OK);
    expect(observer.tooLarge).toBe(1);
    expect(observer.responses).toEqual(['shadowed']);
  });

  it.each<[string, Uint8Array, string]>([
    [
      'on descriptors',
      Buffer.alloc(4_000_000, Buffer.of(0x12, 0)),
      'descriptors: 2000000 exceeds the maximum of 256 (REQUEST_DESCRIPTORS_MAX)',
    ],
    [
      'on entries',
      Buffer.concat([Buffer.from('0a016412001280897a', 'hex'), ENTRIES]),
      'descriptors[1].entries: 1000000 exceeds the maximum of 160 (REQUEST_ENTRIES_MAX)',
    ],
  ])('%s rejects millions without decoding them', async (_name, bytes, text) => {
    const call = { deadlineMs: 0, requestId: '', arrivedMs: 0, reply: () => {}, fail: vi.fn() };
    // With the default size limit, these messages would be rejected before they are counted.
    const wide = { ...DEFAULT_REQUEST_BOUNDS, messageBytesMax: 8_000_000 };
    const options = { ...DEFAULT_RATE_LIMIT_OPTIONS, bounds: wide };
    const handler = createRateLimitHandler({ decider, observer, ...options });
    const before = process.memoryUsage().heapUsed;
    handler(bytes, call);
    expect(process.memoryUsage().heapUsed - before).toBeLessThan(20_000_000);
    expect(call.fail).toHaveBeenCalledWith(status.INVALID_ARGUMENT, text);
  });

  it.each([
    ['descriptors', { domain: 'd', descriptors: repeat(256, { entries: [LONG, entry] }) }],
    ['entries', { domain: 'd', descriptors: [{ entries: repeat(64, LONG) }] }],
  ])('accepts the maximum number of %s in a large message', (_name, request) => {
    const call = { deadlineMs: 0, requestId: '', arrivedMs: 0, reply: vi.fn(), fail: vi.fn() };
    const bytes = encode(request);
    expect(bytes.length).toBeGreaterThan(PRECHECK_BYTES_MIN);
    createRateLimitHandler({ decider, observer, ...DEFAULT_RATE_LIMIT_OPTIONS })(bytes, call);
    expect(call.fail).not.toHaveBeenCalled();
    expect(call.reply).toHaveBeenCalledOnce();
  });

  it('does not apply to values', async () => {
    await restart({});
    const long = withEntry('path', 'x'.repeat(1_000_000));
    expect([
      decodeOverallCode(await sendRequest(long)),
      decodeOverallCode(await sendRequest(long)),
    ]).toEqual([Code.OK, Code.OVER_LIMIT]);
  });
});

describe('an oversized response', () => {
  /** Returns a decider whose response is too large to send. */
  function createVerboseDecider(
    overallCode: RateLimitResponse['overallCode'],
    metadata: object = {},
  ): Decider {
    const entries = ['x'.repeat(computeResponseBytesMax(BOUNDS))];
    const response = {
      overallCode,
      statuses: [],
      responseHeaders: null,
      requestHeaders: null,
      dynamicMetadata: { descriptors: [{ entries }], ...metadata },
    };
    return { decide: (_request, listener) => listener.decided(response) };
  }

  it('drops the metadata that echoes the request', async () => {
    await restart({ bounds: BOUNDS, decider: createVerboseDecider(Code.OVER_LIMIT) });
    const outcome = await sendRequest(valid);
    expect(decodeOverallCode(outcome)).toBe(Code.OVER_LIMIT);
    expect(outcome.message?.length).toBe(2);
  });

  it('keeps weir_place, which releases the concurrency slot', async () => {
    await restart({
      bounds: BOUNDS,
      decider: createVerboseDecider(Code.OK, { weir_place: '1x:2y' }),
    });
    expect(Buffer.from((await sendRequest(valid)).message ?? []).toString()).toContain('1x:2y');
  });
});

describe('arbitrary bytes', () => {
  it('always get a response and never affect the next call', { tags: 'slow' }, async () => {
    await fc.assert(
      fc.property(arbitraryBytes(), async (bytes) => {
        const outcome = await send(bytes);
        expect([status.OK, status.UNKNOWN, status.INVALID_ARGUMENT]).toContain(outcome.code);
      }),
      { numRuns: 300 },
    );
    expect(observer.internalErrors).toEqual([]);
    expect((await sendRequest({ ...valid, domain: 'after' })).code).toBe(status.OK);
  });
});

/** Generates random bytes, and valid messages with a few changed bytes, which get further into the decoder. */
function arbitraryBytes(): fc.Arbitrary<Uint8Array> {
  const mutated = fc
    .tuple(
      fc.record({
        domain: fc.string({ maxLength: 12 }),
        descriptors: fc.array(
          fc.record({
            entries: fc.array(fc.record({ key: fc.string(), value: fc.string() }), {
              maxLength: 3,
            }),
            hitsAddend: fc.bigInt({ min: 0n, max: 2n ** 64n - 1n }),
          }),
          { maxLength: 4 },
        ),
      }),
      fc.array(fc.tuple(fc.nat(), fc.nat(255)), { maxLength: 3 }),
    )
    .map(([request, changes]) => {
      const bytes = encode(request);
      for (const [offset, value] of changes)
        if (bytes.length > 0) bytes[offset % bytes.length] = value;
      return bytes;
    });
  return fc.oneof(fc.uint8Array({ maxLength: 60 }), mutated);
}
