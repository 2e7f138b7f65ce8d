/**
 * The supervisor's handle on one worker process. It sends commands, queries and connections, receives reports, and
 * kills the worker if its heartbeats stop.
 */
import type { ChildProcess } from 'node:child_process';
import type { Socket } from 'node:net';
import { OperationError } from '../../core/operation-error.ts';
import type { Membership } from '../../core/siblings-route.ts';
import type { OverrideDelta } from '../../customers/overrides/override-delta.ts';
import type { OverrideSet } from '../../customers/overrides/override-set.ts';
import type { WorkerCommand, WorkerQueries, WorkerReport } from './protocol.ts';
import type { RetainedRuleSet } from './retained-rules.ts';
import type { RuleReceiver } from './rule-rollout.ts';

/**
 * - `starting`: loading, or waiting for the first rules.
 * - `serving`: taking connections.
 * - `draining`: stopping, but still taking connections until the drain delay ends.
 * - `ended`: the process has exited.
 */
export type WorkerState = 'starting' | 'serving' | 'draining' | 'ended';

export interface WorkerExit {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
  readonly wasHung: boolean;
  /** Connections that were still queued for the worker. */
  readonly sockets: readonly Socket[];
}

export interface WorkerListener {
  onReport(worker: WorkerChild, report: WorkerReport): void;
  /** Called once, after the last report. */
  onExit(worker: WorkerChild, exit: WorkerExit): void;
}

/** A worker is killed if it sends no message for this many heartbeat checks, which are 1 s apart. */
const MISSED_HEARTBEATS_MAX = 5;
/** The limit until the worker's first message. It is higher, because a process starts slowly on a busy machine. */
const STARTUP_MISSED_HEARTBEATS_MAX = 60;
/** Queries come from HTTP requests, so this equals the maximum number of HTTP connections. */
const PENDING_QUERIES_MAX = 1024;
/** If this many connections are queued for a worker, further connections are closed. */
const QUEUED_SOCKETS_MAX = 1024;

interface PendingQuery {
  resolve(result: unknown): void;
  reject(error: Error): void;
}

export class WorkerChild implements RuleReceiver {
  readonly number: number;
  readonly #process: ChildProcess;
  readonly #listener: WorkerListener;
  readonly #pendingQueries = new Map<number, PendingQuery>();
  readonly #queuedSockets: Socket[] = [];
  #sentRevisions: ReadonlySet<number> = new Set();
  #rulesQueue: Promise<void> = Promise.resolve();
  #state: WorkerState = 'starting';
  #isHealthy = false;
  /** The reason in the latest heartbeat, if it gave one. */
  whyUnhealthy: string | null = null;
  /** The worker's counter store does not respond to pings. */
  isStoreUnresponsive = false;
  /** The worker has not reported that it has loaded the customer records. */
  lacksRecords = true;
  membership: Membership = 'unlisted';
  /**
   * The number of open connections that the worker last reported. Infinity means that the worker ran out of file
   * descriptors. The pool then prefers other workers until the next report.
   */
  #connections = 0;
  #isAwaitingConnectionAck = false;
  #lastQueryId = 0;
  #missedHeartbeats = 0;
  #missedHeartbeatsMax = STARTUP_MISSED_HEARTBEATS_MAX;
  #wasHung = false;

