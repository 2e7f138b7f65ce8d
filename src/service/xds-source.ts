/**
 * Builds the feed that loads limits from an xDS control plane, with its logging and metrics. A snapshot file keeps the
 * received limits for the next start.
 */

import { readFileSync } from 'node:fs';
import { rename, writeFile } from 'node:fs/promises';
import type { LimitsFeed } from '../config/reload/limits-feed.ts';
import { readSnapshotVersion } from '../config/xds/exchange.ts';
import { XdsFeed } from '../config/xds/xds-feed.ts';
import { getDefaultCas } from '../counters/redis/connection/system-cas.ts';
import { monotonicNow, wallNow } from '../runtime/clocks.ts';
import { version } from '../runtime/version.ts';
import type { XdsSettings } from '../settings/settings.ts';
import type { Logger } from '../telemetry/logger.ts';
import { byLabel } from '../telemetry/metric-registry.ts';
import type { Telemetry } from '../telemetry/telemetry.ts';

const DOMAINS_LOGGED_MAX = 20;

export interface XdsFeedDependencies {
  readonly telemetry: Telemetry;
  readonly logger: Logger;
  /** If true, `onInitialized` is never called, so the replica is unhealthy until it has loaded a domain. */
  readonly needsDomain: boolean;
  /** Called once, after the first response from the control plane or after a timeout. */
  readonly onInitialized: () => void;
}

export function createXdsFeed(settings: XdsSettings, deps: XdsFeedDependencies): LimitsFeed {
  const { url, tls, headers, messageBytesMax, nodeId, nodeMetadata, snapshotPath } = settings;
  const { telemetry, logger, needsDomain, onInitialized } = deps;
  const feed = new XdsFeed({
    server: {
      url,
      tls: tls && { ...tls, systemCas: () => getDefaultCas(tls.system) },
      headers: headers.map(([name, value]) => [name, value.reveal()]),
      messageBytesMax,
    },
    isDelta: settings.isDelta,
    node: { id: nodeId, metadata: nodeMetadata, version },
    backoff: settings.backoff,
    random: Math.random,
    monotonic: monotonicNow,
    needsDomain,
    events: {
      connected: () => logger.info('connected to the xDS control plane', { server: url }),
      disconnected: (reason, retryMs) => {
        const effect = feed.hasLimits ? 'keeping the previous limits' : 'no limits are loaded yet';
        logger.warn(`the xDS control plane is unreachable: ${effect}`, {
          server: url,
          reason,
          retry: `${Math.round(retryMs)}ms`,
        });
      },
      replied: (responseVersion, outcome) =>
        logger.info('received a response from the xDS control plane', {
          version: responseVersion,
          outcome,
        }),
      changed: (added, removed) =>
        logger.info('domains have changed', {
          added: formatDomains(added),
          removed: formatDomains(removed),
        }),
      initialized: onInitialized,
    },
    snapshot: readSnapshot(snapshotPath, logger),
    saveSnapshot: (snapshot) => saveSnapshot(snapshotPath, snapshot, logger),
  });
  telemetry.register('weir_xds_connected', () => (feed.isConnected ? 1 : 0));
  telemetry.register('weir_xds_stream_failures_total', () => feed.failures);
  telemetry.register('weir_xds_answers_total', () => byLabel('outcome', feed.responseCounts));
  telemetry.register('weir_xds_last_answer_timestamp_seconds', () =>
    feed.lastResponseAt === null ? 0 : (wallNow() - (monotonicNow() - feed.lastResponseAt)) / 1000,
  );
  return feed;
}

function formatDomains(domains: readonly string[]): string {
  const more = domains.length - DOMAINS_LOGGED_MAX;
  const names = domains.slice(0, DOMAINS_LOGGED_MAX).join(', ');
  return more > 0 ? `${names} and ${more} more` : names;
}

/** Returns null if the snapshot is missing, unreadable or contains no limits. */
function readSnapshot(path: string, logger: Logger): Uint8Array | null {
  if (path === '') return null;
  try {
    const snapshot = readFileSync(path);
    return readSnapshotVersion(snapshot) === null ? null : snapshot;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') {
      logger.warn('cannot read the xDS snapshot', { file: path, error: String(error) });
    }
    return null;
  }
}

/** Writes atomically. A failure is only logged, because the limits apply even if they cannot be saved. */
async function saveSnapshot(path: string, snapshot: Uint8Array, logger: Logger): Promise<void> {
  if (path === '') return;
  try {
    await writeFile(`${path}.new`, snapshot, { mode: 0o600, flush: true });
    await rename(`${path}.new`, path);
  } catch (error) {
    logger.warn('cannot save the xDS snapshot for the next start', {
      file: path,
      error: String(error),
    });
  }
}
