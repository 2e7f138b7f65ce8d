import type { Logger } from '../../telemetry/logger.ts';

/** Logs exceptions that affect only one request or connection. */
export function createErrorLog(logger: Logger): (message: string, error: unknown) => void {
  return (message, error) => {
    const text = error instanceof Error ? (error.stack ?? error.message) : String(error);
    logger.error(message, { error: text });
  };
}
