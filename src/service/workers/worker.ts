/**
 * A worker is a complete service, except that the supervisor (its parent process) owns the ports and loads the limits.
 * The worker sends a heartbeat and its metric counts every second. It drains on `stop` or when the supervisor exits.
 */
import type { Socket } from 'node:net';
import type { Replica, ReplicaQueries } from '../../admin/replica/replica.ts';
import { OperationError } from '../../core/operation-error.ts';
import type { DurationMs } from '../../core/time.ts';
import { applyDelta } from '../../customers/overrides/override-delta.ts';
import { NO_OVERRIDES, type OverrideSet } from '../../customers/overrides/override-set.ts';
import { CountsReporter, type ProcessCounts } from '../../telemetry/counts-exchange.ts';
import type { RegistrySnapshot } from '../../telemetry/metric-aggregator.ts';
import { HEARTBEAT_INTERVAL_MS, type WorkerCommand, type WorkerQueries } from './protocol.ts';
import type { ReceivedRuleSource } from './received-rules.ts';
import type { SupervisorLink } from './supervisor-link.ts';

export interface WorkerDependencies {
  readonly link: SupervisorLink;
  readonly rules: ReceivedRuleSource;
  readonly service: { start(): Promise<void>; stop(): Promise<void> };
  readonly listener: { adoptSocket(socket: Socket): void; readonly connectionCount: number };
  readonly health: { readonly isHealthy: boolean; onChange(listener: () => void): void };
  readonly telemetry: {
    readonly counts: ProcessCounts;
    snapshotMetrics(): Promise<RegistrySnapshot>;
  };
  readonly overrides: { put(set: OverrideSet): void };
  readonly replica: ReplicaQueries &
    Pick<
      Replica,
      | 'isStoreUnresponsive'
      | 'lacksRecords'
      | 'getMembership'
      | 'whyUnhealthy'
      | 'selectKeptRejections'
    >;
  /** The worker exits with code 1 if its shutdown takes longer than this. */
  readonly stopMsMax: DurationMs;
  readonly exit: (code: number) => void;
}

export class Worker {
  readonly #deps: WorkerDependencies;
  readonly #countsReporter: CountsReporter;
  /** Makes each report of metric counts wait for the previous one. */
  #countsQueue: Promise<void> = Promise.resolve();
  #heartbeatTimer: NodeJS.Timeout | undefined;
  /** The overrides last received from the supervisor. The next `override-delta` applies to them. */
  #overrides = NO_OVERRIDES;
  #isStopping = false;
  /** True between a `connection` command and the `connection-sent` command that follows it. */
  #hasReceivedConnection = false;

  constructor(deps: WorkerDependencies) {
    this.#deps = deps;
    this.#countsReporter = new CountsReporter(deps.telemetry.counts, { reportsTallies: true });
  }

  /** Rejects if the service cannot start. */
  async start(): Promise<void> {
    const { link, health, service } = this.#deps;
    link.onCommand((command, socket) => this.#handleCommand(command, socket));
    link.onLost(() => this.stop());
    health.onChange(() => this.#sendHeartbeat());
    this.#sendHeartbeat();
    this.#heartbeatTimer = setInterval(() => {
      this.#sendHeartbeat();
      void this.#sendCounts();
    }, HEARTBEAT_INTERVAL_MS);
    await service.start();
    if (this.#isStopping) return;
    this.#sendHeartbeat();
    void link.send({ kind: 'serving' });
  }

  /** Drains, sends its rejections and the final counts, and exits the process. */
  stop(): void {
    if (this.#isStopping) return;
    this.#isStopping = true;
    void this.#stop();
  }

  async #stop(): Promise<void> {
    const { service, link, replica, exit, stopMsMax } = this.#deps;
    setTimeout(() => exit(1), stopMsMax).unref();
    await service.stop();
    clearInterval(this.#heartbeatTimer);
    await link.send({ kind: 'kept-rejections', kept: replica.selectKeptRejections() });
    await this.#sendCounts();
    exit(0);
  }

  #handleCommand(command: WorkerCommand, socket: Socket | undefined): void {
    const { link, rules, listener } = this.#deps;
    switch (command.kind) {
      case 'connection':
        this.#hasReceivedConnection = true;
        if (socket !== undefined) listener.adoptSocket(socket);
        break;
      case 'connection-sent': {
        const connections = this.#hasReceivedConnection
          ? listener.connectionCount
          : Number.POSITIVE_INFINITY;
        this.#hasReceivedConnection = false;
        void link.send({ kind: 'connection-ack', connections });
        break;
      }
      case 'overrides':
        this.#putOverrides(command.set);
        break;
      case 'override-delta':
        this.#putOverrides(applyDelta(this.#overrides, command.delta));
        break;
      case 'query':
        void this.#handleQuery(command);
        break;
      case 'stop':
        this.stop();
        break;
      default:
        rules.receive(command);
    }
  }

  #putOverrides(set: OverrideSet): void {
    this.#overrides = set;
    this.#deps.overrides.put(set);
  }

  async #handleQuery({
    id,
    method,
    args,
  }: Extract<WorkerCommand, { kind: 'query' }>): Promise<void> {
    const { link, replica } = this.#deps;
    const handlers: WorkerQueries = { ...replica, counts: () => this.#sendCounts() };
    try {
      const result = await (handlers[method] as (...values: unknown[]) => unknown)(...args);
      await link.send({ kind: 'result', id, result });
    } catch (error) {
      const failure =
        error instanceof OperationError
          ? { text: error.message, code: error.code }
          : { text: String(error) };
      await link.send({ kind: 'query-failed', id, ...failure });
    }
  }

  #sendHeartbeat(): void {
    const { link, health, listener, replica } = this.#deps;
    const { isHealthy } = health;
    const membership = replica.getMembership();
    const storeState = {
      ...(replica.isStoreUnresponsive() && { isStoreUnresponsive: true as const }),
      ...(replica.lacksRecords() && { lacksRecords: true as const }),
      ...(membership !== 'joined' && { membership }),
    };
    const { connectionCount: connections } = listener;
    const whyUnhealthy = replica.whyUnhealthy();
    const reason = whyUnhealthy === null ? {} : { whyUnhealthy };
    void link.send({ kind: 'heartbeat', isHealthy, connections, ...storeState, ...reason });
  }

  #sendCounts(): Promise<void> {
    this.#countsQueue = this.#countsQueue.then(async () => {
      const { link, telemetry } = this.#deps;
      for (const counts of this.#countsReporter.take()) await link.send({ kind: 'counts', counts });
      await link.send({ kind: 'process-metrics', state: await telemetry.snapshotMetrics() });
    });
    return this.#countsQueue;
  }
}
