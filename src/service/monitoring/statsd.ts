import type { StatsdSettings } from '../../settings/settings.ts';
import { CountsReporter } from '../../telemetry/counts-exchange.ts';
import type { Logger } from '../../telemetry/logger.ts';
import { createDogStatsdFormat, createStatsdFormat } from '../../telemetry/statsd/line-format.ts';
import { LineSender } from '../../telemetry/statsd/line-sender.ts';
import { compileMogrifiers } from '../../telemetry/statsd/mogrifier.ts';
import { StatsdReporter } from '../../telemetry/statsd/statsd-reporter.ts';
import type { Telemetry } from '../../telemetry/telemetry.ts';

/**
 * Builds the statsd reporter. A mogrifier (a DogStatsD renaming rule) with an invalid pattern is logged and skipped.
 */
export function createStatsdReporter(
  settings: StatsdSettings,
  telemetry: Telemetry,
  logger: Logger,
): StatsdReporter {
  const { dialect, host, port, everyMs, tags, mogrifiers } = settings;
  const address = `${host}:${port}`;
  const isUsable = (mogrifier: StatsdSettings['mogrifiers'][number]): boolean => {
    try {
      compileMogrifiers([mogrifier]);
      return true;
    } catch (error) {
      logger.error('statsd: skipping an invalid mogrifier', { error: (error as Error).message });
      return false;
    }
  };
  const sender = new LineSender(settings, {
    onLost: (reason) =>
      logger.warn(
        'failed to send metrics to statsd: buffering them, and dropping new ones once the buffer is full',
        {
          address,
          reason,
          advice: 'Check STATSD_HOST and STATSD_PORT, and that STATSD_PROTOCOL matches the server.',
        },
      ),
    onRestored: () =>
      logger.warn('sending metrics to statsd again', { address, dropped: sender.droppedLines }),
  });
  telemetry.register('weir_statsd_dropped_lines_total', () => sender.droppedLines);
  return new StatsdReporter({
    counts: new CountsReporter(telemetry.counts),
    format:
      dialect === 'statsd'
        ? createStatsdFormat(tags)
        : createDogStatsdFormat(tags, compileMogrifiers(mogrifiers.filter(isUsable))),
    sender,
    isOptional: settings.isOptional,
    everyMs,
  });
}
