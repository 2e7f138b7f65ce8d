/**
 * Polls the certificate files every second, and applies changes to new connections.
 *
 * File system events would be unreliable: Kubernetes swaps symlinks, other tools overwrite files in place, and network
 * file systems send no events. Invalid files are logged once, and the previous ones stay active. The server's key pair
 * is reloaded independently of the client CA and CRL files.
 */
import { readFile } from 'node:fs/promises';
import type { ServerTls } from '../../protocol/tls/server-tls.ts';
import { Poller } from '../../runtime/poller.ts';
import type { ServerTlsFiles } from '../../settings/settings.ts';
import type { Logger } from '../../telemetry/logger.ts';

const POLL_INTERVAL_MS = 1000;

export interface TlsReloaderOptions {
  /** The port's name in log messages, such as `gRPC`. */
  readonly port: string;
  readonly files: ServerTlsFiles;
  readonly initial: ServerTls;
  /** Activates the files. Throws, and changes nothing, if they are invalid. */
  readonly apply: (tls: ServerTls) => void;
  readonly logger: Pick<Logger, 'info' | 'error'>;
  readonly pollIntervalMs?: number;
}

/** File contents by ServerTls field name. Null if a file is not configured. */
type FileContents = Readonly<Record<string, Buffer | null>>;

/** Files that are reloaded together, such as a certificate and its key. */
interface FileGroup {
  readonly name: string;
  readonly paths: Readonly<Record<string, string | null>>;
  /**
   * If false, a change applies only after two consecutive polls read the same contents. The CA and CRL files need that
   * delay, because a partly written file can be valid and lock clients out. A partly updated key pair fails validation,
   * so it needs no delay.
   */
  readonly appliesOnFirstRead: boolean;
  /** The contents at the previous poll. */
  lastRead: FileContents;
  /** The contents that were last applied or rejected. */
  lastHandled: FileContents;
  lastError: string;
}

export class TlsReloader {
  readonly #options: TlsReloaderOptions;
  readonly #groups: readonly FileGroup[];
  #active: ServerTls;
  #isPolling = false;
  readonly #poller = new Poller(() => void this.poll());
  readonly counts = { applied: 0, failed: 0 };

  constructor(options: TlsReloaderOptions) {
    this.#options = options;
    this.#active = options.initial;
    const { cert, key, clientCa, clientCrl = null } = options.initial;
    const { certPath, keyPath, clientCaPath, clientCrlPath } = options.files;
    const [keyPair, clientTrust] = [
      { cert, key },
      { clientCa, clientCrl },
    ];
    this.#groups = [
      {
        name: 'certificates',
        paths: { cert: certPath, key: keyPath },
        appliesOnFirstRead: true,
        lastRead: keyPair,
        lastHandled: keyPair,
        lastError: '',
      },
      {
        name: 'client CA files',
        paths: { clientCa: clientCaPath, clientCrl: clientCrlPath },
        appliesOnFirstRead: false,
        lastRead: clientTrust,
        lastHandled: clientTrust,
        lastError: '',
      },
    ];
  }

  start(): void {
    this.#poller.start(this.#options.pollIntervalMs ?? POLL_INTERVAL_MS);
  }

  stop(): void {
    this.#poller.stop();
  }

  /** Never rejects. */
  async poll(): Promise<void> {
    // Do not pile up reads on a file system that hangs.
    if (this.#isPolling) return;
    this.#isPolling = true;
    for (const group of this.#groups) {
      try {
        const contents = await readFiles(group.paths);
        // Reset, so that an error that recurs after a successful read is logged again.
        group.lastError = '';
        this.#applyIfChanged(group, contents);
      } catch (error) {
        this.#reportError(group, (error as Error).message);
      }
    }
    this.#isPolling = false;
  }

  #applyIfChanged(group: FileGroup, contents: FileContents): void {
    const isStable = haveSameContents(contents, group.lastRead);
    group.lastRead = contents;
    if (haveSameContents(contents, group.lastHandled) || !(isStable || group.appliesOnFirstRead))
      return;
    const tls = { ...this.#active, ...contents };
    try {
      this.#options.apply(tls);
    } catch (error) {
      // The other file of the group may not have been written yet.
      if (!isStable) return;
      group.lastHandled = contents;
      throw error;
    }
    group.lastHandled = contents;
    this.#active = tls;
    this.counts.applied++;
    this.#options.logger.info(`${this.#options.port}: the ${group.name} were reloaded`);
  }

  #reportError(group: FileGroup, text: string): void {
    if (text === group.lastError) return;
    group.lastError = text;
    this.counts.failed++;
    const message = `${this.#options.port}: reload failed: keeping the previous ${group.name}`;
    this.#options.logger.error(message, { error: text });
  }
}

async function readFiles(paths: FileGroup['paths']): Promise<FileContents> {
  const contents = Object.entries(paths).map(
    async ([name, path]) => [name, path === null ? null : await readFile(path)] as const,
  );
  return Object.fromEntries(await Promise.all(contents));
}

function haveSameContents(first: FileContents, second: FileContents): boolean {
  return Object.entries(first).every(([name, bytes]) => {
    const otherBytes = second[name] ?? null;
    return bytes === null || otherBytes === null ? bytes === otherBytes : bytes.equals(otherBytes);
  });
}
