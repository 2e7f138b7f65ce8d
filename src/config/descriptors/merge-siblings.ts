/**
 * Merges xDS sibling descriptors that have the same key and value. Envoy Gateway generates such duplicates when two
 * rules match the same client addresses. In a limits file, duplicates are an error.
 */
import { buildCompositeKey } from '../../core/rules/rule-node.ts';
import type { RateLimitDescriptor } from '../../gen/ratelimit/config/ratelimit/v3/rls_conf_pb.ts';

export function toCompositeKey({ key, value }: RateLimitDescriptor): string {
  return buildCompositeKey({ key, value });
}

/** Returns the name for messages. Envoy Gateway often repeats the key as the value, so a repeat is omitted. */
export function formatDescriptorName(descriptor: RateLimitDescriptor): string {
  return descriptor.key === descriptor.value ? descriptor.key : toCompositeKey(descriptor);
}

/** Merges at every level and preserves order. The first limit wins, and `warn` is called if others are dropped. */
export function mergeSiblings(
  descriptors: readonly RateLimitDescriptor[],
  warn: (path: string, message: string) => void,
  prefix = '',
): RateLimitDescriptor[] {
  const byName = new Map<string, [RateLimitDescriptor, ...RateLimitDescriptor[]]>();
  for (const descriptor of descriptors) {
    const name = toCompositeKey(descriptor);
    const group = byName.get(name);
    if (group === undefined) byName.set(name, [descriptor]);
    else group.push(descriptor);
  }
  return [...byName.values()].map((group) => {
    const withLimit = group.filter(({ rateLimit }) => rateLimit !== undefined);
    // The merged descriptor takes its settings, such as shadow mode, from the first one that has a limit.
    const winner = withLimit[0] ?? group[0];
    const path = prefix + formatDescriptorName(winner);
    if (withLimit.length > 1) {
      warn(
        path,
        `${withLimit.length} descriptors with this key and value have a limit: only the first limit applies`,
      );
    }
    const children = group.flatMap((sibling) => sibling.descriptors);
    return children.length === 0
      ? winner
      : { ...winner, descriptors: mergeSiblings(children, warn, `${path}.`) };
  });
}
