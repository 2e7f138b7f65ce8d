/**
 * A uniform sample of clients that replicas can merge: those with the lowest hashes. A client's volume does not affect
 * its chance, and every replica picks the same clients. Replicas store the samples, so the hash must not change.
 */
import { hashClient } from './client-sample.ts';

/** Fewer clients than this are counted exactly. Beyond it, the standard error is about 25%. */
export const SAMPLED_CLIENTS_MAX = 16;
const HASH_RANGE = 2 ** 24;
const SEED = 0x5eed;

/** A client's hash, and then numbers that add up. */
export type SampledClient = [hash: number, ...counts: number[]];

export function hashSampledClient(name: string): number {
  return hashClient(name, SEED) & (HASH_RANGE - 1);
}

/** Whether the client belongs in the sample, which is sorted by hash. */
export function isSampled(sample: readonly SampledClient[], hash: number): boolean {
  if (sample.length < SAMPLED_CLIENTS_MAX) return true;
  return hash <= (sample[SAMPLED_CLIENTS_MAX - 1] as SampledClient)[0];
}

/** Returns the client's entry, which it adds if necessary. The client must belong in the sample. */
export function findOrAddClient(sample: SampledClient[], hash: number): SampledClient {
  let index = 0;
  while (index < sample.length && (sample[index] as SampledClient)[0] < hash) index++;
  if (sample[index]?.[0] !== hash) sample.splice(index, 0, [hash]);
  if (sample.length > SAMPLED_CLIENTS_MAX) sample.pop();
  return sample[index] as SampledClient;
}

export function addClient(sample: SampledClient[], client: Readonly<SampledClient>): void {
  if (!isSampled(sample, client[0])) return;
  const entry = findOrAddClient(sample, client[0]);
  for (let index = 1; index < client.length; index++)
    entry[index] = (entry[index] ?? 0) + (client[index] as number);
}

export function mergeSamples(samples: readonly (readonly SampledClient[])[]): SampledClient[] {
  const merged: SampledClient[] = [];
  for (const sample of samples) for (const client of sample) addClient(merged, client);
  return merged;
}

/** Estimates how many clients there are, or how many of them pass `test`. */
export function countClients(
  sample: readonly SampledClient[],
  test: (client: SampledClient) => boolean = () => true,
): number {
  const [highest] = sample[SAMPLED_CLIENTS_MAX - 1] ?? [];
  const weight =
    highest === undefined ? 1 : Math.max(1, (HASH_RANGE / highest) * (1 - 1 / sample.length));
  return sample.filter(test).length * weight;
}
