/**
 * The contract of RpcServer, which each listener's tests run. This file covers calls and streams, and rpc-listener.ts
 * covers sockets.
 */
import { status } from '@grpc/grpc-js';
import { describe, expect, it } from 'vitest';
import type { RpcServerOptions } from '../../src/protocol/rpc-server.ts';
import {
  GrpcStatus,
  REQUEST_ID_HEADER,
  type RpcMethods,
  type RpcServer,
  type StreamCall,
  type StreamHandler,
  type UnaryCall,
  type UnaryHandler,
} from '../../src/protocol/rpc-server.ts';
import { bytes, echo, PATH, streaming, unary, useListeners } from '../protocol/listener-fixture.ts';
import { rpcListenerContract } from './rpc-listener.ts';

export interface StartedListener {
  readonly server: RpcServer;
  readonly port: number;
  readonly logged: readonly { readonly message: string; readonly error: unknown }[];
}

/** Starts a listener for these methods on a free loopback port. */
export type StartListener = (
  methods: Partial<RpcMethods>,
  options?: Partial<RpcServerOptions>,
) => Promise<StartedListener>;

export const OTHER = '/weir.test.v1.Echo/Other';
/** Longer status messages are truncated. */
const TEXT_LENGTH_MAX = 2048;
const CONCURRENT_CALLS = 50;
/** Far more than the flow control windows and the backlog can hold. */
const BACKLOG = { messages: 400, bytes: 8000 } as const;

export function rpcServerContract(name: string, start: StartListener): void {
  describe(`${name} as an RpcServer`, () => {
    describe('a unary call', () => testUnaryCalls(start));
    describe('the limits of a unary call', () => testUnaryLimits(start));
    describe('a server stream', () => testStreams(start));
    rpcListenerContract(start);
  });
}

/** Returns functions that serve the handler of one method, and connect a client to it. */
function useHandlers(start: StartListener) {
  const { serve, clientOf } = useListeners(start);
  const open = async (...args: Parameters<StartListener>) => {
    const { port, logged } = await serve(...args);
    return { client: clientOf(port), logged };
  };
  return {
    serveUnary: (handler: UnaryHandler, options: Partial<RpcServerOptions> = {}) =>
      open(unary(handler), options),
    serveStream: (handler: StreamHandler) => open(streaming(handler)),
  };
}

