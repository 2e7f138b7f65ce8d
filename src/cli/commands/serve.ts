/**
 * `weir serve`. It restarts Node with V8 options, so it imports only types: any other import would be loaded twice.
 */
import type { CommandSpec } from '../command.ts';

/**
 * Node accepts these options only at startup (docs/internals/process.md). scripts/image/ratelimit repeats them.
 *
 * Node would derive the semi-space from the available memory: 1 MiB in a 512 MiB container, which doubles the CPU time
 * per request, and 64 MiB on a large host, which doubles the memory.
 */
const ONE_BACKGROUND_THREAD = '--v8-pool-size=1';
const SEMI_SPACE = '--max-semi-space-size=8';

export const serveCommand: CommandSpec = {
  name: 'serve',
  summary: 'Run the rate limit service',
  details:
    'Serves gRPC on port 8081 and HTTP on port 8080 until SIGTERM or SIGINT. Environment variables configure the ' +
    'service: set LIMITS_DIRECTORY to your limits files and REDIS_URL to your Redis server.',
  exitCodes: { 0: 'stopped by a signal', 1: 'a port could not be opened' },
  run: () => serve().then(() => 0),
};

/** Resolves once the service has begun to start. The service ends the process itself. */
export async function serve(): Promise<void> {
  const { execPath, execArgv, argv, env } = process;
  const missing = listMissingV8Options([...execArgv, env['NODE_OPTIONS'] ?? ''].join(' '));
  // execve would break an IPC channel to the parent. It is not available on Windows.
  if (missing.length > 0 && process.send === undefined && process.platform !== 'win32')
    process.execve?.(execPath, [execPath, ...missing, ...execArgv, ...argv.slice(1)], env);
  await import('../../main.ts');
}

/** Returns the service's V8 options, without those that the user's `options` already decide. */
export function listMissingV8Options(options: string): string[] {
  const has = (name: string): boolean => options.replaceAll('_', '-').includes(name);
  // The heap and its old generation determine the semi-space, and V8 crashes if all three sizes are set.
  const hasSemiSpace =
    has('--max-semi-space-size') || (has('--max-heap-size') && has('--max-old-space-size'));
  return [
    ...(has('--v8-pool-size') ? [] : [ONE_BACKGROUND_THREAD]),
    ...(hasSemiSpace ? [] : [SEMI_SPACE]),
  ];
}
