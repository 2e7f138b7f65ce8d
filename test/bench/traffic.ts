/** The benchmark's requests and their limits file. */
import type { JsonObject } from '@bufbuild/protobuf';

/** The keys of a request's descriptors, in order. Every request has the first. */
export const KEYS = ['remote_address', 'header_1', 'header_2'] as const;

export type Algorithm = 'token_bucket' | 'sliding_window';

/**
 * The limits are never reached. Their window is long, because a reset would spoil the round in which it happens. With an
 * algorithm they are lower, because a token bucket that refills between two requests would expire.
 */
export function formatLimits(algorithm?: Algorithm): string {
  const limit = algorithm === undefined ? '4000000000' : `10000, algorithm: ${algorithm}`;
  const rules = KEYS.map(
    (key) => `  - { key: ${key}, rate_limit: { unit: day, requests_per_unit: ${limit} } }\n`,
  );
  return `domain: checkout\ndescriptors:\n${rules.join('')}`;
}

/** Returns `values` requests as proto3 JSON. No two of them share a counter. */
export function buildRequests(descriptors: number, values: number): JsonObject[] {
  return Array.from({ length: values }, (_, id) => ({
    domain: 'checkout',
    descriptors: KEYS.slice(0, descriptors).map((key, index) => ({
      entries: [{ key, value: `${index}.${id >> 16}.${(id >> 8) & 255}.${id & 255}` }],
    })),
  }));
}
