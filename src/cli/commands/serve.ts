/**
 * `weir serve`. It restarts Node with a V8 option, so it imports only types: any other import would be loaded twice.
 */
import type { CommandSpec } from '../command.ts';
import type { ExitCode } from '../errors.ts';

/** Limits V8 to one worker thread (docs/internals/process.md). Node accepts the option only at startup. */
const V8_OPTION = '--v8-pool-size';

export const serveCommand: CommandSpec = {
  name: 'serve',
  summary: 'Run the rate limit service',
  details:
    'Serves gRPC on port 8081 and HTTP on port 8080 until SIGTERM or SIGINT. Environment variables configure the ' +
    'service: set LIMITS_DIRECTORY to your limits files and REDIS_URL to your Redis server.',
  exitCodes: { 0: 'stopped by a signal', 1: 'a port could not be opened' },
  run: () => serve().then(() => (process.exitCode ?? 0) as ExitCode),
};

/** Resolves once the service is running. */
export async function serve(): Promise<void> {
  const nodeOptions = [...process.execArgv, process.env['NODE_OPTIONS'] ?? ''].join(' ');
  // A process that has an IPC channel to its parent is not re-executed, because execve would break the channel.
  if (!nodeOptions.includes(V8_OPTION) && process.send === undefined) reexecWithV8Option();
  await import('../../main.ts');
}

/** Does nothing before Node 22.15, which introduced process.execve. */
function reexecWithV8Option(): void {
  const { execPath, execArgv, argv, env } = process;
  const { execve } = process as Partial<ProcessWithExecve>;
  execve?.(execPath, [execPath, `${V8_OPTION}=1`, ...execArgv, ...argv.slice(1)], env);
}

interface ProcessWithExecve {
  execve(file: string, args: readonly string[], env: NodeJS.ProcessEnv): never;
}
