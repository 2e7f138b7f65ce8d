/**
 * Opens the HTTP port before the limits load, so that `/livez` responds during a long start. Until the rest of the
 * service has started, `/ready` and `/healthcheck` fail and `/json` makes no decisions.
 */
import type { HttpResult, Replica } from '../../admin/replica/replica.ts';
import type { SideListener } from '../service.ts';

export const STARTING = 'starting';
const STILL_STARTING_RESPONSE: HttpResult = {
  status: 503,
  contentType: 'text/plain; charset=utf-8',
  body: 'Weir is starting: retry when /ready returns 200\n',
  reason: null,
};

export class StartupGate {
  #isStarted = false;

  /** Wraps `replica`. Until the service has started, the wrapper reports unhealthy and responds to `/json` with 503. */
  guard(replica: Replica): Replica {
    return {
      ...replica,
      json: (...request) =>
        this.#isStarted ? replica.json(...request) : Promise.resolve(STILL_STARTING_RESPONSE),
      isHealthy: () => this.#isStarted && replica.isHealthy(),
      whyUnhealthy: () => (this.#isStarted ? replica.whyUnhealthy() : STARTING),
      whyNotReady: () => (this.#isStarted ? replica.whyNotReady() : STARTING),
    };
  }

  /** The returned listener binds the port in `listenForProbes`. Its `listen` marks the service as started. */
  wrap(listener: SideListener): SideListener {
    let listening: Promise<number> | null = null;
    const bind = (): Promise<number> => (listening ??= listener.listen());
    return {
      listenForProbes: async () => {
        await bind();
      },
      listen: async () => {
        const port = await bind();
        this.#isStarted = true;
        return port;
      },
      close: async (graceMs) => {
        // Closing a server that is still binding would leave `listen` pending forever.
        await listening?.catch(() => {});
        await listener.close(graceMs);
      },
    };
  }
}
