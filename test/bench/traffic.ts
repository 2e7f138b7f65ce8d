/** Builds requests and matching limits files. */
import { create, toBinary } from '@bufbuild/protobuf';
import { RateLimitRequestSchema } from '../../src/gen/envoy/service/ratelimit/v3/rls_pb.ts';
import type { Traffic } from './scenario.ts';

export const DOMAIN = 'checkout';
/** Never reached, so every response is OK. */
export const LIMIT_PER_HOUR = 4_000_000_000;

/** Returns the key of a descriptor whose rule matches any value. */
export function freeKey(descriptor: number): string {
  return descriptor === 0 ? 'remote_address' : `header_${descriptor}`;
}

export function freeValue(descriptor: number, id: number): string {
  return `${descriptor}.${id >> 16}.${(id >> 8) & 255}.${id & 255}`;
}

/** Returns all distinct requests as protobuf. */
export function requestMessages({ descriptors, keys }: Traffic): Uint8Array[] {
  return Array.from({ length: keys }, (_, id) =>
    toBinary(
      RateLimitRequestSchema,
      create(RateLimitRequestSchema, {
        domain: DOMAIN,
        descriptors: Array.from({ length: descriptors }, (__, d) => ({
          entries: [{ key: freeKey(d), value: freeValue(d, id) }],
        })),
      }),
    ),
  );
}

/** Returns all distinct requests as proto3 JSON. */
export function requestsAsJson({ descriptors, keys }: Traffic) {
  return Array.from({ length: keys }, (_, id) => ({
    domain: DOMAIN,
    descriptors: Array.from({ length: descriptors }, (__, d) => ({
      entries: [{ key: freeKey(d), value: freeValue(d, id) }],
    })),
  }));
}

export function buildLimitsFile({ descriptors, rules, algorithm }: Traffic): string {
  const limit = `rate_limit: { unit: hour, requests_per_unit: ${LIMIT_PER_HOUR}, algorithm: ${algorithm} }`;
  const lines = Array.from({ length: rules }, (_, i) => {
    const entry =
      i < descriptors ? `key: ${freeKey(i)}` : `key: tenant, value: customer-${i - descriptors}`;
    return `  - { ${entry}, ${limit} }`;
  });
  return `domain: ${DOMAIN}\ndescriptors:\n${lines.join('\n')}\n`;
}