function testUnaryCalls(start: StartListener): void {
  const { serveUnary } = useHandlers(start);

  it.each([
    ['no bytes', bytes()],
    ['some bytes', bytes(0, 1, 255)],
    ['a message of many frames', new Uint8Array(300_000).fill(7)],
    ['a message larger than the flow control windows', new Uint8Array(3_000_000).fill(8)],
  ])('carries %s both ways', async (_name, message) => {
    const { client } = await serveUnary(echo);
    const outcome = await client.call(PATH, message);
    expect(outcome.code).toBe(status.OK);
    expect(Buffer.compare(outcome.message as Uint8Array, message)).toBe(0);
  });

  it('fails with the status and message from the handler', async () => {
    const { client } = await serveUnary((_request, call) =>
      call.fail(GrpcStatus.INVALID_ARGUMENT, 'größer als 3 %'),
    );
    const outcome = await client.call(PATH, bytes());
    expect(outcome).toEqual({ code: 3, text: 'größer als 3 %', message: null });
  });

  it('truncates a long message and replaces lone surrogates', async () => {
    const text = `\ud800${'x'.repeat(TEXT_LENGTH_MAX)}`;
    const { client } = await serveUnary((_request, call) => call.fail(GrpcStatus.UNKNOWN, text));
    const outcome = await client.call(PATH, bytes());
    expect(outcome.text).toBe(`\ufffd${'x'.repeat(TEXT_LENGTH_MAX - 1)}`);
  });

  it.each<[string, UnaryHandler, number]>([
    ['a reply', (request, call) => (call.reply(request), call.fail(GrpcStatus.UNKNOWN, 'x')), 0],
    ['a failure', (request, call) => (call.fail(GrpcStatus.UNKNOWN, 'x'), call.reply(request)), 2],
    ['two replies', (request, call) => (call.reply(request), call.reply(request)), 0],
    [
      'two failures',
      (_request, call) => (
        call.fail(GrpcStatus.NOT_FOUND, 'x'), call.fail(GrpcStatus.UNKNOWN, 'y')
      ),
      5,
    ],
  ])('ignores whatever follows %s', async (_name, handler, code) => {
    const { client, logged } = await serveUnary(handler);
    expect((await client.call(PATH, bytes(1))).code).toBe(code);
    expect((await client.call(PATH, bytes(1))).code).toBe(code);
    expect(logged).toEqual([]);
  });

  it('becomes INTERNAL when its handler throws, and the next one works', async () => {
    const failure = new Error('secret detail');
    const { client, logged } = await serveUnary((request, call) => {
      if (request.length === 0) throw failure;
      call.reply(request);
    });
    const outcome = await client.call(PATH, bytes());
    expect(outcome).toMatchObject({ code: status.INTERNAL, text: 'internal error' });
    expect((await client.call(PATH, bytes(1))).code).toBe(status.OK);
    expect(logged).toEqual([{ message: `gRPC: the handler of ${PATH} threw`, error: failure }]);
  });

  it('to an unknown method is UNIMPLEMENTED', async () => {
    const { client } = await serveUnary(echo);
    expect((await client.call(OTHER, bytes())).code).toBe(status.UNIMPLEMENTED);
  });

  it('gets its own response when many are completed out of order', async () => {
    const waiting: [Uint8Array, UnaryCall][] = [];
    const { client } = await serveUnary((request, call) => {
      waiting.push([Uint8Array.from(request), call]);
      if (waiting.length < CONCURRENT_CALLS) return;
      setImmediate(() => {
        for (const [message, waitingCall] of waiting.reverse()) waitingCall.reply(message);
      });
    });
    const numbers = Array.from({ length: CONCURRENT_CALLS }, (_, i) => i);
    const outcomes = await Promise.all(numbers.map((i) => client.call(PATH, bytes(i))));
    expect(outcomes.map(({ message }) => message?.[0])).toEqual(numbers);
  });

  it('reports the deadline on the monotonic clock, or 0 if there is none', async () => {
    const seen: number[] = [];
    const { client } = await serveUnary((request, call) => {
      seen.push(call.deadlineMs);
      call.reply(request);
    });
    await client.call(PATH, bytes(), null);
    const before = performance.now();
    await client.call(PATH, bytes(), 5000);
    expect(seen[0]).toBe(0);
    expect(seen[1]).toBeGreaterThan(before + 4000);
    expect(seen[1]).toBeLessThan(performance.now() + 5001);
  });
}

