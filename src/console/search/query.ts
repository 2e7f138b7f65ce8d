/** Reads the text that an operator types or pastes into the search box or a filter. */
import { parseNetwork } from '../../core/rules/networks.ts';

/** Splits off a leading domain, as in `shop acme`. `domain` is '' if the query names none. */
export function splitDomain(
  query: string,
  domains: readonly string[],
): { readonly domain: string; readonly text: string } {
  const [, domain = '', text = ''] = /^(\S+)\s+(.+)$/s.exec(query) ?? [];
  return domains.includes(domain) ? { domain, text } : { domain: '', text: query };
}

/** Removes the port and the brackets that logs add to an IP address. Any other text is unchanged. */
export function stripPort(text: string): string {
  const [, ipv6, ipv4] = /^(?:\[(.+)\](?::\d{1,5})?|([\d.]+):\d{1,5})$/.exec(text) ?? [];
  const address = ipv6 ?? ipv4 ?? '';
  return parseNetwork(address) === null ? text : address;
}

/** Returns the ID or address in pasted text. The overrides and the history print a block by value as `*=VALUE`. */
export function extractValue(text: string): string {
  return stripPort(text.replace(/^\*=(?=.)/, ''));
}
