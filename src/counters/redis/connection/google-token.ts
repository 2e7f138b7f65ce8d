/**
 * Gets the password for Memorystore IAM authentication: an OAuth access token from Google's Application Default
 * Credentials. A connection stays authenticated after its token has expired, so it never logs in again.
 *
 * This module loads and configures Google's library, so import it lazily.
 */
import { GoogleAuth, gaxios, gcpMetadata } from 'google-auth-library';
import { getErrorMessage } from '../../../core/error-text.ts';
import type { DurationMs, MonotonicMs } from '../../../core/time.ts';
import { awaitWithin } from '../../../runtime/waits.ts';

/** redis-error-rows.ts classifies this error by its `code`. */
class GoogleCredentialsError extends Error {
  readonly code = 'GCP_CREDENTIALS';
}

const SCOPE = 'https://www.googleapis.com/auth/cloud-platform';
/** The metadata server may return the same token until 4 minutes before it expires. The library's default is 5 minutes. */
const EARLY_REFRESH_MS: DurationMs = 225_000;
/** By default, the library waits forever for a response. */
const REQUEST_MS_MAX: DurationMs = 10_000;
/** An error can quote a whole HTML page. */
const CAUSE_CHARACTERS_MAX = 400;

const TIMEOUTS = {
  /** A login waits this long. A slower fetch continues, and serves the next login. */
  loginMs: 5000,
  /** A fetch is abandoned after this long, because the library gives some of its requests no timeout. */
  fetchMs: 30_000,
  /** Logins share a failure for this long, which bounds the requests to Google. */
  failureMs: 1000,
  /** A token that Redis refuses is fetched again at most this often, whatever the number of servers. */
  refusalMs: 5000,
};

// The library would first probe for a metadata server, and remember one failed probe until the process exits.
gcpMetadata.setGCPResidency(true);
// Only requests to the metadata server use this instance. That server is local, so HTTPS_PROXY cannot reach it.
gaxios.instance.interceptors.request.add({
  resolved: async ({ agent: _proxy, ...request }) => ({
    ...request,
    signal: AbortSignal.timeout(REQUEST_MS_MAX),
  }),
});

export class GoogleTokens {
  readonly #timeouts: typeof TIMEOUTS;
  /** Caches the credentials and the token. A failure replaces it, so that a corrected credentials file applies. */
  #auth = createAuth();
  #fetch: Promise<string> | null = null;
  /** When `#fetch` stops being shared. Infinity while it is pending. */
  #sharedUntil: MonotonicMs = 0;
  #keptUntil: MonotonicMs = 0;

  constructor(timeouts = TIMEOUTS) {
    this.#timeouts = timeouts;
  }

  /** Rejects if no token arrives within a few seconds. */
  async get(): Promise<string> {
    if (this.#fetch === null || performance.now() >= this.#sharedUntil)
      this.#fetch = this.#fetchToken();
    const { loginMs } = this.#timeouts;
    const token = await awaitWithin(this.#fetch, loginMs);
    if (token === undefined) throw createError(`no response in ${loginMs / 1000} s`);
    return token;
  }

  /** Call this when Redis refuses the token. A corrected service account would otherwise apply only after an hour. */
  discardRefused(): void {
    const now = performance.now();
    if (now < this.#keptUntil) return;
    this.#keptUntil = now + this.#timeouts.refusalMs;
    this.#auth = createAuth();
  }

  async #fetchToken(): Promise<string> {
    const { fetchMs, failureMs } = this.#timeouts;
    this.#sharedUntil = Infinity;
    try {
      const token = await awaitWithin(this.#auth.getAccessToken(), fetchMs);
      if (!token) throw new Error(`no token in ${fetchMs / 1000} s`);
      this.#sharedUntil = 0;
      return token;
    } catch (error) {
      this.#auth = createAuth();
      this.#sharedUntil = performance.now() + failureMs;
      // A syntax error quotes the file, which contains a private key.
      const isSyntax = error instanceof SyntaxError;
      throw createError(isSyntax ? 'the credentials file is not JSON' : getErrorMessage(error));
    }
  }
}

/** One for the process, so that all connections share a token. */
export const googleTokens = new GoogleTokens();

function createAuth(): GoogleAuth {
  return new GoogleAuth({
    scopes: [SCOPE],
    // A token needs no project. To find one, the library would run gcloud and call more APIs.
    projectId: 'unused',
    clientOptions: {
      eagerRefreshThresholdMillis: EARLY_REFRESH_MS,
      transporterOptions: { timeout: REQUEST_MS_MAX },
    },
  });
}

function createError(cause: string): Error {
  return new GoogleCredentialsError(
    `no Google credentials (${cause.slice(0, CAUSE_CHARACTERS_MAX)}): check the service account of this pod or VM, or set GOOGLE_APPLICATION_CREDENTIALS to a credentials file`,
  );
}
