/**
 * Parses and formats IP networks, and finds the most specific network that contains an address.
 *
 * An address is a string of eight 16-bit characters. IPv4 addresses are stored as IPv4-mapped IPv6 addresses
 * (::ffff:a.b.c.d), so every notation of an address gives the same string.
 */

const ADDRESS_BITS = 128;
/** The IPv4-mapped prefix is ::ffff:0:0/96. */
const IPV4_PREFIX_BITS = 96;
const IPV4_PREFIX = '\0\0\0\0\0\uffff';
/** Clients can send text of any length, so text longer than this is rejected before parsing. */
const TEXT_LENGTH_MAX = 64;
const PREFIX_LENGTH_PATTERN = /^(?:0|[1-9]\d{0,2})$/;

export interface Network {
  readonly address: string;
  /** The prefix length, out of 128. */
  readonly bits: number;
}

/** Parses `10.1.2.3`, `10.0.0.0/8` or `2001:db8::/32`, and returns null for anything else. Host bits may be set. */
export function parseNetwork(text: string): Network | null {
  if (text.length > TEXT_LENGTH_MAX) return null;
  const slash = text.indexOf('/');
  const address = parseAddress(slash < 0 ? text : text.slice(0, slash));
  if (address === null) return null;
  if (slash < 0) return { address, bits: ADDRESS_BITS };
  const length = text.slice(slash + 1);
  const bits = Number(length) + (text.includes(':') ? 0 : IPV4_PREFIX_BITS);
  return PREFIX_LENGTH_PATTERN.test(length) && bits <= ADDRESS_BITS ? { address, bits } : null;
}

/** Like `parseNetwork`, but returns null for a single address, and if host bits are set. */
export function parseWideNetwork(text: string): Network | null {
  const network = text.includes('/') ? parseNetwork(text) : null;
  if (network === null || network.bits === ADDRESS_BITS) return null;
  return takePrefix(network.address, network.bits).padEnd(8, '\0') === network.address
    ? network
    : null;
}

export function findLastAddress({ address, bits }: Network): Network {
  const codes = Array.from(
    { length: 8 },
    (_, index) =>
      address.charCodeAt(index) | (0xffff >> Math.min(16, Math.max(0, bits - 16 * index))),
  );
  return { address: String.fromCharCode(...codes), bits: ADDRESS_BITS };
}

/** Returns the canonical form, with the prefix length and without host bits. */
export function formatNetwork({ address, bits }: Network): string {
  const prefix = takePrefix(address, bits).padEnd(8, '\0');
  const codes = Array.from({ length: 8 }, (_, index) => prefix.charCodeAt(index));
  if (isIPv4(address) && bits >= IPV4_PREFIX_BITS) {
    const bytes = codes.slice(6).flatMap((code) => [code >> 8, code & 255]);
    return `${bytes.join('.')}/${bits - IPV4_PREFIX_BITS}`;
  }
  const groups = codes.map((code) => code.toString(16)).join(':');
  return `${groups.replace(/(?:^|:)0(?::0)+(?::|$)/, '::')}/${bits}`;
}

/** A longest-prefix-match table. A search costs one map lookup for each distinct prefix length. */
export class NetworkTable<T> {
  /** Sorted longest first. */
  readonly #tablesByLength: { readonly bits: number; readonly byPrefix: Map<string, T> }[] = [];

  get isEmpty(): boolean {
    return this.#tablesByLength.length === 0;
  }

  add({ address, bits }: Network, value: T): void {
    let table = this.#tablesByLength.find((entry) => entry.bits === bits);
    if (table === undefined) {
      table = { bits, byPrefix: new Map() };
      this.#tablesByLength.push(table);
      this.#tablesByLength.sort((a, b) => b.bits - a.bits);
    }
    table.byPrefix.set(takePrefix(address, bits), value);
  }

  /** Returns the removed value. */
  remove({ address, bits }: Network): T | undefined {
    const index = this.#tablesByLength.findIndex((table) => table.bits === bits);
    const byPrefix = this.#tablesByLength[index]?.byPrefix;
    const value = byPrefix?.get(takePrefix(address, bits));
    byPrefix?.delete(takePrefix(address, bits));
    if (byPrefix?.size === 0) this.#tablesByLength.splice(index, 1);
    return value;
  }

