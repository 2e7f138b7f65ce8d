/**
 * A client of toxiproxy, a TCP proxy that injects network faults ("toxics") in front of a loopback server. Toxics apply
 * to both existing and new connections, and accumulate until `clear`.
 */
import { Child } from '../child.ts';
import { freePort } from '../free-ports.ts';
import { readPrograms } from '../programs.ts';

/** Replies flow downstream, and commands flow upstream. */
type Direction = 'downstream' | 'upstream';

interface Toxic {
  readonly type: string;
  readonly stream: Direction;
  readonly attributes: Readonly<Record<string, number>>;
  /** The fraction of connections that the toxic applies to. */
  readonly toxicity: number;
}

export interface ToxicProxyOptions {
  /** Closes every connection with RST, so data in flight is lost on both sides. */
  readonly endsByReset?: boolean;
}

/** toxiproxy sets SO_LINGER to 0 on connections that are opened while this toxic exists, even with a toxicity of 0. */
const RESET_ON_CLOSE: Toxic & { readonly name: string } = {
  name: 'ends-by-reset',
  type: 'reset_peer',
  stream: 'downstream',
  attributes: { timeout: 0 },
  toxicity: 0,
};

/** A proxy in front of one server. */
export class ToxicProxy {
  /** The port that clients connect to. */
  readonly port: number;
  readonly #url: string;
  readonly #toxics: string[] = [];

  constructor(port: number, url: string) {
    this.port = port;
    this.#url = url;
  }

  /** Delays replies by `ms` ± `jitterMs`. */
  addLatency(ms: number, jitterMs = 0): Promise<void> {
    return this.#add('latency', { latency: ms, jitter: jitterMs });
  }

  /**
   * Drops the next reply on each connection and closes both ends `afterMs` later. Existing connections close with FIN
   * unless `endsByReset` is set. New connections close with RST.
   */
  resetPeer(afterMs: number): Promise<void> {
    return this.#add('reset_peer', { timeout: afterMs });
  }

  /** Delays the propagation of a close by `delayMs`. */
  slowClose(delayMs: number): Promise<void> {
    return this.#add('slow_close', { delay: delayMs });
  }

  /** Closes each connection after `bytes` more reply bytes, even in the middle of a reply. */
  limitBytesThenCut(bytes: number): Promise<void> {
    return this.#add('limit_data', { bytes });
  }

  /** Silently drops all data in both directions. The data is lost, so `clear` closes these connections. */
  async timeout(): Promise<void> {
    await this.#add('timeout', { timeout: 0 }, 'downstream');
    await this.#add('timeout', { timeout: 0 }, 'upstream');
  }

  /** Throttles replies. */
  bandwidth(kilobytesPerSecond: number): Promise<void> {
    return this.#add('bandwidth', { rate: kilobytesPerSecond });
  }

  /** Removes all toxics. */
  async clear(): Promise<void> {
    for (const name of this.#toxics.splice(0)) {
      await request(`${this.#url}/toxics/${name}`, { method: 'DELETE' });
    }
  }

  async #add(
    type: string,
    attributes: Readonly<Record<string, number>>,
    stream: Direction = 'downstream',
  ): Promise<void> {
    const toxic: Toxic = { type, stream, attributes, toxicity: 1 };
    const { name } = await request<{ name: string }>(`${this.#url}/toxics`, post(toxic));
    this.#toxics.push(name);
  }
}

export class Toxiproxy {
  readonly #child: Child;
  readonly #url: string;

  constructor(child: Child, url: string) {
    this.#child = child;
    this.#url = url;
  }

  /** Creates a proxy without toxics in front of a loopback port. */
  async proxy(upstreamPort: number, options: ToxicProxyOptions = {}): Promise<ToxicProxy> {
    const port = await freePort();
    const name = `port-${port}`;
    const [listen, upstream] = [port, upstreamPort].map((localPort) => `127.0.0.1:${localPort}`);
    await request(`${this.#url}/proxies`, post({ name, listen, upstream, enabled: true }));
    const url = `${this.#url}/proxies/${name}`;
    if (options.endsByReset === true) await request(`${url}/toxics`, post(RESET_ON_CLOSE));
    return new ToxicProxy(port, url);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#child.stop('SIGKILL');
  }
}

/** Resolves when the API is ready. Use it only inside `describeWithToxiproxy`. */
export async function startToxiproxy(): Promise<Toxiproxy> {
  const { toxiproxy } = readPrograms();
  if (toxiproxy.kind === 'absent') throw new Error(toxiproxy.reason);
  const port = await freePort();
  const command = [toxiproxy.path, '-host', '127.0.0.1', '-port', String(port)];
  const child = new Child({ command, env: process.env });
  const url = `http://127.0.0.1:${port}`;
  await child.ready(async () => (await fetch(`${url}/version`)).ok);
  return new Toxiproxy(child, url);
}

function post(body: object): RequestInit {
  return { method: 'POST', body: JSON.stringify(body) };
}

/** Returns the parsed response. Rejects on an error status. */
async function request<T>(url: string, init: RequestInit): Promise<T> {
  const response = await fetch(url, init);
  const text = await response.text();
  if (!response.ok) throw new Error(`toxiproxy request failed: ${url}: ${response.status} ${text}`);
  return (text === '' ? null : JSON.parse(text)) as T;
}
