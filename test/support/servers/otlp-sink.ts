/** OTLP trace collectors that record the spans they receive. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import type { TlsOptions } from 'node:tls';
import { Server, ServerCredentials, type ServerUnaryCall, type sendUnaryData } from '@grpc/grpc-js';

export interface ReceivedSpan {
  readonly traceId: string;
  readonly spanId: string;
  /** Empty for a root span. */
  readonly parentId: string;
  readonly name: string;
  readonly scope: string;
  readonly kind: number;
  readonly startNs: bigint;
  readonly endNs: bigint;
  /** 2 is an error. */
  readonly statusCode: number;
  readonly attributes: Readonly<Record<string, string | number>>;
  readonly resource: Readonly<Record<string, string | number>>;
}

export interface OtlpSink extends AsyncDisposable {
  readonly url: string;
  readonly spans: readonly ReceivedSpan[];
  /** Resolves when at least `count` spans have arrived. */
  received(count: number): Promise<readonly ReceivedSpan[]>;
}

/** `getStatus` returns the HTTP status for each export, or 0 to never respond. */
export async function startOtlpSink(
  getStatus = (): number => 200,
  tls?: TlsOptions,
): Promise<OtlpSink> {
  const spanLog = new SpanLog();
  const server = tls === undefined ? createServer() : createTlsServer(tls);
  server.keepAliveTimeout = 0;
  server.on('request', (request, response) => {
    const chunks: Buffer[] = [];
    request.on('data', (chunk: Buffer) => chunks.push(chunk));
    request.on('end', () => {
      const status = getStatus();
      if (request.url === '/v1/traces') spanLog.add(Buffer.concat(chunks));
      if (status !== 0)
        response.writeHead(status, { 'content-type': 'application/x-protobuf' }).end();
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return {
    url: `${tls === undefined ? 'http' : 'https'}://127.0.0.1:${(server.address() as AddressInfo).port}`,
    spans: spanLog.spans,
    received: (count) => spanLog.received(count),
    [Symbol.asyncDispose]: async () => {
      server.closeAllConnections();
      await new Promise((closed) => server.close(closed));
    },
  };
}

export async function startOtlpGrpcSink(): Promise<OtlpSink> {
  const spanLog = new SpanLog();
  const server = new Server();
  const identity = (message: Buffer): Buffer => message;
  const path = '/opentelemetry.proto.collector.trace.v1.TraceService/Export';
  const handleExport = (
    call: ServerUnaryCall<Buffer, Buffer>,
    callback: sendUnaryData<Buffer>,
  ): void => {
    spanLog.add(call.request);
    callback(null, Buffer.alloc(0));
  };
  server.register(path, handleExport, identity, identity, 'unary');
  const port = await new Promise<number>((resolve, reject) => {
    server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (error, bound) =>
      error === null ? resolve(bound) : reject(error),
    );
  });
  return {
    url: `http://127.0.0.1:${port}`,
    spans: spanLog.spans,
    received: (count) => spanLog.received(count),
    [Symbol.asyncDispose]: async () => server.forceShutdown(),
  };
}

class SpanLog {
  readonly spans: ReceivedSpan[] = [];
  readonly #waiters = new Set<() => void>();

  add(request: Buffer): void {
    this.spans.push(...decodeSpans(request));
    for (const check of this.#waiters) check();
  }

  received(count: number): Promise<readonly ReceivedSpan[]> {
    return new Promise((resolve) => {
      const check = (): void => {
        if (this.spans.length < count) return;
        this.#waiters.delete(check);
        resolve(this.spans);
      };
      this.#waiters.add(check);
      check();
    });
  }
}

/** Decodes an `opentelemetry.proto.collector.trace.v1.ExportTraceServiceRequest`. */
function decodeSpans(request: Buffer): ReceivedSpan[] {
  return new Message(request).messages(1).flatMap((resourceSpans) => {
    const resource = decodeAttributes(resourceSpans.messages(1)[0]?.messages(1));
    return resourceSpans.messages(2).flatMap((scopeSpans) => {
      const scope = scopeSpans.messages(1)[0]?.text(1) ?? '';
      return scopeSpans.messages(2).map((span) => ({
        traceId: span.bytes(1).toString('hex'),
        spanId: span.bytes(2).toString('hex'),
        parentId: span.bytes(4).toString('hex'),
        name: span.text(5),
        scope,
        kind: Number(span.number(6)),
        startNs: span.number(7),
        endNs: span.number(8),
        statusCode: Number(span.messages(15)[0]?.number(3) ?? 0),
        attributes: decodeAttributes(span.messages(9)),
        resource,
      }));
    });
  });
}

function decodeAttributes(pairs: readonly Message[] = []): Record<string, string | number> {
  return Object.fromEntries(
    pairs.map((pair) => {
      const value = pair.messages(2)[0] as Message;
      return [pair.text(1), value.has(3) ? Number(value.number(3)) : value.text(1)];
    }),
  );
}

/** A protobuf message whose fields are accessed by number. */
class Message {
  readonly #fields = new Map<number, (Buffer | bigint)[]>();

  constructor(bytes: Buffer) {
    let offset = 0;
    const varint = (): bigint => {
      let value = 0n;
      for (let shift = 0n; ; shift += 7n) {
        const byte = bytes.readUInt8(offset++);
        value |= BigInt(byte & 0x7f) << shift;
        if (byte < 0x80) return value;
      }
    };
    const take = (length: number): Buffer => bytes.subarray(offset, (offset += length));
    while (offset < bytes.length) {
      const tag = Number(varint());
      const values = this.#fields.get(tag >> 3) ?? [];
      this.#fields.set(tag >> 3, values);
      if ((tag & 7) === 0) values.push(varint());
      else if ((tag & 7) === 1) values.push(take(8).readBigUInt64LE());
      else if ((tag & 7) === 5) values.push(BigInt(take(4).readUInt32LE()));
      else values.push(take(Number(varint())));
    }
  }

  has(field: number): boolean {
    return this.#fields.has(field);
  }

  bytes(field: number): Buffer {
    return (this.#fields.get(field)?.[0] as Buffer | undefined) ?? Buffer.alloc(0);
  }

  text(field: number): string {
    return this.bytes(field).toString();
  }

  number(field: number): bigint {
    return (this.#fields.get(field)?.[0] as bigint | undefined) ?? 0n;
  }

  messages(field: number): Message[] {
    return (this.#fields.get(field) ?? []).map((bytes) => new Message(bytes as Buffer));
  }
}
