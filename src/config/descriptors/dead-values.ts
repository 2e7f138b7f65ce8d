/** Finds the values of a descriptor that no request can match. */
import { SocketAddress } from 'node:net';
import { formatNetwork, parseNetwork } from '../../core/rules/networks.ts';
import {
  compileWildcard,
  isWildcard,
  matchesWildcard,
  type Wildcard,
} from '../../core/rules/wildcard.ts';

/** Each pattern is compared with only this many earlier siblings, so that a large file loads in linear time. */
const EARLIER_PATTERNS_MAX = 100;
const PATH_PARAMETER = /(?<=\/)(?:\{\w+\}|:[a-z]\w*)(?=\/|$)/gi;

export class DeadValues {
  /** The wildcard values so far, by parent and key. */
  readonly #patterns = new Map<string, Wildcard[]>();

  /** Returns a warning for each dead value. Call it once for each descriptor, with siblings in file order. */
  check(parent: string, key: string, values: readonly string[]): string[] {
    const warnings = values.flatMap(
      (value) => checkPath(key, value) ?? checkAddress(key, value) ?? [],
    );
    const patterns = values.filter(isWildcard);
    if (patterns.length === 0) return warnings;
    const earlier = this.#patterns.get(parent + key) ?? [];
    for (const pattern of patterns) {
      // Only a `*` can match the `*` in the later pattern, so a match covers everything that the later pattern matches.
      const wider = earlier.find((wildcard) => matchesWildcard(wildcard, pattern));
      if (wider !== undefined)
        warnings.push(
          `'${pattern}' never matches, because the earlier '${wider.pattern}' matches first: put the narrower pattern first`,
        );
    }
    earlier.push(...patterns.slice(0, EARLIER_PATTERNS_MAX - earlier.length).map(compileWildcard));
    this.#patterns.set(parent + key, earlier);
    return warnings;
  }
}

/** Under another key, such as `route`, a template is probably a constant that Envoy sends. */
function checkPath(key: string, value: string): string | null {
  if (!/(?:path|ur[il])$/i.test(key)) return null;
  const pattern = value.replace(PATH_PARAMETER, '*');
  return pattern === value
    ? null
    : `'${value}' never matches a request's path, because * is the only wildcard: use '${pattern}'`;
}

function checkAddress(key: string, value: string): string | null {
  const isMasked = key === 'masked_remote_address';
  if (!isMasked && (key !== 'remote_address' || value.includes('/'))) return null;
  const network = parseNetwork(value);
  if (network === null) return null;
  const [address = '', bits] = formatNetwork(network).split('/');
  const isIPv6 = address.includes(':');
  // Envoy forwards an IPv4-mapped address in that form.
  if (!isIPv6 && value.includes(':')) return null;
  const canonical = isIPv6 ? new SocketAddress({ address, family: 'ipv6' }).address : address;
  const sent = isMasked ? `${canonical}/${bits}` : canonical;
  return sent === value
    ? null
    : `'${value}' never matches, because Envoy writes it as '${sent}': use that value, or cidr`;
}
