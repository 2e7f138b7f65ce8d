/** Finds out whether another replica of this deployment is ready, from a DNS name that lists the ready ones. */
import { promises as dns } from 'node:dns';
import type * as Https from 'node:https';
import { createRequire } from 'node:module';
import { BlockList, isIPv6 } from 'node:net';
import { networkInterfaces } from 'node:os';
import type { DurationMs } from '../../core/time.ts';
import { isSiblingAddress } from '../../counters/siblings/contact.ts';
import { awaitWithin } from '../../runtime/waits.ts';
import type { Settings } from '../../settings/settings.ts';

/** If a network policy drops DNS queries, a replica without Redis is ready this much later. */
const FIRST_LOOKUP_MS_MAX: DurationMs = 2000;
/** Once the name has resolved, a lost packet must not end the wait. The resolver repeats a query after 5 s. */
const LOOKUP_MS_MAX: DurationMs = 7000;
const PROBE_MS_MAX: DurationMs = 1000;
/** With more addresses than this, DNS alone decides. */
const PROBES_MAX = 16;

/** Unlike `require`, an `import` of node:http also loads Node's WebSocket and fetch code. */
const requireBuiltin = createRequire(import.meta.url);

export class ReadyReplicas {
  readonly #name: string;
  readonly #server: Settings['server'];
  #lookupMsMax = FIRST_LOOKUP_MS_MAX;

  constructor(name: string, server: Settings['server']) {
    this.#name = name;
    this.#server = server;
  }

  /** Resolves to false if the lookup fails. */
  async isAnotherReady(): Promise<boolean> {
    const lookup = this.#listOthers().catch(() => []);
    const others = (await awaitWithin(lookup, this.#lookupMsMax)) ?? [];
    this.#lookupMsMax = LOOKUP_MS_MAX;
    if (others.length > PROBES_MAX) return true;
    for (const address of others) if (!(await this.#deniesReadiness(address))) return true;
    return false;
  }

  /** DNS can still list this pod from before a restart of its container. */
  async #listOthers(): Promise<string[]> {
    const { host } = this.#server.http;
    const own = new BlockList();
    const interfaces = Object.values(networkInterfaces()).flatMap((each) => each ?? []);
    // Replicas on one machine can each listen on a loopback address of their own.
    for (const { address } of [
      ...interfaces.filter(({ internal }) => host === '' || !internal),
      ...(host === '' ? [] : [await dns.lookup(host)]),
    ])
      own.addAddress(address, getFamily(address));
    return (await dns.lookup(this.#name, { all: true }))
      .map(({ address }) => address)
      .filter((address) => isSiblingAddress(address) && !own.check(address, getFamily(address)));
  }

  /**
   * DNS can list a draining pod for 30 s, during which its replacement must not wait. Only the status of a failing /ready
   * overrules DNS, because a network policy or a sidecar can cause any other failure.
   */
  #deniesReadiness(host: string): Promise<boolean> {
    const { http, httpTls } = this.#server;
    const { get } = requireBuiltin(httpTls === null ? 'node:http' : 'node:https') as typeof Https;
    const signal = AbortSignal.timeout(PROBE_MS_MAX);
    // The certificate does not name the pod's address.
    const options = { host, port: http.port, agent: false, rejectUnauthorized: false, signal };
    return new Promise((resolve) => {
      get({ ...options, path: '/ready' }, (response) => {
        resolve(response.statusCode === 500);
        response.destroy();
      }).on('error', () => resolve(false));
    });
  }
}

function getFamily(address: string): 'ipv4' | 'ipv6' {
  return isIPv6(address) ? 'ipv6' : 'ipv4';
}