  constructor(number: number, process: ChildProcess, listener: WorkerListener) {
    this.number = number;
    this.#process = process;
    this.#listener = listener;
    process.on('message', (report) => this.#receive(report as WorkerReport));
    // Without a PID, the process failed to spawn. Other errors are failed sends, which need no handling: the worker
    // either exits or misses its heartbeats.
    process.on('error', () => {
      if (process.pid === undefined) this.#handleExit(null, null);
    });
    process.once('exit', (code, signal) => {
      // The worker's last messages may still be in transit.
      if (process.connected) process.once('disconnect', () => this.#handleExit(code, signal));
      else this.#handleExit(code, signal);
    });
  }

  get pid(): number {
    return this.#process.pid ?? 0;
  }

  get state(): WorkerState {
    return this.#state;
  }

  get isHealthy(): boolean {
    return this.#state === 'serving' && this.#isHealthy;
  }

  /** The number of connections that the worker has or is about to receive. */
  get load(): number {
    return this.#connections + this.#queuedSockets.length + (this.#isAwaitingConnectionAck ? 1 : 0);
  }

  sendOverrides(set: OverrideSet): void {
    void this.#send({ kind: 'overrides', set });
  }

  sendOverrideDelta(delta: OverrideDelta): void {
    void this.#send({ kind: 'override-delta', delta });
  }

  sendRules(set: RetainedRuleSet): void {
    this.#rulesQueue = this.#rulesQueue.then(() => this.#sendRules(set));
  }

  commit(version: number): void {
    void this.#send({ kind: 'commit', version });
  }

  markInitialized(): void {
    void this.#send({ kind: 'initialized' });
  }

  /** Hands over an accepted connection that has not been read from. */
  handOver(socket: Socket): void {
    if (this.#queuedSockets.length >= QUEUED_SOCKETS_MAX) {
      socket.destroy();
      return;
    }
    this.#queuedSockets.push(socket);
    this.#handOverNext();
  }

  /** Rejects if the worker exits before it replies, or has too many pending queries. */
  query<M extends keyof WorkerQueries>(
    method: M,
    ...args: Parameters<WorkerQueries[M]>
  ): ReturnType<WorkerQueries[M]> {
    return new Promise((resolve, reject) => {
      if (this.#state === 'ended' || this.#pendingQueries.size >= PENDING_QUERIES_MAX) {
        reject(new Error(`worker ${this.number} has exited or has too many pending queries`));
        return;
      }
      this.#lastQueryId += 1;
      this.#pendingQueries.set(this.#lastQueryId, { resolve, reject });
      void this.#send({ kind: 'query', id: this.#lastQueryId, method, args });
    }) as ReturnType<WorkerQueries[M]>;
  }

  stop(): void {
    if (this.#state === 'ended') return;
    this.#state = 'draining';
    void this.#send({ kind: 'stop' });
  }

  kill(): void {
    this.#process.kill('SIGKILL');
  }

  /**
   * Called every HEARTBEAT_INTERVAL_MS. It counts calls rather than elapsed time, so that a stall in the supervisor
   * does not make healthy workers look hung.
   */
  checkHeartbeat(): void {
    this.#missedHeartbeats += 1;
    if (this.#missedHeartbeats <= this.#missedHeartbeatsMax || this.#wasHung) return;
    this.#wasHung = true;
    this.kill();
  }

  /** Sends the descriptors, then the list of domains. Each batch waits for the previous write, for backpressure. */
  async #sendRules({ version, domains, broken }: RetainedRuleSet): Promise<void> {
    for (const { revision, slices } of domains) {
      if (this.#sentRevisions.has(revision)) continue;
      for (const slice of slices) await this.#send({ kind: 'slice', revision, slice });
    }
    this.#sentRevisions = new Set(domains.map(({ revision }) => revision));
    const revisions = domains.map(({ domain, revision }) => ({ domain, revision }));
    await this.#send({ kind: 'rules', version, domains: revisions, broken });
  }

  /** Resolves when the message is written or dropped. */
  #send(command: WorkerCommand, socket?: Socket): Promise<void> {
    return new Promise((resolve) => {
      if (!this.#process.connected) return resolve();
      this.#process.send(command, socket, { keepOpen: false }, () => resolve());
    });
  }

  /** Hands over one socket at a time, so that a worker crash loses at most one socket in transit. */
  #handOverNext(): void {
    if (this.#isAwaitingConnectionAck || this.#state === 'ended') return;
    let socket = this.#queuedSockets.shift();
    while (socket?.destroyed === true) socket = this.#queuedSockets.shift();
    if (socket === undefined) return;
    if (!this.#process.connected) {
      // The worker has exited. `onExit` will pass the queued sockets to other workers.
      this.#queuedSockets.unshift(socket);
      return;
    }
    this.#isAwaitingConnectionAck = true;
    void this.#send({ kind: 'connection' }, socket);
    void this.#send({ kind: 'connection-sent' });
  }

  #receive(report: WorkerReport): void {
    this.#missedHeartbeats = 0;
    this.#missedHeartbeatsMax = MISSED_HEARTBEATS_MAX;
    if (report.kind === 'heartbeat') {
      this.#isHealthy = report.isHealthy;
      this.whyUnhealthy = report.whyUnhealthy ?? null;
      this.isStoreUnresponsive = report.isStoreUnresponsive === true;
      this.lacksRecords = report.lacksRecords === true;
      this.membership = report.membership ?? 'joined';
      this.#connections = report.connections;
    } else if (report.kind === 'connection-ack') {
      this.#connections = report.connections;
      this.#isAwaitingConnectionAck = false;
      this.#handOverNext();
    } else if (report.kind === 'serving' && this.#state === 'starting') {
      this.#state = 'serving';
    } else if (report.kind === 'result' || report.kind === 'query-failed') {
      const pending = this.#pendingQueries.get(report.id);
      this.#pendingQueries.delete(report.id);
      if (report.kind === 'result') pending?.resolve(report.result);
      else if (report.code === undefined) pending?.reject(new Error(report.text));
      else pending?.reject(new OperationError(report.code, report.text));
    }
    this.#listener.onReport(this, report);
  }

  #handleExit(code: number | null, signal: NodeJS.Signals | null): void {
    this.#state = 'ended';
    for (const pending of this.#pendingQueries.values()) {
      pending.reject(new Error(`worker ${this.number} exited`));
    }
    this.#pendingQueries.clear();
    const sockets = this.#queuedSockets.splice(0);
    this.#listener.onExit(this, { code, signal, wasHung: this.#wasHung, sockets });
  }
}
