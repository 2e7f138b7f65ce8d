/** The entry point of a worker process. */

import { getErrorMessage } from '../../core/error-text.ts';
import { isTimeZone } from '../../core/rules/time-zone.ts';
import type { DurationMs } from '../../core/time.ts';
import { ReceivedRuleSource, type ReceivedRulesOptions } from './received-rules.ts';
import { SupervisorLink } from './supervisor-link.ts';
import { Worker, type WorkerDependencies } from './worker.ts';

/** What `compose` needs to build the service as a worker rather than as a standalone process. */
export interface WorkerContext {
  readonly number: number;
  readonly rules: (options: Omit<ReceivedRulesOptions, 'onReady'>) => ReceivedRuleSource;
}

/** `listener` is null if the gRPC listener cannot take connections from a supervisor. */
export interface ComposedWorker
  extends Pick<WorkerDependencies, 'service' | 'health' | 'telemetry' | 'replica' | 'overrides'> {
  readonly listener: WorkerDependencies['listener'] | null;
}

export interface RunWorkerOptions {
  readonly number: number;
  /** The worker exits with code 1 if its shutdown takes longer than this. */
  readonly stopMsMax: DurationMs;
  readonly compose: (context: WorkerContext) => Promise<ComposedWorker>;
}

const SIGNALS = ['SIGTERM', 'SIGINT', 'SIGHUP'] as const;

/** Never rejects: a failure is reported to the supervisor and exits the process. */
export async function runWorker({ number, stopMsMax, compose }: RunWorkerOptions): Promise<void> {
  const link = new SupervisorLink(process);
  // Terminals and service managers signal the whole process group. The supervisor controls the shutdown, so a worker
  // ignores these signals unless the supervisor is gone.
  for (const signal of SIGNALS) {
    process.on(signal, () => {
      if (!link.isConnected) process.exit(1);
    });
  }
  try {
    // This call loads the time zone data. Loading takes about 16 ms, which would block requests if done later.
    isTimeZone('UTC');
    let rules = null as ReceivedRuleSource | null;
    const composed = await compose({
      number,
      rules: (options) => {
        rules = new ReceivedRuleSource({
          ...options,
          onReady: (version) => void link.send({ kind: 'ready', version }),
        });
        return rules;
      },
    });
    const { listener } = composed;
    if (rules === null || listener === null)
      throw new Error(
        'cannot run as a worker: it needs the native gRPC listener and rules from a supervisor',
      );
    const worker = new Worker({
      ...composed,
      link,
      rules,
      listener,
      exit: (code) => process.exit(code),
      stopMsMax,
    });
    await worker.start();
  } catch (error) {
    const text = getErrorMessage(error);
    await link.send({ kind: 'failed', text });
    process.exit(1);
  }
}
