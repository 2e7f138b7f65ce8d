/** How a node matches a request's entry. */
export const NodeKind = {
  /** The values are equal. */
  LITERAL: 0,
  /** The node's value contains `*`. */
  VALUE_WILDCARD: 1,
  /** The node's key contains `*`. The pattern is matched against `key_value`. */
  KEY_WILDCARD: 2,
  /** The node has no value and matches any value that no sibling matches. */
  DEFAULT: 3,
  /** The value matches one of the node's `values`, which may be wildcards. */
  LIST: 4,
  /** The value is an address in one of the node's networks. */
  CIDR: 5,
} as const;
export type NodeKind = (typeof NodeKind)[keyof typeof NodeKind];
