/**
 * Receives limits from an xDS control plane, over one stream at a time. If the stream ends, the rules stay active and
 * the feed reconnects. In this file, a snapshot means the active limits, encoded as an xDS response.
 */

import { getErrorMessage } from '../../core/error-text.ts';
import type { DurationMs, MonotonicMs } from '../../core/time.ts';
import { formatProblem, isError } from '../problem.ts';
import type { LimitsFeed, LoadResult } from '../reload/limits-feed.ts';
import type { LimitsJob } from '../reload/parse-protocol.ts';
import { Backoff, type BackoffOptions } from './backoff.ts';
import { DeltaExchange } from './delta-exchange.ts';
import {
  type ClientNode,
  type Exchange,
  type ResponseOutcome,
  readSnapshotVersion,
  SotwExchange,
} from './exchange.ts';
import { type XdsServer, XdsStream } from './stream.ts';

/**
 * Each stream starts with an initial sync, which ends once the stream has been quiet for this long. During the sync,
 * Weir keeps domains that a response omits, because a control plane that just started may not know all domains yet.
 */
const INITIAL_SYNC_QUIET_MS = 10_000;
/**
 * A control plane that has no limits never responds. After this much silence on a new stream, Weir assumes that there
 * are no limits.
 */
const FIRST_RESPONSE_TIMEOUT_MS = 15_000;
/**
 * If no stream has opened after this long, the replica serves without rules. Otherwise it would stay unhealthy and be
 * restarted, and a restart cannot fix an unreachable control plane.
 */
const STARTUP_TIMEOUT_MS = 240_000;

export interface XdsFeedOptions {
  readonly server: XdsServer;
  readonly isDelta: boolean;
  readonly node: ClientNode;
  readonly backoff: Omit<BackoffOptions, 'random'>;
  readonly random: () => number;
  readonly monotonic: () => MonotonicMs;
  readonly events: XdsEvents;
  /**
   * HEALTHY_WITH_AT_LEAST_ONE_CONFIG_LOADED. If true, the replica is healthy only once it has a domain.
   * `isInitialized`, which would make an empty configuration count as loaded, then stays false.
   */
  readonly needsDomain: boolean;
  /** The limits that were active when the process last exited, encoded as a response. */
  readonly snapshot: Uint8Array | null;
  /** Saves the active limits for the next start. */
  readonly saveSnapshot: (snapshot: Uint8Array) => Promise<void>;
}

export interface XdsEvents {
  connected(): void;
  disconnected(reason: string, retryMs: DurationMs): void;
  replied(version: string, outcome: ResponseOutcome): void;
  changed(added: readonly string[], removed: readonly string[]): void;
  initialized(): void;
}

export class XdsFeed implements LimitsFeed {
  readonly name: string;
  readonly #options: XdsFeedOptions;
  readonly #exchange: Exchange;
  readonly #backoff: Backoff;
  #onChange: () => void = () => {};
  #stream: XdsStream | null = null;
  #retryTimer: NodeJS.Timeout | undefined;
  #quietTimer: NodeJS.Timeout | undefined;
  #startupTimer: NodeJS.Timeout | undefined;
  /** If a load is already in progress, this response is loaded next. */
  #newestResponse: Uint8Array | null = null;
  /** The stream that delivered the newest response. Cleared when the load of that response starts. */
  #responseStream: XdsStream | null = null;
  /** The stream that awaits an ACK or NACK for the current load, if any. */
  #replyStream: XdsStream | null = null;
  #snapshot: Uint8Array | null;
  /** The hash of the last loaded resources. */
  #contentHash = '';
  #errors: readonly string[] = [];
  /** The number of domains that are still active although the newest response omits them. */
  #missingDomainCount = 0;
  #domains: ReadonlySet<string> = new Set();
  #unsavedSnapshot: Uint8Array | null = null;
  #saving: Promise<void> | null = null;
  /** Whether the current stream has been quiet for INITIAL_SYNC_QUIET_MS after a response. */
  #isInitialSyncDone = false;
  #isClosed = false;
  #isInitialized = false;
  isConnected = false;
  /** The number of streams that ended or could not be opened. */
  failures = 0;
  readonly responseCounts: Record<ResponseOutcome, number> = {
    accepted: 0,
    partial: 0,
    repeated: 0,
    refused: 0,
  };
  lastResponseAt: MonotonicMs | null = null;

  constructor(options: XdsFeedOptions) {
    this.#options = options;
    this.name = options.server.url;
    const { isDelta, node, snapshot } = options;
    const version = snapshot === null ? null : readSnapshotVersion(snapshot);
    this.#exchange = isDelta
      ? new DeltaExchange(node, snapshot)
      : new SotwExchange(node, version ?? '');
    this.#backoff = new Backoff({ ...options.backoff, random: options.random });
    this.#snapshot = options.snapshot;
  }

  /** Whether there are limits, from the control plane or from a snapshot. */
  get hasLimits(): boolean {
    return this.#snapshot !== null;
  }

  /** Whether the control plane has responded, or the feed has stopped waiting for it. */
  get isInitialized(): boolean {
    return this.#isInitialized;
  }

