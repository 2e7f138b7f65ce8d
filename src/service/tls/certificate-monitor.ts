/**
 * Warns about certificates that have expired or expire soon: at startup, when the file changes, and daily. Weir keeps
 * using an expired certificate, but TLS peers reject it.
 */
import { readFile } from 'node:fs/promises';
import type { WallMs } from '../../core/time.ts';
import { parseCertificates } from '../../protocol/tls/pem.ts';
import { Revocations } from '../../protocol/tls/revocations.ts';
import { Poller } from '../../runtime/poller.ts';
import type { Logger } from '../../telemetry/logger.ts';
import type { CertificateFile } from './certificate-files.ts';

const POLL_INTERVAL_MS = 10_000;
const DAY_MS = 86_400_000;
/**
 * Warn when this fraction of the lifetime is left. Certificates are usually renewed with a third left, so by then the
 * renewal has probably failed.
 */
const WARNING_LIFETIME_FRACTION = 0.1;

/** Each parser throws if the PEM is invalid. */
const VALIDITY_PARSERS = { chain: parseChainValidity, ca: parseCaValidity, crl: parseCrlValidity };

interface Validity {
  readonly from: WallMs;
  readonly to: WallMs;
}

interface CertificateState {
  pem: Buffer;
  validity: Validity;
  /** When the expiry was last logged, or 0 if never. */
  loggedAt: WallMs;
}

export class CertificateMonitor {
  readonly #files: readonly CertificateFile[];
  readonly #logger: Pick<Logger, 'warn' | 'error'>;
  readonly #now: () => WallMs;
  readonly #states = new Map<CertificateFile, CertificateState>();
  #isPolling = false;
  readonly #poller = new Poller(() => void this.poll());

  constructor(
    files: readonly CertificateFile[],
    logger: Pick<Logger, 'warn' | 'error'>,
    now: () => WallMs,
  ) {
    this.#files = files;
    this.#logger = logger;
    this.#now = now;
  }

  get validities(): [certificate: string, validity: Validity][] {
    return [...this.#states].map(([{ certificate }, { validity }]) => [certificate, validity]);
  }

  start(): void {
    if (this.#files.length === 0) return;
    void this.poll();
    this.#poller.start(POLL_INTERVAL_MS);
  }

  stop(): void {
    this.#poller.stop();
  }

  /**
   * Never rejects. Skips an unreadable or invalid file silently, because the component that uses the file logs the
   * error.
   */
  async poll(): Promise<void> {
    if (this.#isPolling) return;
    this.#isPolling = true;
    for (const file of this.#files) {
      const pem = await readFile(file.path).catch(() => null);
      if (pem !== null) this.#update(file, pem);
      this.#logExpiry(file);
    }
    this.#isPolling = false;
  }

  #update(file: CertificateFile, pem: Buffer): void {
    if (this.#states.get(file)?.pem.equals(pem) === true) return;
    try {
      this.#states.set(file, { pem, validity: VALIDITY_PARSERS[file.kind](pem), loggedAt: 0 });
    } catch {
      // The previous certificate is still in use.
    }
  }

  #logExpiry(file: CertificateFile): void {
    const state = this.#states.get(file);
    if (state === undefined) return;
    const now = this.#now();
    const { from, to } = state.validity;
    const remainingMs = to - now;
    if (to === Number.POSITIVE_INFINITY || remainingMs > (to - from) * WARNING_LIFETIME_FRACTION)
      return;
    if (now - state.loggedAt < DAY_MS) return;
    state.loggedAt = now;
    const { certificate, path } = file;
    const fields = { certificate, path, ends: new Date(to).toISOString() };
    if (remainingMs > 0) this.#logger.warn('a certificate expires soon: renew it', fields);
    else this.#logger.error('a certificate has expired: renew it', fields);
  }
}

/** A chain is valid until the earliest expiry of its certificates. */
function parseChainValidity(pem: Buffer): Validity {
  return parseValidities(pem).reduce((first, validity) =>
    validity.to < first.to ? validity : first,
  );
}

/** A CA bundle accepts clients until the latest expiry of its certificates. */
function parseCaValidity(pem: Buffer): Validity {
  return parseValidities(pem).reduce((last, validity) => (validity.to > last.to ? validity : last));
}

function parseCrlValidity(pem: Buffer): Validity {
  const { from, to } = new Revocations(pem);
  return { from, to };
}

function parseValidities(pem: Buffer): Validity[] {
  return parseCertificates(pem).map(({ validFrom, validTo }) => ({
    from: Date.parse(validFrom),
    to: Date.parse(validTo),
  }));
}
