/**
 * Gives each replica a network namespace, joined by a bridge. Callers use a second interface, so they still reach a
 * partitioned replica. Requires root on Linux.
 *
 * A deleted namespace lingers while it has open connections, so the host-side interfaces are deleted explicitly.
 */
import { execFileSync } from 'node:child_process';
import type { Network, ReplicaLocation } from './network.ts';

/** Reserved for network benchmarks (RFC 2544). */
const NETWORK = '198.18';

/** Returns why this process cannot create namespaces, or null if it can. */
export function findNamespaceProblem(): string | null {
  const name = `weir${process.pid}-try`;
  try {
    ip('netns', 'add', name);
    ip('netns', 'del', name);
    return null;
  } catch (error) {
    return String(error);
  }
}

export class Namespaces implements Network {
  readonly isLoopback = false;
  readonly #bridge: string;
  readonly #names: readonly string[];

  constructor(replicas: number) {
    const prefix = `weir${process.pid}`;
    this.#bridge = `${prefix}-sw`;
    this.#names = Array.from({ length: replicas }, (_, index) => `${prefix}-${index + 1}`);
    try {
      this.#build();
    } catch (error) {
      this[Symbol.dispose]();
      throw error;
    }
  }

  getLocation(replica: number): ReplicaLocation {
    return {
      host: `${NETWORK}.${replica + 1}.2`,
      peerHost: `${NETWORK}.0.${replica + 1}`,
      commandPrefix: ['ip', 'netns', 'exec', this.#names[replica] as string],
    };
  }

  getTestHost(replica: number): string {
    return `${NETWORK}.${replica + 1}.1`;
  }

  route(_from: number, _to: number, port: number): Promise<number> {
    return Promise.resolve(port);
  }

  cut(replica: number): void {
    ip('-n', this.#bridge, 'link', 'set', `p${replica}`, 'down');
  }

  heal(replica: number): void {
    ip('-n', this.#bridge, 'link', 'set', `p${replica}`, 'up');
  }

  #build(): void {
    const bridge = this.#bridge;
    ip('netns', 'add', bridge);
    ip('-n', bridge, 'link', 'add', 'br0', 'type', 'bridge');
    ip('-n', bridge, 'link', 'set', 'br0', 'up');
    for (const [index, name] of this.#names.entries()) {
      ip('netns', 'add', name);
      ip('-n', name, 'link', 'set', 'lo', 'up');
      ip('link', 'add', 'e0', 'netns', name, 'type', 'veth', 'peer', `p${index}`, 'netns', bridge);
      ip('-n', bridge, 'link', 'set', `p${index}`, 'master', 'br0', 'up');
      ip('-n', name, 'addr', 'add', `${NETWORK}.0.${index + 1}/24`, 'dev', 'e0');
      ip('-n', name, 'link', 'set', 'e0', 'up');
      ip('link', 'add', 'e1', 'netns', name, 'type', 'veth', 'peer', name);
      ip('addr', 'add', `${this.getTestHost(index)}/24`, 'dev', name);
      ip('link', 'set', name, 'up');
      ip('-n', name, 'addr', 'add', `${NETWORK}.${index + 1}.2/24`, 'dev', 'e1');
      ip('-n', name, 'link', 'set', 'e1', 'up');
    }
  }

  [Symbol.dispose](): void {
    for (const name of this.#names) tryIp('link', 'del', name);
    for (const name of [this.#bridge, ...this.#names]) tryIp('netns', 'del', name);
  }
}

function tryIp(...args: readonly string[]): void {
  try {
    ip(...args);
  } catch {
    // The resource may never have been created.
  }
}

function ip(...args: readonly string[]): void {
  execFileSync('ip', args, { stdio: 'pipe' });
}