  /** Resolves immediately, so that the ports open. The health check reports whether there are rules. */
  start(onChange: () => void): Promise<void> {
    this.#onChange = onChange;
    this.#startupTimer = setTimeout(() => this.#markInitialized(), STARTUP_TIMEOUT_MS).unref();
    this.#connect();
    return Promise.resolve();
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    for (const timer of [this.#retryTimer, this.#quietTimer, this.#startupTimer])
      clearTimeout(timer);
    this.#stream?.close();
    this.#stream = null;
    await this.#saving;
  }

  next(): LimitsJob | null {
    const previous = this.#snapshot;
    const encodedResponse = this.#newestResponse ?? previous;
    this.#replyStream = this.#responseStream;
    this.#responseStream = null;
    if (encodedResponse === null) return null;
    // After the initial sync, the response is loaded again to remove the domains it omits.
    const shouldReload = this.#isInitialSyncDone && this.#missingDomainCount > 0;
    const activeHash = shouldReload ? '' : this.#contentHash;
    return {
      kind: 'xds',
      encodedResponse,
      previous,
      activeHash,
      keepsMissing: !this.#isInitialSyncDone,
    };
  }

  onLoaded({ outcomes, problem, xds }: LoadResult): void {
    const stream = this.#replyStream;
    // Only a new response on the current stream needs an ACK or NACK. A saved snapshot or a repeated load does not.
    const isReplyAwaited = stream !== null && stream === this.#stream;
    if (xds === null) {
      // A response that arrived during the load is kept for the next load.
      if (this.#responseStream === null) this.#newestResponse = null;
      // The load failed, so Weir cannot build an ACK or NACK. The control plane would wait for one forever, so Weir
      // opens a new stream, on which the control plane resends everything.
      if (isReplyAwaited)
        this.#abandonStream(stream, problem === null ? '' : formatProblem(problem));
      return;
    }
    if (xds.snapshot !== null) {
      const problems = outcomes.flatMap((fileOutcome) => fileOutcome.problems).filter(isError);
      this.#errors = problems.map(formatProblem);
      this.#contentHash = xds.contentHash;
      this.#missingDomainCount = xds.missingDomainCount;
      this.#reportDomainChanges(outcomes);
      this.#updateSnapshot(xds.snapshot);
      // The initial sync ended during this load, so another load must remove the omitted domains.
      if (this.#isInitialSyncDone && xds.missingDomainCount > 0) this.#onChange();
    }
    if (stream !== null) this.#markInitialized();
    if (!isReplyAwaited) return;
    const { outcome, request } = this.#exchange.reply(xds, this.#errors);
    stream.send(request);
    this.#backoff.reset();
    this.responseCounts[outcome] += 1;
    this.#options.events.replied(xds.version, outcome);
  }

  #abandonStream(stream: XdsStream, reason: string): void {
    this.responseCounts.refused += 1;
    stream.close();
    this.#onDisconnected(`cannot load the xDS response: ${reason}`);
  }

  #reportDomainChanges(outcomes: LoadResult['outcomes']): void {
    const previous = this.#domains;
    const current = new Set(outcomes.flatMap(({ domains }) => domains));
    this.#domains = current;
    const added = [...current].filter((domain) => !previous.has(domain));
    const removed = [...previous].filter((domain) => !current.has(domain));
    if (added.length + removed.length > 0) this.#options.events.changed(added, removed);
  }

  /** Writes one snapshot at a time. If several arrive during a write, only the newest is written next. */
  #updateSnapshot(snapshot: Uint8Array): void {
    this.#snapshot = snapshot;
    this.#unsavedSnapshot = snapshot;
    this.#saving ??= this.#savePendingSnapshots().finally(() => {
      this.#saving = null;
    });
  }

  async #savePendingSnapshots(): Promise<void> {
    while (this.#unsavedSnapshot !== null) {
      const newest = this.#unsavedSnapshot;
      this.#unsavedSnapshot = null;
      await this.#options.saveSnapshot(newest);
    }
  }

  #connect(): void {
    if (this.#isClosed) return;
    this.#isInitialSyncDone = false;
    try {
      const stream: XdsStream = new XdsStream(this.#options.server, this.#exchange.method, {
        opened: () => this.#onOpened(),
        received: (response) => this.#onMessage(stream, response),
        ended: (reason) => this.#onDisconnected(reason),
      });
      this.#stream = stream;
      stream.send(this.#exchange.buildInitialRequest());
    } catch (error) {
      this.#onDisconnected(getErrorMessage(error));
    }
  }

  #onOpened(): void {
    this.isConnected = true;
    this.#options.events.connected();
    this.#quietTimer = setTimeout(() => this.#markInitialized(), FIRST_RESPONSE_TIMEOUT_MS).unref();
  }

  #onMessage(stream: XdsStream, message: Uint8Array): void {
    this.lastResponseAt = this.#options.monotonic();
    try {
      this.#newestResponse = this.#exchange.toFullResponse(message);
    } catch (error) {
      this.#abandonStream(stream, String(error));
      return;
    }
    this.#responseStream = stream;
    clearTimeout(this.#quietTimer);
    if (!this.#isInitialSyncDone) {
      this.#quietTimer = setTimeout(() => {
        this.#isInitialSyncDone = true;
        if (this.#missingDomainCount > 0) this.#onChange();
      }, INITIAL_SYNC_QUIET_MS).unref();
    }
    this.#onChange();
  }

  #onDisconnected(reason: string): void {
    this.#stream = null;
    this.#responseStream = null;
    this.isConnected = false;
    clearTimeout(this.#quietTimer);
    if (this.#isClosed) return;
    this.failures += 1;
    const retryMs = this.#backoff.next();
    this.#options.events.disconnected(reason, retryMs);
    this.#retryTimer = setTimeout(() => this.#connect(), retryMs).unref();
  }

  #markInitialized(): void {
    if (this.#isInitialized || this.#options.needsDomain) return;
    this.#isInitialized = true;
    clearTimeout(this.#startupTimer);
    this.#options.events.initialized();
  }
}
