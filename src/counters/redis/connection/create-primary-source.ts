import { SlotOwnerSource } from '../cluster/slot-owner-source.ts';
import type { ResolvedRedisOptions } from '../redis-options.ts';
import { SentinelSource } from '../sentinel/sentinel-source.ts';
import { FixedPrimary, type PrimarySource } from './primary-source.ts';

type DiscoveryOptions = Pick<
  ResolvedRedisOptions,
  'address' | 'username' | 'password' | 'authFile' | 'iam' | 'tls' | 'monotonic'
>;

export function createPrimarySource(options: DiscoveryOptions): PrimarySource {
  const { address, username, password, authFile, iam, tls, monotonic } = options;
  const server = { username, password, authFile, iam, tls };
  if ('sentinels' in address) return new SentinelSource({ address, server, monotonic });
  if ('slot' in address) return new SlotOwnerSource({ address, server, monotonic });
  return new FixedPrimary(address);
}