function testUnaryLimits(start: StartListener): void {
  const { serveUnary } = useHandlers(start);

  it.each(['receiveBytesMax', 'sendBytesMax'] as const)(
    'accepts a message of exactly %s, and fails larger ones with RESOURCE_EXHAUSTED',
    async (bound) => {
      const { client } = await serveUnary(echo, { [bound]: 1000 });
      const codes: number[] = [];
      for (const length of [1000, 1001, 100_000]) {
        codes.push((await client.call(PATH, new Uint8Array(length))).code);
      }
      expect(codes).toEqual([status.OK, status.RESOURCE_EXHAUSTED, status.RESOURCE_EXHAUSTED]);
    },
  );

  it('passes the request ID to the handler unless it is too long', async () => {
    const seen: string[] = [];
    const { client } = await serveUnary((request, call) => {
      seen.push(call.requestId);
      call.reply(request);
    });
    const longest = 'x'.repeat(128);
    const callWith = (fields: Record<string, string>) => client.call(PATH, bytes(), null, fields);
    await callWith({});
    await callWith({ [REQUEST_ID_HEADER]: longest });
    // An overlong ID is ignored. It may come from the client, and an error would make the proxy fail open.
    await callWith({ [REQUEST_ID_HEADER]: `${longest}x` });
    expect(seen).toEqual(['', longest, '']);
  });

  it('provides the requested headers and the address of the caller', async () => {
    const seen: unknown[] = [];
    const handler: UnaryHandler = (_request, call) => {
      seen.push([
        call.header?.('x-asked'),
        call.endpoints?.remoteAddress,
        call.endpoints?.remotePort,
      ]);
      call.reply(bytes());
    };
    const { client } = await serveUnary(handler, {
      exposedHeaders: new Set(['x-asked', 'x-away']),
    });
    await client.call(PATH, bytes(), null, { 'x-asked': 'one', 'x-other': 'two' });
    await client.call(PATH, bytes(), null, { 'x-other': 'two' });
    expect(seen).toEqual([
      ['one', '127.0.0.1', expect.any(Number)],
      ['', '127.0.0.1', expect.any(Number)],
    ]);
  });
}

function testStreams(start: StartListener): void {
  const { serveStream } = useHandlers(start);

  it('sends messages as they come and ends with OK', async () => {
    const { client } = await serveStream((request, call) => {
      call.send(Uint8Array.from(request));
      call.send(bytes(2));
      call.end(GrpcStatus.OK, '');
      call.send(bytes(3));
      call.end(GrpcStatus.UNKNOWN, 'too late');
    });
    const feed = client.stream(PATH, bytes(1));
    expect([...(await feed.next())]).toEqual([1]);
    expect([...(await feed.next())]).toEqual([2]);
    expect((await feed.ended).code).toBe(status.OK);
  });

  it.each([
    ['immediately', false],
    ['after a message', true],
  ])('ends %s with the status from the handler', async (_name, sends) => {
    const { client } = await serveStream((_request, call) => {
      if (sends) call.send(bytes(1));
      call.end(GrpcStatus.RESOURCE_EXHAUSTED, 'full');
    });
    const feed = client.stream(PATH, bytes());
    expect(await feed.ended).toEqual({ code: status.RESOURCE_EXHAUSTED, text: 'full' });
  });

  it('reports a cancellation once, also to listeners that are added later', async () => {
    let closes = 0;
    let open: StreamCall | null = null;
    const closed = Promise.withResolvers<void>();
    const { client } = await serveStream((request, call) => {
      open = call;
      call.send(Uint8Array.from(request));
      call.onClose(() => {
        closes += 1;
        closed.resolve();
      });
    });
    const feed = client.stream(PATH, bytes(1));
    await feed.next();
    feed.cancel();
    await closed.promise;
    const call = open as unknown as StreamCall;
    call.send(bytes(2));
    call.end(GrpcStatus.OK, '');
    let wasLateListenerCalled = false;
    call.onClose(() => {
      wasLateListenerCalled = true;
    });
    expect([closes, wasLateListenerCalled]).toEqual([1, true]);
  });

  it('becomes INTERNAL when its handler throws', async () => {
    const { client, logged } = await serveStream(() => {
      throw new Error('bug');
    });
    const feed = client.stream(PATH, bytes());
    expect(await feed.ended).toEqual({ code: status.INTERNAL, text: 'internal error' });
    expect(logged).toHaveLength(1);
  });

  it('is ended when its reader has fallen too far behind', async () => {
    const { client } = await serveStream((_request, call) => {
      for (let sent = 0; sent < BACKLOG.messages; sent += 1) {
        call.send(new Uint8Array(BACKLOG.bytes));
      }
    });
    const feed = client.stream(PATH, bytes());
    expect((await feed.ended).code).toBe(status.RESOURCE_EXHAUSTED);
  });
}
