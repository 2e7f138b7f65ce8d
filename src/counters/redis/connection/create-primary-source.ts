import { SlotOwnerSource } from '../cluster/slot-owner-source.ts';
import type { ResolvedRedisOptions } from '../redis-options.ts';
import { SentinelSource } from '../sentinel/sentinel-source.ts';
import { FixedPrimary, type PrimarySource } from './primary-source.ts';

export function createPrimarySource(options: ResolvedRedisOptions): PrimarySource {
  const { address, monotonic } = options;
  if ('sentinels' in address) return new SentinelSource({ address, server: options, monotonic });
  if ('slot' in address) return new SlotOwnerSource({ address, server: options, monotonic });
  return new FixedPrimary(address);
}