  /** Returns the value of the most specific network that contains the address or network `text`, or null. */
  find(text: string, accepts?: (value: T) => boolean): T | null {
    const network = parseNetwork(text);
    if (network === null) return null;
    // `::/0` matches all IPv6 addresses but no IPv4 address.
    const bitsMin = isIPv4(network.address) ? IPV4_PREFIX_BITS : 0;
    for (const { bits, byPrefix } of this.#tablesByLength) {
      if (bits < bitsMin) break;
      if (bits > network.bits) continue;
      const found = byPrefix.get(takePrefix(network.address, bits));
      if (found !== undefined && accepts?.(found) !== false) return found;
    }
    return null;
  }

  /** Returns the distinct values. */
  values(): Iterable<T> {
    const distinct = new Set<T>();
    for (const { byPrefix } of this.#tablesByLength)
      for (const value of byPrefix.values()) distinct.add(value);
    return distinct;
  }
}

function isIPv4(address: string): boolean {
  return address.startsWith(IPV4_PREFIX);
}

function takePrefix(address: string, bits: number): string {
  const fullGroups = address.slice(0, bits >> 4);
  const extraBits = bits & 15;
  if (extraBits === 0) return fullGroups;
  return (
    fullGroups + String.fromCharCode(address.charCodeAt(bits >> 4) & (0xffff << (16 - extraBits)))
  );
}

function parseAddress(text: string): string | null {
  if (text.includes(':')) return parseIPv6(text);
  const groups = parseIPv4(text);
  return groups === null ? null : IPV4_PREFIX + groups;
}

/** Returns two 16-bit characters. Leading zeros are rejected, because some parsers read them as octal. */
function parseIPv4(text: string): string | null {
  let value = 0;
  let octet = -1;
  let dots = 0;
  for (let index = 0; index < text.length; index++) {
    const digit = text.charCodeAt(index) - 48;
    if (digit >= 0 && digit <= 9) {
      if (octet === 0) return null;
      octet = octet < 0 ? digit : octet * 10 + digit;
      if (octet > 255) return null;
    } else if (text[index] === '.' && octet >= 0 && dots < 3) {
      value = value * 256 + octet;
      octet = -1;
      dots += 1;
    } else return null;
  }
  if (dots < 3 || octet < 0) return null;
  return String.fromCharCode(value >> 8, ((value & 255) << 8) | octet);
}

/** Ignores a zone, as in `fe80::1%eth0`. */
function parseIPv6(text: string): string | null {
  const zone = text.indexOf('%');
  if (zone === text.length - 1) return null;
  const end = zone < 0 ? text.length : zone;
  let groups = '';
  /** The gap is `::`. -1 if there is none. */
  let groupsBeforeGap = -1;
  for (let index = 0; index < end;) {
    if (text.startsWith('::', index)) {
      if (groupsBeforeGap >= 0) return null;
      groupsBeforeGap = groups.length;
      index += 2;
      continue;
    }
    // A colon precedes every group except the first and the one after `::`.
    if (index > 0 && !(groupsBeforeGap === groups.length && text[index - 1] === ':')) {
      if (text[index] !== ':') return null;
      index += 1;
    }
    const next = findGroupEnd(text, index, end);
    const group =
      text[next] === '.' ? parseIPv4(text.slice(index, end)) : parseGroup(text, index, next);
    if (group === null) return null;
    groups += group;
    index = group.length === 2 ? end : next;
  }
  if (groupsBeforeGap < 0) return groups.length === 8 ? groups : null;
  if (groups.length > 7) return null;
  return (
    groups.slice(0, groupsBeforeGap) +
    '\0'.repeat(8 - groups.length) +
    groups.slice(groupsBeforeGap)
  );
}

function findGroupEnd(text: string, index: number, end: number): number {
  let next = index;
  while (next < end && parseHexDigit(text.charCodeAt(next)) >= 0) next += 1;
  return next;
}

/** Converts one to four hexadecimal digits to one character. */
function parseGroup(text: string, from: number, to: number): string | null {
  if (to === from || to - from > 4) return null;
  let value = 0;
  for (let index = from; index < to; index++)
    value = value * 16 + parseHexDigit(text.charCodeAt(index));
  return String.fromCharCode(value);
}

/** Returns -1 if the character is not a hexadecimal digit. */
function parseHexDigit(code: number): number {
  if (code >= 48 && code <= 57) return code - 48;
  const letter = code | 32;
  return letter >= 97 && letter <= 102 ? letter - 87 : -1;
}
