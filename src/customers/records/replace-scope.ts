/** Which of a domain's records a replacing import owns, and therefore removes if it does not list them. */
import { parseDescriptor } from '../../core/rules/parse-descriptor.ts';
import { parseCustomerRecord } from './customer-record.ts';

export interface ReplaceScope {
  /** The owned kinds of descriptor, each as `formatKeys` returns it. An empty list owns all kinds. */
  readonly keys: readonly string[];
  /** Leaves blocked customers alone, because the import says nothing about blocks. */
  readonly keepsBlocks: boolean;
}

export const WHOLE_DOMAIN: ReplaceScope = { keys: [], keepsBlocks: false };

/** Returns why an unlisted record stays, or null if the import removes it. */
export function findKeepReason(
  { keys, keepsBlocks }: ReplaceScope,
  descriptor: string,
  text: string,
): 'otherKeys' | 'blocked' | null {
  if (keys.length > 0 && !keys.includes(formatKeys(descriptor))) return 'otherKeys';
  return keepsBlocks && parseCustomerRecord(text)?.isBlocked === true ? 'blocked' : null;
}

/** Returns `customer,path` for `customer=acme,path=/a`. */
export function formatKeys(descriptor: string): string {
  return (parseDescriptor(descriptor)?.entries ?? []).map(({ key }) => key).join(',');
}
