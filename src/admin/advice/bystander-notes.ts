/** Says who else a change of one descriptor reaches. */

import { sharesCounter } from '../../core/counting/shared-counter.ts';
import { ADDRESS_KEY, formatAddress, isIPv4, MASKED_KEY } from '../../core/envoy-addresses.ts';
import { formatInteger } from '../../core/format-count.ts';
import type { DomainRules } from '../../core/rules/domain-rules.ts';
import { findLastAddress, type Network, parseWideNetwork } from '../../core/rules/networks.ts';
import type { Entries } from '../../core/rules/request.ts';

const ADDRESS_BITS = 128;

/** Formats as `from 192.0.2.0 to 192.0.2.255`. */
export function formatRange(network: Network): string {
  return `from ${formatAddress(network)} to ${formatAddress(findLastAddress(network))}`;
}

/** An operator who has searched for one address lands on the network that Envoy masks it to. */
export function describeBlockedNetwork(entries: Entries): string[] {
  const masked = entries.findLast(({ key }) => key === MASKED_KEY);
  const network = parseWideNetwork(masked?.value ?? '');
  // Envoy Gateway sends the network of a rule, and then the one address.
  if (network === null || entries.some(({ key }) => key === ADDRESS_KEY)) return [];
  const addresses = isIPv4(network)
    ? `${formatInteger(2 ** (ADDRESS_BITS - network.bits))} addresses,`
    : 'every address';
  return [`the block covers ${addresses} ${formatRange(network)}`];
}

export function describeSharedCredit(rules: DomainRules | undefined, entries: Entries): string[] {
  if (rules === undefined || !sharesCounter(rules, entries)) return [];
  return ['other values share this counter through share_threshold, and get the quota back too'];
}
