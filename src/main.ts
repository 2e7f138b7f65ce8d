/** The server's entry point: reads the settings, starts the service and handles signals. */
import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { useBytecode } from './runtime/bytecode.ts';
import { tuneV8 } from './runtime/v8-flags.ts';
import type * as Composition from './service/compose.ts';
import { resolveWorkerCount, WORKER_ROLE } from './service/workers/protocol.ts';
import { readSettings } from './settings/read-settings.ts';
import type { Logger } from './telemetry/logger.ts';

const EXIT_INVALID_SETTINGS = 2;
/** Startup failed, or the shutdown was forced. */
const EXIT_FAILURE = 1;
/** If shutdown hangs, the process exits after the drain delay, the drain timeout and this extra time. */
const FORCE_EXIT_AFTER_MS = 5000;
/** Under `npm start`, one Ctrl-C arrives twice: from the terminal, and again from npm within this time. */
const REPEATED_SIGNAL_MS = process.env['npm_lifecycle_event'] === 'start' ? 1000 : 0;

// Otherwise Node opens a debugger on SIGUSR1, through which any local user could run code.
process.on('SIGUSR1', () => {});

/**
 * Until the service exists, there is nothing to drain, so a signal exits immediately. Without a handler, PID 1 in a
 * container would ignore the signal.
 */
let onSignal = (_signal: string): void => process.exit(0);

const result = readSettings(process.env, existsSync);
const { notes, warnings } = result;
if ('problems' in result) {
  for (const note of [...warnings, ...notes]) process.stderr.write(`weir: note: ${note}\n`);
  for (const problem of result.problems) process.stderr.write(`weir: ${problem}\n`);
  process.exit(EXIT_INVALID_SETTINGS);
}

const { settings } = result;
const { drainDelayMs, drainTimeoutMs } = settings.server;
const stopMsMax = drainDelayMs + drainTimeoutMs + FORCE_EXIT_AFTER_MS;
const workers = resolveWorkerCount(settings);
void run().catch((error: unknown) => {
  process.stderr.write(`weir: ${error instanceof Error ? error.message : String(error)}\n`);
  process.exit(EXIT_FAILURE);
});

async function run(): Promise<void> {
  const [role, workerNumber] = process.argv.slice(2);
  if (role === WORKER_ROLE && process.send !== undefined) return work(Number(workerNumber));
  for (const signal of ['SIGTERM', 'SIGINT', 'SIGHUP']) process.on(signal, () => onSignal(signal));
  return workers > 1 ? supervise() : serve();
}

async function importService(): Promise<typeof Composition> {
  tuneV8(process.env['NODE_OPTIONS']);
  // The source consists of ES modules, whose bytecode cannot be saved after they have run.
  if (!import.meta.url.endsWith('.ts')) useBytecode(fileURLToPath(new URL('.', import.meta.url)));
  return await import('./service/compose.ts');
}

async function work(number: number): Promise<void> {
  const { compose } = await importService();
  const { runWorker } = await import('./service/workers/run-worker.ts');
  await runWorker({ number, stopMsMax, compose: (context) => compose(settings, context) });
}

async function serve(): Promise<void> {
  const { compose } = await importService();
  const { service, logger } = await compose(settings);
  setUpProcess(logger, {
    stop: () => {
      setTimeout(() => process.exit(EXIT_FAILURE), stopMsMax).unref();
      void service.stop().then(() => process.exit(0));
    },
    kill: () => {},
  });
  await service.start();
}

async function supervise(): Promise<void> {
  const { composeSupervisor } = await import('./service/workers/compose-supervisor.ts');
  const launch = { workers, entry: new URL(import.meta.url), env: process.env };
  const { supervisor, logger } = await composeSupervisor(settings, launch);
  setUpProcess(logger, supervisor);
  process.exit(await supervisor.run());
}

/**
 * Logs the notes about the settings and installs the signal handler: the first signal drains, and a second exits
 * immediately.
 */
function setUpProcess(logger: Logger, server: { stop(): void; kill(): void }): void {
  for (const note of warnings) logger.announce('configuration warning', { note }, 'WARN');
  for (const note of notes) logger.announce('configuration note', { note });
  onSignal = () => {
    const firstAt = performance.now();
    onSignal = (signal) => {
      if (performance.now() - firstAt < REPEATED_SIGNAL_MS) return;
      logger.warn('received a second signal: exiting immediately', { signal });
      server.kill();
      process.exit(EXIT_FAILURE);
    };
    server.stop();
  };
}
