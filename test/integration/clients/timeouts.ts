/** Lets a test wait longer than Envoy's default `stream_idle_timeout` of 300 s. */
import { getConnectionConfig, type Listener } from '../../support/servers/envoy-listeners.ts';

const IDLE_MS = 1000;
/** A silence of this length ends a request, unless its recipe sets a longer idle timeout. */
export const PAST_DEFAULTS_MS = 1.5 * IDLE_MS;

/** Shortens the timeout only if the recipe has left it at its default. */
export function shortenDefaultTimeouts(listener: Listener): void {
  const config = getConnectionConfig(listener);
  Object.assign(config, { stream_idle_timeout: `${IDLE_MS / 1000}s`, ...config });
}
