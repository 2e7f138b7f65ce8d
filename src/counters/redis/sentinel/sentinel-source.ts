/**
 * Discovers the primary through Sentinels, and reports when it changes. Every Sentinel is polled several times per
 * second. During a search (a pending `find`) or a failover, the Redis servers are also polled for their role.
 * `SentinelView` decides from the results.
 */
import type { Redis } from 'ioredis';
import type { DurationMs, MonotonicMs } from '../../../core/time.ts';
import type { PeerOptions } from '../connection/peer-options.ts';
import { PolledPeer } from '../connection/polled-peer.ts';
import type { PrimaryListener, PrimarySource } from '../connection/primary-source.ts';
import { fetchRole, type RoleReply } from '../connection/server-checks.ts';
import {
  formatRedisAddress,
  type HostPort,
  type RedisAccess,
  type SentinelAddress,
} from '../redis-options.ts';
import { parseSentinelReport } from './sentinel-replies.ts';
import { type SentinelReport, SentinelView } from './sentinel-view.ts';

/** The interval for polling Sentinels outside a search or failover. It detects a planned failover within 0.5 s. */
const IDLE_PERIOD_MS = 250;
const SEARCH_PERIOD_MS = 100;
/** The interval for polling Redis servers for their role. During a failover, Sentinels are polled this often too. */
const ROLE_PERIOD_MS = 50;
/** A search is reevaluated at this interval, because some decisions depend on elapsed time. */
const DECISION_INTERVAL_MS = 50;
/** A Sentinel or server that is silent for this long is considered down. */
const SILENCE_MAX_MS = 500;
const CONNECT_TIMEOUT_MS = 500;

export interface SentinelSourceOptions {
  readonly address: SentinelAddress;
  /** Also applies to the Sentinels, except that they have their own credentials. */
  readonly server: RedisAccess;
  readonly monotonic: () => MonotonicMs;
}

export class SentinelSource implements PrimarySource {
  readonly isRoleChecked = true;
  readonly #options: SentinelSourceOptions;
  readonly #view = new SentinelView();
  readonly #sentinels = new Map<string, PolledPeer<SentinelReport>>();
  readonly #rolePollers = new Map<string, PolledPeer<RoleReply>>();
  /** The last error of each Sentinel or server, until it responds again. */
  readonly #lastErrors = new Map<string, string>();
  #listener: PrimaryListener = { onMoved: () => {}, onError: () => {} };
  #resolveFind: ((address: HostPort | null) => void) | null = null;
  #decisionTimer: NodeJS.Timeout | null = null;
  #isClosed = false;

  constructor(options: SentinelSourceOptions) {
    this.#options = options;
  }

  start(listener: PrimaryListener): void {
    this.#listener = listener;
    const { primary, sentinels } = this.#options.address;
    for (const { username, password, ...address } of sentinels) {
      const node = formatRedisAddress(address);
      if (this.#sentinels.has(node)) continue;
      const poller = new PolledPeer({
        peer: this.#buildPeerOptions(address),
        login: { username, password },
        query: (redis) => querySentinel(redis, primary),
        periodMs: SEARCH_PERIOD_MS,
        onReply: (report) => this.#onSentinelReport(node, report),
        onError: (error) => this.#onSentinelError(node, error),
      });
      this.#sentinels.set(node, poller);
    }
  }

  find(): Promise<HostPort | null> {
    if (this.#isClosed) return Promise.resolve(null);
    // A caller that gave up on the previous search may start a new one.
    this.#finishFind(null);
    this.#view.beginSearch(this.#options.monotonic());
    this.#setSentinelPeriod(SEARCH_PERIOD_MS);
    this.#syncRolePollers();
    this.#decisionTimer = setInterval(() => this.#tryFinishFind(), DECISION_INTERVAL_MS);
    return new Promise((resolve) => {
      this.#resolveFind = resolve;
    });
  }

  describe(): string {
    const { newest } = this.#view;
    const sentinels = [...this.#sentinels.keys()].map(
      (node) => `sentinel ${node}: ${this.#lastErrors.get(node) ?? 'responding'}`,
    );
    if (newest === null) return sentinels.join('; ');
    const servers = this.#view.candidates.map((server) => {
      const node = formatRedisAddress(server);
      return `${node}: ${this.#lastErrors.get(node) ?? this.#view.formatRole(server)}`;
    });
    const primaryText = `${formatRedisAddress(newest.primary)} is the reported primary`;
    return [primaryText, ...servers, ...sentinels].join('; ');
  }

  close(): void {
    this.#isClosed = true;
    for (const peer of this.#sentinels.values()) peer.close();
    this.#stopRolePollers();
    this.#finishFind(null);
  }

  #onSentinelReport(node: string, report: SentinelReport): void {
    this.#lastErrors.delete(node);
    this.#view.recordReport(node, report, this.#options.monotonic());
    this.#reevaluate();
  }

