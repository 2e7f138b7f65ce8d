/** One month's requests, and the test's own tally of their responses. */
import type { Replica } from '../faults/quota/fleet.ts';
import { RlsClient } from '../support/clients/rls-client.ts';
import { EVENT_MS_MAX, pause, until } from '../support/waiting.ts';

const CUSTOMERS = 60;
/** Each tenant has a leased counter. With few of them, the Raft log grows for months before its snapshot. */
const TENANTS = 2;
/** Keeps the traffic from starving the event that it accompanies. */
const INTERVAL_MS = 50;
/** Enough to reach every Redis node. */
const SYNC_COUNTERS = 100;

export class Traffic {
  /** The allowed requests of each customer. */
  readonly served: Record<string, number> = {};
  /** A tenant's request is rejected only if the leader is late. */
  readonly leased = { served: 0, rejected: 0 };
  readonly #month: number;

  constructor(month: number) {
    this.#month = month;
  }

  /** Sends requests to each replica, until the event has ended and each customer was served. */
  async sendDuring(
    replicas: readonly Replica[],
    event: () => Promise<void>,
    tenants = TENANTS,
  ): Promise<void> {
    let hasEnded = false;
    const isDone = (round: number): boolean => hasEnded && round >= CUSTOMERS;
    const send = async ({ target }: Replica): Promise<void> => {
      using client = new RlsClient(target.port, EVENT_MS_MAX);
      for (let round = 0; !isDone(round); round++) {
        // Half of the customers are new each month.
        const customer = (this.#month * CUSTOMERS) / 2 + (round % CUSTOMERS);
        await this.#sendForCustomer(client, `c${customer}`);
        if (tenants > 0) await this.#sendForTenant(client, `t${round % tenants}`);
        if (!hasEnded) await pause(INTERVAL_MS);
      }
    };
    const runEvent = (): Promise<void> =>
      event().finally(() => {
        hasEnded = true;
      });
    await Promise.all([...replicas.map(send), runEvent()]);
  }

  /** Sends `count` requests of one customer to each replica. */
  async sendBurst(replicas: readonly Replica[], customer: string, count: number): Promise<void> {
    for (const { target } of replicas) {
      using client = new RlsClient(target.port, EVENT_MS_MAX);
      for (let sent = 0; sent < count; sent++) await this.#sendForCustomer(client, customer);
    }
  }

  async #sendForCustomer(client: RlsClient, customer: string): Promise<void> {
    if (await isAllowed(client, 'customer', customer))
      this.served[customer] = (this.served[customer] ?? 0) + 1;
  }

  async #sendForTenant(client: RlsClient, tenant: string): Promise<void> {
    const outcome = (await isAllowed(client, 'tenant', tenant)) ? 'served' : 'rejected';
    this.leased[outcome] += 1;
  }
}

/**
 * Lets the replica learn each Redis node's new time from requests that are not tallied. Its first call after a skip has
 * a deadline that is a month old, and the fallback would count that hit in the month that has ended.
 */
export async function syncRedisClocks(replica: Replica): Promise<void> {
  using client = new RlsClient(replica.target.port, EVENT_MS_MAX);
  const values = Array.from({ length: SYNC_COUNTERS }, (_, index) => String(index));
  await until(
    () => Promise.all(values.map((value) => isAllowed(client, 'sync', value))),
    (allowed) => allowed.every(Boolean),
  );
  // If the replica compared the clocks in the meantime, its fallback is a month behind until the next comparison.
  const countLogged = (text: string): number => replica.log.split(text).length - 1;
  await until(
    () => countLogged('redis clock is skewed') - countLogged('redis clock is in sync'),
    (skewedNodes) => skewedNodes === 0,
  );
}

export async function isAllowed(client: RlsClient, key: string, value: string): Promise<boolean> {
  const { overallCode } = await client.decide({
    domain: 'shop',
    descriptors: [{ entries: [{ key, value }] }],
  });
  return overallCode === 'OK';
}
