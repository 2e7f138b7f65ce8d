/**
 * Sends lines to a statsd server without blocking or throwing. The buffer is bounded. An outage is reported once when
 * it starts and once when it ends.
 */

import type { DurationMs } from '../../core/time.ts';
import { awaitWithin } from '../../runtime/waits.ts';
import { openTransport, type StatsdAddress, type StatsdTransport } from './transport.ts';

/** About 50,000 lines. envoyproxy/ratelimit has the same buffer size. */
export const BUFFERED_BYTES_MAX = 4 * 1024 * 1024;
/** The delay before reconnecting, as in envoyproxy/ratelimit. */
const RETRY_MS = 3000;

export interface SenderEvents {
  onLost(reason: string): void;
  onRestored(): void;
}

export class LineSender {
  readonly #address: StatsdAddress;
  readonly #events: SenderEvents;
  #transport: StatsdTransport | null = null;
  #opening: Promise<void> | null = null;
  #retryTimer: NodeJS.Timeout | null = null;
  #isServerUnavailable = false;
  #hasFoundServer = false;
  #isClosed = false;
  #buffer: string[] = [];
  #bufferedBytes = 0;
  droppedLines = 0;

  constructor(address: StatsdAddress, events: SenderEvents) {
    this.#address = address;
    this.#events = events;
  }

  /** Tries to connect, and reports no failure. Once it has returned true, it always does. Call `send` only after that. */
  async findServer(): Promise<boolean> {
    if (!this.#hasFoundServer) {
      this.#transport = await this.#connect().catch(() => null);
      this.#hasFoundServer = this.#transport !== null;
    }
    return this.#hasFoundServer;
  }

  /** Lines must not end in a newline. */
  send(lines: readonly string[]): void {
    if (lines.length === 0) return;
    const bytes = lines.reduce((sum, line) => sum + Buffer.byteLength(line) + 1, 0);
    const bufferedBytes = this.#transport?.bufferedBytes ?? this.#bufferedBytes;
    if (this.#isClosed || bufferedBytes + bytes > BUFFERED_BYTES_MAX) {
      this.droppedLines += lines.length;
    } else if (this.#transport === null) {
      for (const line of lines) this.#buffer.push(line);
      this.#bufferedBytes += bytes;
      if (this.#retryTimer === null) this.#opening ??= this.#open();
    } else {
      this.#transport.write(lines);
    }
  }

  /** Waits at most `graceMs` for buffered lines to be sent. Never rejects. */
  async close(graceMs: DurationMs): Promise<void> {
    await awaitWithin(this.#end(), graceMs);
  }

  async #end(): Promise<void> {
    await this.#opening;
    this.#isClosed = true;
    if (this.#retryTimer !== null) clearTimeout(this.#retryTimer);
    const transport = this.#transport;
    this.#transport = null;
    await transport?.end();
  }

  #connect(): Promise<StatsdTransport> {
    return openTransport(this.#address, () => this.#onDisconnect('the connection was closed'));
  }

  async #open(): Promise<void> {
    try {
      this.#transport = await this.#connect();
      if (this.#isServerUnavailable) this.#events.onRestored();
      this.#isServerUnavailable = false;
      this.#transport.write(this.#buffer);
      this.#buffer = [];
      this.#bufferedBytes = 0;
    } catch (error) {
      this.#onDisconnect(error instanceof Error ? error.message : String(error));
    } finally {
      this.#opening = null;
    }
  }

  #onDisconnect(reason: string): void {
    this.#transport = null;
    if (this.#isClosed) return;
    if (!this.#isServerUnavailable) this.#events.onLost(reason);
    this.#isServerUnavailable = true;
    this.#retryTimer = setTimeout(() => {
      this.#retryTimer = null;
      this.#opening = this.#open();
    }, RETRY_MS).unref();
  }
}
