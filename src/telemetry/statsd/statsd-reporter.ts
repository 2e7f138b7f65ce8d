/**
 * Periodically sends count deltas to a statsd server. The counts are the same as for `/metrics`. The only extra work
 * per request is to increment a 1 ms latency bucket.
 */
import type { DurationMs } from '../../core/time.ts';
import { yieldToEventLoop } from '../../runtime/pacer.ts';
import { Poller } from '../../runtime/poller.ts';
import type { CountsReporter } from '../counts-exchange.ts';
import type { LineFormat } from './line-format.ts';
import type { LineSender } from './line-sender.ts';
import { ReportConverter } from './report-stats.ts';

/** How many lines are formatted per event loop turn: about 2 ms of work. */
const LINES_PER_TURN = 2000;

export interface StatsdReporterOptions {
  readonly counts: CountsReporter;
  readonly format: LineFormat;
  readonly sender: LineSender;
  /** Builds no report until the server has accepted a connection. The first report then has all earlier counts. */
  readonly isOptional?: boolean;
  readonly everyMs: DurationMs;
}

export class StatsdReporter {
  readonly #options: StatsdReporterOptions;
  readonly #converter = new ReportConverter();
  readonly #poller = new Poller(() => void this.report());
  #reporting: Promise<void> | null = null;

  constructor(options: StatsdReporterOptions) {
    this.#options = options;
  }

  start(): void {
    this.#poller.start(this.#options.everyMs);
  }

  /** Reports never overlap: while one is running, the next is skipped. */
  report(): Promise<void> {
    this.#reporting ??= this.#report().finally(() => {
      this.#reporting = null;
    });
    return this.#reporting;
  }

  /** Sends a final report. Never rejects. */
  async stop(graceMs: DurationMs): Promise<void> {
    this.#poller.stop();
    await this.#reporting;
    await this.report();
    await this.#options.sender.close(graceMs);
  }

  async #report(): Promise<void> {
    const { counts, format, sender, isOptional } = this.#options;
    if (isOptional && !(await sender.findServer())) return;
    let lines: string[] = [];
    const flush = async (): Promise<void> => {
      sender.send(lines);
      lines = [];
      await yieldToEventLoop();
    };
    for (const report of counts.take()) {
      for (const stat of this.#converter.convert(report)) {
        lines.push(format(stat));
        if (lines.length >= LINES_PER_TURN) await flush();
      }
    }
    await flush();
  }
}
