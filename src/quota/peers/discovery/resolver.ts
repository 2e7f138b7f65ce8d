/**
 * DNS resolution. Host names use `getaddrinfo`, so the hosts file and Kubernetes search domains apply. SRV queries go
 * directly to the name server.
 *
 * While a name server is unresponsive, `getaddrinfo` blocks one of Node's few I/O threads. Raft log writes need the
 * same threads, so host lookups run one at a time.
 */
import { lookup, resolveSrv } from 'node:dns/promises';

export interface SrvTarget {
  readonly host: string;
  readonly port: number;
}

export interface Resolver {
  /** Resolves a host to IP addresses. Rejects if it has none. */
  resolveHost(host: string): Promise<readonly string[]>;
  /** Resolves an SRV name to its targets. */
  resolveService(name: string): Promise<readonly SrvTarget[]>;
}

export class SystemResolver implements Resolver {
  /** The tail of the lookup queue, which holds at most one lookup per voter. */
  #queueTail: Promise<unknown> = Promise.resolve();

  resolveHost(host: string): Promise<readonly string[]> {
    const pending = this.#queueTail.then(() => lookup(host, { all: true }));
    this.#queueTail = pending.catch(() => undefined);
    return pending.then((results) => results.map(({ address }) => address));
  }

  async resolveService(name: string): Promise<readonly SrvTarget[]> {
    const records = await resolveSrv(name);
    return records.map(({ name: host, port }) => ({ host, port }));
  }
}
