/**
 * The parent process when WORKERS is greater than 1. It loads the limits, owns all ports, hands gRPC connections to
 * workers and replaces workers that exit.
 *
 * Startup order: health probe endpoints, rules, HTTP ports, workers. The gRPC port opens once all workers are serving.
 * At shutdown, each worker drains as a standalone process would. The exit code is 0 only if all workers exit cleanly.
 */

import type { Socket } from 'node:net';
import { getErrorMessage } from '../../core/error-text.ts';
import type { DurationMs } from '../../core/time.ts';
import { hasRules, RULES_MISSING, type RuleSource } from '../../limiter/rule-source.ts';
import { awaitWithin } from '../../runtime/waits.ts';
import type { Logger } from '../../telemetry/logger.ts';
import {
  type EventsLifecycle,
  METRICS_FLUSH_MS_MAX,
  type MetricsPusher,
  type SideListener,
} from '../service.ts';
import type { AcceptPort } from './accept-port.ts';
import { HEARTBEAT_INTERVAL_MS, type WorkerReport } from './protocol.ts';
import { RESTART_DELAY_MS_MAX, type RestartPolicy } from './restart-policy.ts';
import type { RuleRollout } from './rule-rollout.ts';
import type { WorkerChild, WorkerExit, WorkerListener } from './worker-child.ts';
import type { WorkerPool } from './worker-pool.ts';

export interface SupervisorDependencies {
  readonly workers: number;
  readonly events: EventsLifecycle;
  readonly rules: RuleSource;
  readonly rollout: RuleRollout;
  readonly pool: WorkerPool;
  readonly restarts: RestartPolicy;
  /** The HTTP ports, and the background tasks that start and stop with them. */
  readonly sideListeners: readonly SideListener[];
  /** Sends metrics to StatsD. Null if StatsD is not configured. */
  readonly reporter: MetricsPusher | null;
  readonly openPort: (onConnection: (socket: Socket) => void) => AcceptPort;
  /** Starts a worker process. */
  readonly start: (number: number, listener: WorkerListener) => WorkerChild;
  readonly monotonicNow: () => number;
  readonly logger: Logger;
  readonly drainDelayMs: DurationMs;
  readonly drainTimeoutMs: DurationMs;
  /** Fields for the `weir serves` log line. */
  readonly description: Readonly<Record<string, string | number | boolean>>;
}

/**
 * Extra time for workers to exit after the drain delay and the drain timeout. The supervisor then kills them. A worker
 * normally exits on its own within 5 s of the drain timeout.
 */
const KILL_GRACE_MS = 7000;

export class Supervisor implements WorkerListener {
  readonly #deps: SupervisorDependencies;
  readonly #port: AcceptPort;
  readonly #restartTimers = new Set<NodeJS.Timeout>();
  /** Workers that reported a startup failure. */
  readonly #failedToStart = new WeakSet<WorkerChild>();
  readonly #allServing = Promise.withResolvers<undefined>();
  readonly #allExited = Promise.withResolvers<undefined>();
  readonly #exitCode = Promise.withResolvers<number>();
  #heartbeatTimer: NodeJS.Timeout | undefined;
  #isStarted = false;
  #isStopping = false;
  #pendingExitCode = 0;
  #lastWorkerNumber = 0;

  constructor(deps: SupervisorDependencies) {
    this.#deps = deps;
    this.#port = deps.openPort((socket) => deps.pool.dispatch(socket));
  }

