/** Extracts the rate limit service's address and the descriptors from gateway manifests. */
import type { Manifest } from './kubernetes-tools.ts';

/** `value` is absent if it comes from the request. */
export interface GatewayEntry {
  readonly key: string;
  readonly value?: string;
}

/** Finds every list of actions that produces a descriptor, in any supported gateway's syntax. */
export function findDescriptors(object: unknown): GatewayEntry[][] {
  if (typeof object !== 'object' || object === null) return [];
  const nested = Object.values(object).flatMap(findDescriptors);
  if (!Array.isArray(object) || object.length === 0) return nested;
  const entries = object.map(toEntry).filter((entry) => entry !== null);
  return entries.length === object.length ? [entries] : nested;
}

function toEntry(action: Manifest | string): GatewayEntry | null {
  if (typeof action === 'string') return null;
  if (action['type'] === 'RemoteAddress') return { key: 'remote_address' };
  if (action['type'] === 'Header') return { key: action['header'] };
  if (action['type'] === 'Generic') return action['generic'];
  if ('remoteAddress' in action || 'remote_address' in action) return { key: 'remote_address' };
  const header = action['requestHeader'] ?? action['request_headers'];
  if (header !== undefined)
    return { key: header.descriptorKey ?? header.descriptor_key ?? header.key };
  const fixed = action['genericKey'] ?? action['generic_key'];
  if (fixed === undefined) return null;
  return { key: fixed.descriptor_key ?? fixed.key, value: fixed.descriptor_value ?? fixed.value };
}

/** Returns addresses as `name.namespace:port`. */
export function findServiceAddresses({ kind, metadata, spec }: Manifest): string[] {
  const toAddress = ({ name, port }: Manifest): string => `${name}.${metadata.namespace}:${port}`;
  if (kind === 'ExtensionService') return spec.services.map(toAddress);
  if (kind === 'GatewayExtension') return [toAddress(spec.rateLimit.grpcService.backendRef)];
  if (kind === 'RateLimitService') return [spec.service];
  const text = JSON.stringify(spec ?? {});
  return [
    ...text.matchAll(/outbound\|(?<port>\d+)\|\|(?<name>[\w-]+\.[\w-]+)\.svc/g),
    ...text.matchAll(/"address":"(?<name>[\w-]+\.[\w-]+)\.svc[^"]*","port_value":(?<port>\d+)/g),
  ].map(({ groups }) => `${groups?.['name']}:${groups?.['port']}`);
}
