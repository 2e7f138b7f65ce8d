/** The limits and traffic of a shop with anonymous visitors and billed customers. */
import type { startReplica } from '../../support/replica-pair.ts';

export const SHOP = `domain: shop
descriptors:
  - { key: address, rate_limit: { unit: year, requests_per_unit: 100 } }
  - key: customer
    rate_limit: { name: yearly, unit: year, requests_per_unit: 100000, keep_periods: 1 }
`;

/** Below the default of REQUEST_DESCRIPTORS_MAX. */
const ADDRESSES_PER_REQUEST = 250;

/** Yields `/json` bodies with one hit for each of `count` addresses. */
export function* generateVisits(count: number): Generator<string> {
  for (let first = 0; first < count; first += ADDRESSES_PER_REQUEST) {
    const descriptors = Array.from({ length: ADDRESSES_PER_REQUEST }, (_, offset) => {
      const index = first + offset;
      const value = `10.${index >> 16}.${(index >> 8) & 255}.${index & 255}`;
      return { entries: [{ key: 'address', value }] };
    });
    yield JSON.stringify({ domain: 'shop', descriptors });
  }
}

/** Returns the allowed hits that `weir usage` lists for a customer. */
export async function readBill(
  replica: Awaited<ReturnType<typeof startReplica>>,
  descriptor: string,
): Promise<number> {
  const [, ...lines] = await replica.weir('usage', 'shop', '--limit', 'yearly', '--json');
  const json = lines.filter((line) => !line.startsWith('weir:')).join('\n');
  const usages: { descriptor: string; allowed: number }[] = JSON.parse(json).usages ?? [];
  return usages.find((usage) => usage.descriptor === descriptor)?.allowed ?? 0;
}
