/** Recognizes blocked values that were meant as addresses, but would be matched as literal text. */

import { createInvalidError } from '../../core/operation-error.ts';
import { parseNetwork } from '../../core/rules/networks.ts';

/** Three or more numbers with dots, or anything that has a prefix length. */
const LIKE_ADDRESS = /^(?:\d+(?:\.\d+){2,}\.?|(?:[\d.]+|[\da-f]*:[\da-f:]*)\/\d+)$/i;

/** Throws if the value is a list of addresses, because the block would cover none of them. */
export function checkSingleAddress(value: string): void {
  const addresses = splitList(value).filter((part) => parseNetwork(part) !== null);
  if (addresses.length > 1)
    throw createInvalidError(
      `'${value}' has several addresses, but a block takes one value: block one address or network at a time`,
    );
}

/** `value` must not be a valid address or network. Any text can be a client's ID, so this is no error. */
export function warnAboutAddressForm(value: string): string[] {
  const [part = '', other] = splitList(value);
  if (other !== undefined || !(LIKE_ADDRESS.test(part) || parseNetwork(part) !== null)) return [];
  return [
    `'${value}' is not a valid ${part.includes('/') ? 'network' : 'address'}, so the block matches only this exact text: write it like 192.0.2.7 or 192.0.2.0/24, without leading zeros`,
  ];
}

function splitList(value: string): string[] {
  return value.split(/[\s,;]+/).filter(Boolean);
}
