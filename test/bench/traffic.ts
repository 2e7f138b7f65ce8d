/** The benchmark's requests and their limits file. */
import type { JsonObject } from '@bufbuild/protobuf';
import { readCodeBlock } from '../support/docs/code-blocks.ts';

/** The keys of a request's descriptors, in order. Every request has the first. */
export const KEYS = ['remote_address', 'header_1', 'header_2'] as const;

const UNREACHED = 4_000_000_000;

/** What a row has instead of separate fixed windows. */
export type LimitKind = 'token_bucket' | 'sliding_window' | 'all_or_nothing' | 'customer_guide';

/**
 * The limits are never reached. Their window is long, because a reset would spoil the round in which it happens. With an
 * algorithm they are lower, because a token bucket that refills between two requests would expire.
 */
export function formatLimits(kind?: LimitKind): string {
  if (kind === 'customer_guide') {
    const limits = readCodeBlock('guides/customer-limits.md', 'customer_key:');
    return limits.replaceAll(/(?<=requests_per_unit: )\d+/g, String(UNREACHED));
  }
  const isFixed = kind === undefined || kind === 'all_or_nothing';
  const limit = isFixed ? UNREACHED : `10000, algorithm: ${kind}`;
  const rules = KEYS.map(
    (key) => `  - { key: ${key}, rate_limit: { unit: day, requests_per_unit: ${limit} } }\n`,
  );
  const charge = kind === 'all_or_nothing' ? 'charge: all_or_nothing\n' : '';
  return `domain: checkout\n${charge}descriptors:\n${rules.join('')}`;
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

/** Returns the requests that the customer guide's Envoy configuration sends for `values` customers. */
export function buildCustomerRequests(values: number): JsonObject[] {
  return Array.from({ length: values }, (_, id) => {
    const customer = { key: 'customer', value: `customer-${id}` };
    const meter = { key: 'meter', value: 'requests' };
    return {
      domain: 'shop',
      descriptors: [{ entries: [customer, meter] }, { entries: [customer] }],
    };
  });
}
