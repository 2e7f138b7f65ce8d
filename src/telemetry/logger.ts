/**
 * A structured logger. Messages are constants, and variable data goes into fields. Operators can then search for a
 * message, and the logger can throttle repeats. Logging never throws, because a log failure must not fail a request.
 */
import type { WallMs } from '../core/time.ts';
import { formatJsonLine, formatTextLine, type LogFields, type LogLevelName } from './log-line.ts';
import { RepeatGuard } from './repeat-guard.ts';

export type { LogFields, LogLevelName } from './log-line.ts';

export interface LoggerOptions {
  /** The lowest level that is written. */
  readonly level: LogLevelName;
  readonly format: 'text' | 'json';
  /** Receives a line including its newline. */
  readonly write: (line: string) => void;
  readonly now: () => WallMs;
  /** Added to every line, for example to identify the process. */
  readonly fields?: LogFields;
}

const SEVERITY: Readonly<Record<LogLevelName, number>> = {
  TRACE: 0,
  DEBUG: 1,
  INFO: 2,
  WARN: 3,
  ERROR: 4,
  FATAL: 5,
  PANIC: 6,
};

const NO_FIELDS: LogFields = {};

export class Logger {
  readonly #options: LoggerOptions;
  readonly #severityMin: number;
  readonly #repeats = new RepeatGuard();

  constructor(options: LoggerOptions) {
    this.#options = options;
    this.#severityMin = SEVERITY[options.level];
  }

  isEnabled(level: LogLevelName): boolean {
    return SEVERITY[level] >= this.#severityMin;
  }

  trace(message: string, fields: LogFields = NO_FIELDS): void {
    this.log('TRACE', message, fields);
  }

  debug(message: string, fields: LogFields = NO_FIELDS): void {
    this.log('DEBUG', message, fields);
  }

  info(message: string, fields: LogFields = NO_FIELDS): void {
    this.log('INFO', message, fields);
  }

  warn(message: string, fields: LogFields = NO_FIELDS): void {
    this.log('WARN', message, fields);
  }

  error(message: string, fields: LogFields = NO_FIELDS): void {
    this.log('ERROR', message, fields);
  }

  fatal(message: string, fields: LogFields = NO_FIELDS): void {
    this.log('FATAL', message, fields);
  }

  log(level: LogLevelName, message: string, fields: LogFields): void {
    if (!this.isEnabled(level)) return;
    const suppressed = this.#repeats.record(message, this.#options.now());
    if (suppressed < 0) return;
    this.#write(level, message, suppressed === 0 ? fields : { ...fields, suppressed });
  }

  /** Always writes the line, ignoring the log level and throttling. Use it for notices that operators must see. */
  announce(message: string, fields: LogFields = NO_FIELDS, level: LogLevelName = 'INFO'): void {
    this.#write(level, message, fields);
  }

  /** Logs how many repeats of each message were suppressed since it was last written. Call at shutdown. */
  flush(): void {
    for (const [message, suppressed] of this.#repeats.takeUnreported()) {
      this.#write('INFO', 'suppressed repeated messages', { message, suppressed });
    }
  }

  get suppressedCount(): number {
    return this.#repeats.suppressedCount;
  }

  #write(level: LogLevelName, message: string, fields: LogFields): void {
    const { format, write, now } = this.#options;
    try {
      const allFields =
        this.#options.fields === undefined ? fields : { ...fields, ...this.#options.fields };
      const entry = { time: new Date(now()).toISOString(), level, message, fields: allFields };
      write(`${format === 'json' ? formatJsonLine(entry) : formatTextLine(entry)}\n`);
    } catch {
      // There is nowhere else to report the error.
    }
  }
}
