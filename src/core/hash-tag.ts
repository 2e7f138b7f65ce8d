/**
 * Returns a suffix for keys derived from `key`, which puts them in the same Redis Cluster slot as `key`. The suffix is
 * empty if `key` has its own hash tag. Stored key names contain the suffix, so its format must not change.
 */
export function formatHashTag(key: string): string {
  return key.includes('{') ? '' : `{${key}}`;
}
