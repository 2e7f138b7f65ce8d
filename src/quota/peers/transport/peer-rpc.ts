/** Defines the peer service's methods for grpc-js: each method's path and codecs. */
import { type DescMessage, fromBinary, type MessageShape, toBinary } from '@bufbuild/protobuf';
import {
  ExchangeRequestSchema,
  ExchangeResponseSchema,
  LeaseRequestSchema,
  LeaseResponseSchema,
  PeerService,
  SpendRequestSchema,
  SpendResponseSchema,
} from '../../../gen/weir/peer/v1/peer_pb.ts';

/**
 * The largest messages are a lease request for 1,024 counters with the longest names (about 600 KiB) and a Raft append
 * (256 KiB of entries).
 */
export const MESSAGE_BYTES_MAX = 1024 * 1024;

export interface Codec<T> {
  readonly toBytes: (message: T) => Buffer;
  readonly fromBytes: (bytes: Buffer) => T;
}

export interface Method<Request, Response> {
  readonly path: string;
  readonly request: Codec<Request>;
  readonly response: Codec<Response>;
}

export const EXCHANGE = defineMethod('Exchange', ExchangeRequestSchema, ExchangeResponseSchema);
export const LEASE = defineMethod('Lease', LeaseRequestSchema, LeaseResponseSchema);
export const SPEND = defineMethod('Spend', SpendRequestSchema, SpendResponseSchema);

function defineMethod<RequestSchema extends DescMessage, ResponseSchema extends DescMessage>(
  name: string,
  request: RequestSchema,
  response: ResponseSchema,
): Method<MessageShape<RequestSchema>, MessageShape<ResponseSchema>> {
  const path = `/${PeerService.typeName}/${name}`;
  return { path, request: createCodec(request), response: createCodec(response) };
}

function createCodec<D extends DescMessage>(schema: D): Codec<MessageShape<D>> {
  return {
    toBytes: (message) => {
      const { buffer, byteOffset, byteLength } = toBinary(schema, message);
      return Buffer.from(buffer, byteOffset, byteLength);
    },
    fromBytes: (bytes) => fromBinary(schema, bytes),
  };
}
