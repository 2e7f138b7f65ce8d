/** Uses reflection as tools do: lists the services, then fetches the files that describe one. */
import {
  create,
  createFileRegistry,
  type DescService,
  fromBinary,
  toBinary,
} from '@bufbuild/protobuf';
import {
  type FileDescriptorProto,
  FileDescriptorProtoSchema,
  FileDescriptorSetSchema,
} from '@bufbuild/protobuf/wkt';
import { Client, type ClientDuplexStream, credentials } from '@grpc/grpc-js';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import {
  type ServerReflectionRequest,
  ServerReflectionRequestSchema,
  type ServerReflectionResponse,
  ServerReflectionResponseSchema,
} from '../../../src/gen/grpc/reflection/v1/reflection_pb.ts';
import { GrpcJsServer } from '../../../src/protocol/grpc-js/grpc-js-server.ts';
import { handleReflection, REFLECTION_METHODS } from '../../../src/protocol/handlers/reflection.ts';
import { NativeServer } from '../../../src/protocol/native/native-server.ts';
import type { RpcServer } from '../../../src/protocol/rpc-server.ts';
import { ENDLESS_GRACE_MS } from '../../support/waiting.ts';
import { createListenerOptions } from '../listener-options.ts';

const options = createListenerOptions({
  bidiStreaming: new Map(REFLECTION_METHODS.map((path) => [path, handleReflection])),
});
const identity = (bytes: Buffer): Buffer => bytes;

type Query = ServerReflectionRequest['messageRequest'];
const listAll: Query = { case: 'listServices', value: '' };

function encodeQuery(messageRequest: Query): Buffer {
  const request = create(ServerReflectionRequestSchema, { messageRequest });
  return Buffer.from(toBinary(ServerReflectionRequestSchema, request));
}

describe.each([
  ['native', () => new NativeServer({ ...options, tls: null })],
  ['grpc-js', () => new GrpcJsServer(options)],
])('on the %s listener', (_name, makeServer) => {
  let server: RpcServer;
  let client: Client;

  beforeEach(async () => {
    server = makeServer();
    client = new Client(`127.0.0.1:${await server.listen()}`, credentials.createInsecure());
  });
  afterEach(async () => {
    client.close();
    await server.drain(0);
  });

  const open = (path: string): ClientDuplexStream<Buffer, Buffer> =>
    client.makeBidiStreamRequest(path, identity, identity);

  /** Sends each query after the previous response, then ends the stream. */
  async function sendQueries(
    path: string,
    queries: readonly Query[],
  ): Promise<ServerReflectionResponse[]> {
    const call = open(path);
    const responses: ServerReflectionResponse[] = [];
    const next = (): void => {
      const messageRequest = queries[responses.length];
      if (messageRequest === undefined) call.end();
      else call.write(encodeQuery(messageRequest));
    };
    next();
    for await (const bytes of call) {
      responses.push(fromBinary(ServerReflectionResponseSchema, bytes as Buffer));
      next();
    }
    return responses;
  }

  const findService = (reply: ServerReflectionResponse | undefined): DescService | undefined => {
    const response = reply?.messageResponse;
    if (response?.case !== 'fileDescriptorResponse') return undefined;
    const file = response.value.fileDescriptorProto.map(
      (bytes): FileDescriptorProto => fromBinary(FileDescriptorProtoSchema, bytes),
    );
    // A descriptor set lists imports first.
    const set = create(FileDescriptorSetSchema, { file: file.reverse() });
    return createFileRegistry(set).getService('envoy.service.ratelimit.v3.RateLimitService');
  };

  test.each(REFLECTION_METHODS)('%s lists and describes the services', async (path) => {
    const method = 'envoy.service.ratelimit.v3.RateLimitService.ShouldRateLimit';
    const [list, file, symbol, missing] = await sendQueries(path, [
      listAll,
      { case: 'fileByFilename', value: 'envoy/service/ratelimit/v3/rls.proto' },
      { case: 'fileContainingSymbol', value: method },
      { case: 'fileContainingSymbol', value: 'nobody.knows' },
    ]);
    expect(list?.messageResponse).toMatchObject({
      case: 'listServicesResponse',
      value: {
        service: [
          { name: 'envoy.service.ratelimit.v3.RateLimitService' },
          { name: 'grpc.health.v1.Health' },
          { name: 'grpc.reflection.v1.ServerReflection' },
        ],
      },
    });
    for (const reply of [file, symbol]) {
      expect(findService(reply)?.methods.map(({ name }) => name)).toEqual(['ShouldRateLimit']);
    }
    expect(missing?.messageResponse).toMatchObject({
      case: 'errorResponse',
      value: { errorCode: 5 },
    });
  });

  test('ends the call on a malformed message', async () => {
    const call = open(REFLECTION_METHODS[0] as string);
    call.write(Buffer.from([0xff]));
    await expect(call.toArray()).rejects.toMatchObject({ code: 3 });
  });

  test('ends the call on shutdown', async () => {
    const call = open(REFLECTION_METHODS[0] as string);
    call.write(encodeQuery(listAll));
    const iterator = call[Symbol.asyncIterator]();
    await iterator.next();
    const drained = server.drain(ENDLESS_GRACE_MS);
    await expect(iterator.next()).rejects.toMatchObject({ code: 14 });
    await drained;
  });
});
