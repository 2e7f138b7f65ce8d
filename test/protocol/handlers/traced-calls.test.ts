/** Requests that are not traced must not pay for tracing. */
import { expect, test } from 'vitest';
import type { RequestTracer } from '../../../src/protocol/handlers/request-trace.ts';
import type { RateLimitHandlerOptions } from '../../../src/protocol/handlers/should-rate-limit.ts';
import { createTracedHandler } from '../../../src/protocol/handlers/traced-calls.ts';
import type { UnaryCall, UnaryHandler } from '../../../src/protocol/rpc-server.ts';

const OPTIONS = { decider: { decide: () => {} } } as unknown as RateLimitHandlerOptions;

test('passes an unsampled call to the plain handler unchanged', () => {
  const seen: unknown[] = [];
  const createdWith: RateLimitHandlerOptions[] = [];
  const createHandler = (options: RateLimitHandlerOptions): UnaryHandler => {
    createdWith.push(options);
    return (bytes, call) => seen.push(bytes, call);
  };
  const tracer: RequestTracer = {
    sample: () => null,
    finished: () => expect.unreachable('nothing is traced'),
  };
  const handler = createTracedHandler(createHandler, OPTIONS, tracer);
  const bytes = new Uint8Array(1);
  const call = {} as UnaryCall;
  handler(bytes, call);
  expect(seen[0]).toBe(bytes);
  expect(seen[1]).toBe(call);
  expect(createdWith).toEqual([OPTIONS]);
});
