/**
 * A snapshot is a local file with a copy of the overrides or customer limits in Redis. This class loads the file at
 * startup and keeps it up to date. Failures are reported, and never stop the service.
 */

import { getErrorMessage } from '../../core/error-text.ts';
import type { DurationMs } from '../../core/time.ts';
import { monotonicNow } from '../../runtime/clocks.ts';
import { SnapshotFile } from '../../runtime/snapshot-file.ts';
import type { Logger } from '../../telemetry/logger.ts';
import { type ReplicationHealth, SNAPSHOT_NAMES } from './replication-health.ts';

const FORMAT_VERSION = 1;
/** The pause after a write is this many times as long as the write took. */
const PAUSE_FACTOR = 10;
const PAUSE_MS_MAX: DurationMs = 30_000;

export interface SnapshotOptions {
  /** SNAPSHOT_DIR. */
  readonly directory: string;
  /** The Redis key prefix of the state. A snapshot with a different prefix belongs to a different fleet. */
  readonly key: string;
  /** Workers only read the file that their supervisor writes. */
  readonly isReadOnly: boolean;
  readonly health: ReplicationHealth;
  readonly logger: Pick<Logger, 'warn'>;
}

export interface Snapshot<Header> {
  /** Compared by identity, to skip writing the same state again. */
  readonly state: unknown;
  readonly header: Header;
  readonly texts: Iterable<string>;
  /**
   * Whether the existing file already includes this state, judging by its header `stored`. Replicas may share the
   * directory, so a lagging replica must not overwrite a newer file.
   */
  readonly isIncludedIn: (stored: Header) => boolean;
}

export class SnapshotKeeper<Header extends object> {
  readonly #options: SnapshotOptions;
  readonly #kind: keyof typeof SNAPSHOT_NAMES;
  readonly #file: SnapshotFile;
  #savedState: unknown = null;
  #hasLoadFailed = false;
  /** True until the operator deletes a file that was set aside. It may be the only copy of some changes. */
  #hasInvalidFile = false;
  #writing: Promise<void> | null = null;
  #pauseEnd = 0;

  constructor(kind: keyof typeof SNAPSHOT_NAMES, options: SnapshotOptions) {
    this.#options = options;
    this.#kind = kind;
    this.#file = new SnapshotFile(options.directory, SNAPSHOT_NAMES[kind]);
  }

  /** True while the file is one that `load` could not read. */
  get hasLoadFailed(): boolean {
    return this.#hasLoadFailed;
  }

  /**
   * Calls `activate` only if the whole file is valid. A file of another key prefix that `isBlank` has nothing to lose, so
   * it counts as absent. Never rejects.
   */
  async load(
    visit: (text: string) => void,
    activate: (header: Header) => Promise<void>,
    isBlank: (header: Header) => boolean = () => false,
  ): Promise<void> {
    try {
      const header = await this.#file.read(visit);
      const isForeign = (header as { key?: unknown } | null)?.key !== this.#options.key;
      if (header !== null && !(isForeign && isBlank(header as Header)))
        await activate(this.#checkHeader(header));
      await this.#reportInvalidFile();
    } catch (error) {
      this.#hasLoadFailed = true;
      this.#report('read', error);
    }
  }

  /** Starts a write, unless the file is up to date or was written too recently. Call this regularly. */
  offer(snapshot: Snapshot<Header>): void {
    if (this.#writing !== null || monotonicNow() < this.#pauseEnd) return;
    this.#writing = this.#save(snapshot).finally(() => {
      this.#writing = null;
    });
  }

  /** Writes the snapshot even if the last write was recent. Never rejects. */
  async flush(snapshot: Snapshot<Header>): Promise<void> {
    await this.#writing;
    await this.#save(snapshot);
  }

  async #save({ state, header, texts, isIncludedIn }: Snapshot<Header>): Promise<void> {
    const { key, isReadOnly } = this.#options;
    if (isReadOnly) return;
    if (state === this.#savedState)
      return this.#hasInvalidFile ? this.#reportInvalidFile() : undefined;
    const start = monotonicNow();
    try {
      if (this.#hasLoadFailed) await this.#file.setAside();
      this.#hasLoadFailed = false;
      const isCurrent = await this.#file
        .readHeader()
        .then((stored) => isIncludedIn(this.#checkHeader(stored)))
        .catch(() => false);
      if (!isCurrent)
        await this.#file.write({ weirSnapshot: FORMAT_VERSION, key, ...header }, texts);
      this.#savedState = state;
      await this.#reportInvalidFile();
    } catch (error) {
      this.#report('write', error);
    }
    const end = monotonicNow();
    this.#pauseEnd = end + Math.min(PAUSE_FACTOR * (end - start), PAUSE_MS_MAX);
  }

  /** Clears the problem if no file is set aside. */
  async #reportInvalidFile(): Promise<void> {
    const { health, isReadOnly } = this.#options;
    this.#hasInvalidFile = !isReadOnly && (await this.#file.hasInvalidFile());
    const message = `an unreadable snapshot was moved to ${this.#file.invalidPath}, so changes may be missing. Check the ${this.#kind}, and then delete that file`;
    health.report(`${this.#kind}_snapshot`, this.#hasInvalidFile ? message : null);
  }

  #checkHeader(header: unknown): Header {
    const { weirSnapshot: format, key } = header as { weirSnapshot?: unknown; key?: unknown };
    if (format !== FORMAT_VERSION)
      throw new Error('the file has a format that this release cannot read');
    if (key !== this.#options.key)
      throw new Error('the file was written with another CACHE_KEY_PREFIX');
    return header as Header;
  }

  #report(action: 'read' | 'write', error: unknown): void {
    const { health, logger, isReadOnly } = this.#options;
    // Workers leave the report to the supervisor. A worker never writes the file, so it could not clear the problem.
    if (isReadOnly) return;
    const details = { path: this.#file.path, error: getErrorMessage(error) };
    const message = `cannot ${action} the snapshot ${details.path}: ${details.error}`;
    if (health.report(`${this.#kind}_snapshot`, message))
      logger.warn(`cannot ${action} a snapshot`, details);
  }
}
