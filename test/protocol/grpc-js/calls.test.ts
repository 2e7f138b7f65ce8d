import { Metadata } from '@grpc/grpc-js';
import { expect, it } from 'vitest';
import { GrpcJsUnaryCall } from '../../../src/protocol/grpc-js/calls.ts';

type Parameters = ConstructorParameters<typeof GrpcJsUnaryCall>;

it('copies a response, because the handler may reuse its bytes before grpc-js serializes them', () => {
  const replies: unknown[] = [];
  const call = { metadata: new Metadata(), getDeadline: () => Number.POSITIVE_INFINITY };
  const unary = new GrpcJsUnaryCall(call as Parameters[0], (_error, reply) => replies.push(reply));
  const bytes = Uint8Array.of(1, 2, 3);
  unary.reply(bytes);
  bytes.fill(9);
  expect(replies).toEqual([Buffer.of(1, 2, 3)]);
});
