/** Says why a block by value may miss the client that the operator means. Any text is a valid value, so the API accepts it. */
import { MASKED_KEY } from '../../core/envoy-addresses.ts';
import { parseNetwork, parseWideNetwork } from '../../core/rules/networks.ts';
import { parseDescriptor } from '../../core/rules/parse-descriptor.ts';
import { ruleApi } from '../api.ts';

/** Never rejects, because a failed check must not fail the block. */
export async function warnAboutValue(domain: string, value: string): Promise<string[]> {
  // Base64 has `=` only at its end.
  if (/=[^=]/.test(value))
    return [`only a value that is exactly '${value}' matches: enter the value without its key`];
  if (parseNetwork(value) === null || domain === '*' || value.includes('/')) return [];
  const found = await ruleApi.findDescriptors({ domain, search: value }).catch(() => null);
  const masked = found?.descriptors
    .filter(({ counters }) => counters.some(({ used = 0 }) => used > 0))
    .flatMap(({ descriptor }) => parseDescriptor(descriptor)?.entries ?? [])
    .find((entry) => entry.key === MASKED_KEY && parseWideNetwork(entry.value) !== null);
  if (masked === undefined) return [];
  return [
    `Envoy sends this address as ${masked.value}, which the block misses: enter that network`,
  ];
}
