import { getErrorStack } from '../../core/error-text.ts';
import type { Logger } from '../../telemetry/logger.ts';

/** Logs exceptions that affect only one request or connection. */
export function createErrorLog(logger: Logger): (message: string, error: unknown) => void {
  return (message, error) => logger.error(message, { error: getErrorStack(error) });
}
