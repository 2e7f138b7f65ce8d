/** Creates a logger that collects its lines in an array. */
import { Logger } from '../../src/telemetry/logger.ts';

export function createTestLogger(): { readonly logger: Logger; readonly lines: string[] } {
  const lines: string[] = [];
  const write = (line: string): number => lines.push(line);
  return { lines, logger: new Logger({ level: 'DEBUG', format: 'text', write, now: () => 0 }) };
}
