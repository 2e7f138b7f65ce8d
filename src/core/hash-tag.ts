/**
 * Returns the suffix that puts a key derived from `key` in the same Redis Cluster slot. The suffix is empty if `key`
 * has its own hash tag. It is part of stored key names, so it must not change.
 */
export function formatHashTag(key: string): string {
  return key.includes('{') ? '' : `{${key}}`;
}
