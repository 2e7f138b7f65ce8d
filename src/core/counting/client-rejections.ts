/** The numbers that a sample of rejected clients has for each client. Only this file knows their stored order. */
import { countClients, type SampledClient } from './lowest-hashes.ts';

export interface ClientRejections {
  /** The requests that the limit itself rejected, which excludes `blocked`. */
  readonly rejected: number;
  /** The part of `rejected` that the previous limit would have allowed. */
  readonly newlyRejected: number;
  readonly blocked: number;
  /** The part of `rejected` that is known to exceed the previous limit too. */
  readonly overPrevious: number;
}

export function encodeRejections(hash: number, rejections: ClientRejections): SampledClient {
  const { rejected, newlyRejected, blocked, overPrevious } = rejections;
  const client: SampledClient = [hash, rejected, newlyRejected, blocked];
  if (overPrevious > 0) client.push(overPrevious);
  return client;
}

export function decodeRejections(client: SampledClient): ClientRejections & { hash: number } {
  const [hash, rejected = 0, newlyRejected = 0, blocked = 0, overPrevious = 0] = client;
  return { hash, rejected, newlyRejected, blocked, overPrevious };
}

/** Estimates how many clients have rejections that pass `test`. */
export function countRejectedClients(
  rejectedClients: readonly SampledClient[],
  test: (rejections: ClientRejections) => boolean = ({ rejected }) => rejected > 0,
): number {
  return countClients(rejectedClients, (client) => test(decodeRejections(client)));
}

/** Estimates how many of `clients` had no request rejected. A rejected client in that sample is in the other one too. */
export function countServedClients(
  clients: readonly SampledClient[],
  rejectedClients: readonly SampledClient[],
): number {
  const hashes = rejectedClients
    .map(decodeRejections)
    .filter(({ rejected }) => rejected > 0)
    .map(({ hash }) => hash);
  return countClients(clients, ([hash]) => !hashes.includes(hash));
}
