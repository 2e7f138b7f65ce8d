/**
 * Caps the memory for partially received gRPC messages ("assemblies"), both per connection and in total. Otherwise,
 * 1,000 clients that each send half a message could exhaust the process's memory.
 *
 * At the total cap, the connection that holds the most memory is evicted: all its incomplete calls fail. If that
 * connection is the one that needs more memory, only the call that needs it fails. A client with one ordinary request
 * never holds the most memory.
 */

import type { AssemblyBudget } from './message-reader.ts';

export interface AssemblyCounters {
  /** Requests rejected because their connection, or the server, buffered too many incomplete requests. */
  assembliesRejected: number;
  /** Connections that lost all their incomplete requests because they held the most memory at the total cap. */
  assembliesEvicted: number;
}

export interface AssemblyLimits {
  /** Per connection. */
  readonly assemblyBytesMax: number;
  /** For all connections together. */
  readonly assemblyTotalBytesMax: number;
}

export class AssemblyMemory {
  readonly limits: AssemblyLimits;
  readonly counters: AssemblyCounters;
  bytes = 0;
  /** The connections that hold memory. Bounded by `connectionsMax`. */
  readonly holders = new Set<ConnectionAssembly>();

  constructor(limits: AssemblyLimits, counters: AssemblyCounters) {
    this.limits = limits;
    this.counters = counters;
  }

  /**
   * Makes space for `bytes` by evicting connections, largest first. `requesterBytes` is what the requesting connection
   * would hold afterward, and only connections that hold more are evicted. Returns false if that frees too little.
   */
  evictToFit(bytes: number, requesterBytes: number): boolean {
    while (this.bytes + bytes > this.limits.assemblyTotalBytesMax) {
      let largest: ConnectionAssembly | null = null;
      for (const holder of this.holders) {
        if (holder.bytes > (largest?.bytes ?? requesterBytes)) largest = holder;
      }
      if (largest === null) return false;
      this.counters.assembliesEvicted++;
      largest.evict();
    }
    return true;
  }
}

/** The memory that one connection holds for partially received messages. */
export class ConnectionAssembly implements AssemblyBudget {
  readonly #memory: AssemblyMemory;
  /** Fails the connection's incomplete calls, which releases all its memory. */
  readonly evict: () => void;
  bytes = 0;

  constructor(memory: AssemblyMemory, evict: () => void) {
    this.#memory = memory;
    this.evict = evict;
  }

  tryReserve(bytes: number): boolean {
    const memory = this.#memory;
    const bytesAfter = this.bytes + bytes;
    if (bytesAfter > memory.limits.assemblyBytesMax || !memory.evictToFit(bytes, bytesAfter)) {
      memory.counters.assembliesRejected++;
      return false;
    }
    this.bytes = bytesAfter;
    memory.bytes += bytes;
    memory.holders.add(this);
    return true;
  }

  release(bytes: number): void {
    if (bytes === 0) return;
    this.bytes -= bytes;
    this.#memory.bytes -= bytes;
    if (this.bytes === 0) this.#memory.holders.delete(this);
  }
}