  /** Why the replica is unhealthy, or null. */
  get whyUnhealthy(): string | null {
    if (this.#isStopping) return 'draining';
    return this.#isStarted ? this.#deps.pool.whyUnhealthy : 'starting';
  }

  /** Why the replica should get no traffic, or null. The replica stays ready while a worker is being replaced. */
  get whyNotReady(): string | null {
    const { pool, rules } = this.#deps;
    if (this.#isStopping) return 'draining';
    if (!this.#isStarted) return 'starting';
    return hasRules(rules) ? pool.whyNotReady : RULES_MISSING;
  }

  /** Resolves with the exit code after shutdown. */
  async run(): Promise<number> {
    try {
      await this.#start();
    } catch (error) {
      this.#stopWithError(getErrorMessage(error));
    }
    return this.#exitCode.promise;
  }

  async #start(): Promise<void> {
    const { workers, events, rules, sideListeners, logger, description } = this.#deps;
    events.start();
    this.#deps.reporter?.start();
    for (const listener of sideListeners) {
      if (this.#isStopping) return;
      await listener.listenForProbes?.();
    }
    if (this.#isStopping) return;
    await rules.start();
    for (const listener of sideListeners) {
      if (this.#isStopping) return;
      await listener.listen();
    }
    if (this.#isStopping) return;
    this.#heartbeatTimer = setInterval(() => this.#checkHeartbeats(), HEARTBEAT_INTERVAL_MS);
    for (let count = 0; count < workers; count += 1) this.#startWorker();
    await this.#allServing.promise;
    if (this.#isStopping) return;
    const grpcPort = await this.#port.listen();
    this.#isStarted = true;
    const domains = rules.current?.domains.size ?? 0;
    logger.announce('weir serves', { grpcPort, domains, ...description });
  }

  /** Drains all workers. Further calls have no effect. */
  stop(): void {
    if (this.#isStopping) return;
    this.#isStopping = true;
    void this.#stop().then(() => this.#exitCode.resolve(this.#pendingExitCode));
  }

  /** Kills all workers without draining. */
  kill(): void {
    for (const worker of this.#deps.pool.workers) worker.kill();
  }

  onReport(worker: WorkerChild, report: WorkerReport): void {
    const { pool, rollout, workers, logger } = this.#deps;
    if (report.kind === 'ready') rollout.markReady(worker, report.version);
    else if (report.kind === 'failed') this.#handleStartFailure(worker, report.text);
    else if (report.kind === 'kept-rejections') pool.keepRejections(report.kept);
    else if (report.kind === 'serving') {
      logger.info('a worker is serving', { worker: worker.number, pid: worker.pid });
      if (pool.count('serving') === workers) this.#allServing.resolve(undefined);
    } else if (
      report.kind === 'connection-ack' &&
      report.connections === Number.POSITIVE_INFINITY
    ) {
      logger.error(
        'a worker dropped a connection because it ran out of file descriptors: raise the open file limit',
        {
          worker: worker.number,
        },
      );
    } else pool.recordMetrics(worker, report);
  }

  onExit(worker: WorkerChild, exit: WorkerExit): void {
    const { pool, rollout, logger } = this.#deps;
    const { code, signal, wasHung } = exit;
    pool.remove(worker, exit);
    rollout.leave(worker);
    if (this.#isStopping) {
      if (code !== 0) this.#pendingExitCode = 1;
      if ([...pool.workers].length === 0) this.#allExited.resolve(undefined);
      return;
    }
    const reason = wasHung ? 'hung' : 'crashed';
    logger.error('a worker exited', {
      worker: worker.number,
      pid: worker.pid,
      reason,
      ...(code === null ? {} : { code }),
      ...(signal === null ? {} : { signal }),
    });
    this.#scheduleRestart(reason, this.#failedToStart.has(worker));
  }

  #startWorker(): void {
    const { start, pool, rollout } = this.#deps;
    // A fatal error may have started the shutdown while the first workers were being started.
    if (this.#isStopping) return;
    this.#lastWorkerNumber += 1;
    let worker: WorkerChild;
    try {
      worker = start(this.#lastWorkerNumber, this);
    } catch (error) {
      this.#deps.logger.error('cannot start a worker process', { error: String(error) });
      this.#scheduleRestart('crashed');
      return;
    }
    pool.add(worker);
    rollout.join(worker);
  }

  #scheduleRestart(reason: 'crashed' | 'hung', hasFailedToStart = false): void {
    const { restarts, pool, monotonicNow } = this.#deps;
    // A replacement worker may fail to start because a file that it reads is temporarily invalid. If other workers are
    // serving, the failure does not count toward the crash limit, so the supervisor keeps retrying.
    const isTolerated = hasFailedToStart && pool.count('serving') > 0;
    const delayMs = isTolerated ? RESTART_DELAY_MS_MAX : restarts.recordExit(monotonicNow());
    if (delayMs === null) {
      this.#stopWithError(
        `${restarts.summary}, so the supervisor stopped restarting workers: see the earlier errors for the cause`,
      );
      return;
    }
    pool.restarts[reason] += 1;
    const timer = setTimeout(() => {
      this.#restartTimers.delete(timer);
      this.#startWorker();
    }, delayMs);
    this.#restartTimers.add(timer);
  }

  /**
   * During the supervisor's startup, a worker that cannot start is fatal, because all workers would fail the same way.
   * After startup, the worker is restarted.
   */
  #handleStartFailure(worker: WorkerChild, text: string): void {
    if (this.#isStarted) {
      this.#failedToStart.add(worker);
      this.#deps.logger.error('a worker cannot start', { worker: worker.number, error: text });
    } else this.#stopWithError(text);
  }

  /** Drains the remaining workers and exits with code 1. */
  #stopWithError(text: string): void {
    if (this.#isStopping) return;
    this.#pendingExitCode = 1;
    // PANIC is logged at every LOG_LEVEL.
    this.#deps.logger.log('PANIC', 'weir is exiting after a fatal error', { error: text });
    this.stop();
  }

  #checkHeartbeats(): void {
    for (const worker of this.#deps.pool.workers) worker.checkHeartbeat();
  }

  async #stop(): Promise<void> {
    const { events, pool, rules, sideListeners, rollout, logger } = this.#deps;
    const { drainDelayMs, drainTimeoutMs } = this.#deps;
    logger.announce('draining connections', { drainDelayMs, drainTimeoutMs });
    events.recordStopping();
    this.#allServing.resolve(undefined);
    for (const timer of this.#restartTimers) clearTimeout(timer);
    rollout.close();
    const rulesClosed = rules.close();
    for (const worker of pool.workers) worker.stop();
    if ([...pool.workers].length === 0) this.#allExited.resolve(undefined);
    const killTimer = setTimeout(() => this.kill(), drainDelayMs + drainTimeoutMs + KILL_GRACE_MS);
    await awaitWithin(this.#allExited.promise, drainDelayMs);
    this.#port.close();
    await this.#allExited.promise;
    clearTimeout(killTimer);
    clearInterval(this.#heartbeatTimer);
    // The HTTP ports close only now, so that a scrape in flight includes the workers' final metric counts.
    await Promise.allSettled([
      ...sideListeners.map((listener) => listener.close(drainTimeoutMs)),
      rulesClosed,
    ]);
    const listenersFlushed = Promise.all(sideListeners.map(async (listener) => listener.flush?.()));
    await this.#deps.reporter?.stop(METRICS_FLUSH_MS_MAX);
    await events.stop();
    await listenersFlushed;
    logger.flush();
    logger.announce('weir stopped');
  }
}
