/** Names the ways in which a client can avoid a limit that is otherwise configured correctly. */
import type { DomainRules } from '../core/rules/domain-rules.ts';
import type { PredictedEntry } from './actions.ts';
import type { Message } from './message.ts';

const HEADER_EVASIONS: ReadonlyMap<string, string> = new Map([
  [
    ':path',
    ':path includes the query string, so adding ?x=1 misses an exact value or gets a new counter. Use a generic_key on a route of its own',
  ],
  [
    ':authority',
    ':authority keeps its case and port, so another spelling of the host evades the limit. Use a generic_key on the virtual host',
  ],
  [
    'x-forwarded-for',
    'clients can add to x-forwarded-for, and each value gets a new counter. Use the remote_address action',
  ],
]);

export function findEvasion(
  { key, action, header }: PredictedEntry,
  manager: Message | undefined,
  { requiredKeys }: DomainRules,
): string | undefined {
  if (action.includes('remote_address')) {
    if (
      manager === undefined ||
      manager.isTrue('use_remote_address') ||
      manager.has('original_ip_detection_extensions')
    )
      return undefined;
    return 'the address comes from x-forwarded-for, so a client that reaches Envoy directly can choose it. Set use_remote_address: true';
  }
  if (header === '' || header.startsWith(':') || HEADER_EVASIONS.has(header))
    return HEADER_EVASIONS.get(header);
  if (requiredKeys?.some((required) => required.key === key && !required.isOpen)) return undefined;
  return `a client that can omit or change ${header} evades the limit. Set the header during authentication`;
}
