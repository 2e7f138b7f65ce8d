/** Benchmarks the codec with a one-descriptor request and its response. */
import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import { Unit } from '../../src/core/rules/unit.ts';
import { Check } from '../../src/core/verdict/check.ts';
import { RateLimitRequestSchema } from '../../src/gen/envoy/service/ratelimit/v3/rls_pb.ts';
import { decodeRateLimitRequest } from '../../src/wire/rls/decode-request.ts';
import { encodeRateLimitResponse } from '../../src/wire/rls/encode-response.ts';
import { response, rule } from '../wire/rls/responses.ts';
import { measureCpuNs } from './stopwatch.ts';

const KEYS = 1000;

function requests(): Uint8Array[] {
  return Array.from({ length: KEYS }, (_, id) => {
    const entries = [{ key: 'remote_address', value: `10.0.${id >> 8}.${id & 255}` }];
    const init = { domain: 'checkout', descriptors: [{ entries }] };
    return Buffer.from(toBinary(RateLimitRequestSchema, create(RateLimitRequestSchema, init)));
  });
}

/** Returns CPU nanoseconds per request. */
export function measureDecode(): number {
  const messages = requests();
  return measureCpuNs(KEYS, () => {
    for (const message of messages) decodeRateLimitRequest(message);
  });
}

/** Like `measureDecode`, with the generated decoder. */
export function measureGeneratedDecode(): number {
  const messages = requests();
  return measureCpuNs(KEYS, () => {
    for (const message of messages) fromBinary(RateLimitRequestSchema, message);
  });
}

/** Returns CPU nanoseconds per response. */
export function measureEncode(): number {
  const responses = Array.from({ length: KEYS }, (_, id) => {
    const check = new Check();
    check.rule = rule({ requestsPerUnit: 4_000_000_000, unit: Unit.HOUR });
    check.remaining = id;
    check.resetMs = id * 3000;
    return response({ statuses: [check] });
  });
  return measureCpuNs(KEYS, () => {
    for (const message of responses) encodeRateLimitResponse(message);
  });
}