  #onSentinelError(node: string, error: Error): void {
    this.#view.recordReport(node, null, this.#options.monotonic());
    this.#reportError(node, error, 'sentinel');
    this.#reevaluate();
  }

  /** Reports an error, unless it repeats the node's previous error. */
  #reportError(node: string, error: Error, command: 'sentinel' | 'connect'): void {
    if (this.#lastErrors.get(node) === error.message) return;
    this.#lastErrors.set(node, error.message);
    this.#listener.onError(error, node, command);
  }

  #reevaluate(): void {
    if (this.#resolveFind !== null) {
      this.#syncRolePollers();
      this.#tryFinishFind();
      return;
    }
    this.#setSentinelPeriod(this.#view.isFailingOver ? ROLE_PERIOD_MS : IDLE_PERIOD_MS);
    const newPrimary = this.#view.findNewPrimary(this.#options.monotonic());
    if (newPrimary !== null) this.#switchPrimary(newPrimary);
    else if (this.#view.isFailingOver || this.#view.isDisputed) this.#syncRolePollers();
    else this.#stopRolePollers();
  }

  #setSentinelPeriod(ms: DurationMs): void {
    for (const sentinel of this.#sentinels.values()) sentinel.periodMs = ms;
  }

  /** Starts and stops pollers, so that exactly the servers that could be the primary are polled for their role. */
  #syncRolePollers(): void {
    const candidates = this.#view.candidates;
    const wanted = new Set(candidates.map(formatRedisAddress));
    for (const [node, peer] of this.#rolePollers) {
      if (wanted.has(node)) continue;
      peer.close();
      this.#rolePollers.delete(node);
      this.#lastErrors.delete(node);
    }
    for (const address of candidates) {
      const node = formatRedisAddress(address);
      if (!this.#rolePollers.has(node))
        this.#rolePollers.set(node, this.#createRolePoller(address, node));
    }
  }

  #createRolePoller(address: HostPort, node: string): PolledPeer<RoleReply> {
    return new PolledPeer({
      peer: this.#buildPeerOptions(address),
      query: fetchRole,
      periodMs: ROLE_PERIOD_MS,
      onReply: ({ role }) => {
        this.#lastErrors.delete(node);
        // If the server has no ROLE command, trust the Sentinels.
        const isPrimary = role === null ? this.#isReportedPrimary(node) : role === 'master';
        this.#view.recordRole(node, isPrimary ? 'primary' : 'replica');
        this.#onRoleUpdate();
      },
      onError: (error) => {
        this.#view.recordRole(node, 'failed');
        this.#reportError(node, error, 'connect');
        this.#onRoleUpdate();
      },
    });
  }

  #isReportedPrimary(node: string): boolean {
    const { newest } = this.#view;
    return newest !== null && formatRedisAddress(newest.primary) === node;
  }

  /** Completes the search, or reports a promotion. */
  #onRoleUpdate(): void {
    if (this.#resolveFind !== null) {
      this.#tryFinishFind();
      return;
    }
    const newPrimary = this.#view.findNewPrimary(this.#options.monotonic());
    if (newPrimary !== null) this.#switchPrimary(newPrimary);
  }

  #switchPrimary(to: HostPort): void {
    this.#view.commit(to, this.#options.monotonic());
    this.#listener.onMoved(formatRedisAddress(to));
  }

  #tryFinishFind(): void {
    if (this.#resolveFind === null) return;
    const chosen = this.#view.choose(this.#options.monotonic());
    if (chosen === null) return;
    this.#view.commit(chosen, this.#options.monotonic());
    this.#setSentinelPeriod(IDLE_PERIOD_MS);
    if (!this.#view.isFailingOver) this.#stopRolePollers();
    this.#finishFind(chosen);
  }

  #finishFind(chosen: HostPort | null): void {
    if (this.#decisionTimer !== null) clearInterval(this.#decisionTimer);
    const resolve = this.#resolveFind;
    this.#resolveFind = null;
    resolve?.(chosen);
  }

  #stopRolePollers(): void {
    for (const [node, peer] of this.#rolePollers) {
      peer.close();
      this.#lastErrors.delete(node);
    }
    this.#rolePollers.clear();
    this.#view.clearRoles();
  }

  #buildPeerOptions(address: HostPort): PeerOptions {
    const timeouts = { connectTimeoutMs: CONNECT_TIMEOUT_MS, silenceMaxMs: SILENCE_MAX_MS };
    return { ...this.#options.server, address, ...timeouts };
  }
}

async function querySentinel(redis: Redis, name: string): Promise<SentinelReport> {
  const [primary, replicas] = await Promise.all([
    redis.call('sentinel', ['MASTER', name]),
    redis.call('sentinel', ['REPLICAS', name]),
  ]);
  return parseSentinelReport(primary, replicas);
}
