/**
 * Locates the cluster node that owns one hash slot, for clients that use a single key. Every connection attempt
 * triggers fast topology polling, and the listener is notified when the owner changes.
 */
import type { MonotonicMs } from '../../../core/time.ts';
import type { PrimaryListener, PrimarySource } from '../connection/primary-source.ts';
import {
  formatRedisAddress,
  type HostPort,
  type RedisAccess,
  type SlotAddress,
} from '../redis-options.ts';
import { ClusterMonitor } from './cluster-monitor.ts';
import { type ClusterView, ViewFilter } from './cluster-view.ts';

export interface SlotOwnerOptions {
  readonly address: SlotAddress;
  readonly server: RedisAccess;
  readonly monotonic: () => MonotonicMs;
}

export class SlotOwnerSource implements PrimarySource {
  /**
   * The connection need not verify the primary with the ROLE command, because a node that doesn't own the slot
   * redirects every call.
   */
  readonly isRoleChecked = false;
  readonly #slot: number;
  readonly #monotonic: () => MonotonicMs;
  readonly #monitor: ClusterMonitor;
  #listener: PrimaryListener = { onMoved: () => {}, onError: () => {} };
  #owner: HostPort | null = null;
  readonly #viewFilter = new ViewFilter();
  #lastError: string | null = null;
  #isClosed = false;
  #resolveFind: ((address: HostPort | null) => void) | null = null;

  constructor({ address, server, monotonic }: SlotOwnerOptions) {
    this.#slot = address.slot;
    this.#monotonic = monotonic;
    this.#monitor = new ClusterMonitor({
      seeds: address.seeds,
      peer: server,
      monotonic,
      onView: (view) => this.#applyView(view),
      onError: (error, node) => this.#reportError(error, node),
    });
  }

  start(listener: PrimaryListener): void {
    this.#listener = listener;
    this.#monitor.start();
  }

  find(): Promise<HostPort | null> {
    if (this.#isClosed) return Promise.resolve(null);
    this.#monitor.requestRefresh();
    if (this.#owner !== null) return Promise.resolve(this.#owner);
    return new Promise((resolve) => {
      this.#resolveFind = resolve;
    });
  }

  describe(): string {
    if (this.#lastError !== null) return this.#lastError;
    return this.#owner === null ? `slot ${this.#slot} has no known owner` : '';
  }

  close(): void {
    this.#isClosed = true;
    this.#monitor.close();
    this.#finishFind(null);
  }

  #applyView(view: ClusterView): boolean {
    const now = this.#monotonic();
    if (!this.#viewFilter.accept(view, now)) return false;
    this.#lastError = null;
    const range = view.ranges.find(({ first, last }) => first <= this.#slot && this.#slot <= last);
    if (range === undefined) return true;
    const previous = this.#owner;
    this.#owner = range.primary;
    if (previous !== null && formatRedisAddress(previous) !== formatRedisAddress(range.primary)) {
      this.#listener.onMoved(formatRedisAddress(range.primary));
    }
    this.#finishFind(range.primary);
    return true;
  }

  #reportError(error: Error, node: string): void {
    const message = `${node}: ${error.message}`;
    if (message === this.#lastError) return;
    this.#lastError = message;
    this.#listener.onError(error, node, 'connect');
  }

  #finishFind(owner: HostPort | null): void {
    const resolve = this.#resolveFind;
    this.#resolveFind = null;
    resolve?.(owner);
  }
}
