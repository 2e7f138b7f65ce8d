/** A PrimarySource discovers the address of the current Redis primary. A connection queries it before every attempt. */
import type { NodeAddress } from '../redis-options.ts';

export interface PrimaryListener {
  /** Called when the primary changes. The connection to the old one must be closed. */
  readonly onMoved: (to: string) => void;
  /** Called when discovery fails to query a server. */
  readonly onError: (error: Error, node: string, command: 'sentinel' | 'connect') => void;
}

export interface PrimarySource {
  /** True if a discovered server must confirm with ROLE that it is a primary. */
  readonly isRoleChecked: boolean;
  start(listener: PrimaryListener): void;
  /** Resolves with the address once it is known, or with null if `close` is called first. Never rejects. */
  find(): Promise<NodeAddress | null>;
  /** Describes the state of discovery for an error message. Returns '' if there is nothing to report. */
  describe(): string;
  close(): void;
}

export class FixedPrimary implements PrimarySource {
  readonly isRoleChecked = false;
  readonly #address: NodeAddress;

  constructor(address: NodeAddress) {
    this.#address = address;
  }

  start(): void {}

  find(): Promise<NodeAddress> {
    return Promise.resolve(this.#address);
  }

  describe(): string {
    return '';
  }

  close(): void {}
}
