/** Logs Redis connection events and circuit breaker transitions. Breaker transitions are also audited. */
import type { Transition } from '../../core/breaker/breaker.ts';
import type { Audit } from '../../core/events/event.ts';
import { type DueLine, LogThrottle } from '../../core/log-throttle.ts';
import type { CommandClass } from '../../counters/guarded/command-class.ts';
import type { RedisEvent } from '../../counters/redis/redis-options.ts';
import type { Logger } from '../../telemetry/logger.ts';

const INTENTIONAL_CLOSE_TEXT = 'closed by us';

const REDIS_EVENT_MESSAGES = {
  lost: 'redis connection lost',
  moved: 'redis primary changed',
  scriptless: 'redis does not allow Lua scripts',
  error: 'redis failed',
} as const;

/**
 * Logs an outage when it starts, then at growing intervals. The recovery is logged as a warning too, so that any
 * LOG_LEVEL that shows the outage also shows its end.
 */
export function createRedisLog(logger: Logger, isPerSecond = false): (event: RedisEvent) => void {
  return (event) => {
    const { kind, address, text, row, command } = event;
    if (kind === 'ready') logReady(logger, event);
    else if (kind === 'proxy') {
      logger.info('redis proxy detected: several servers share this address', { address, text });
    } else if (text === INTENTIONAL_CLOSE_TEXT) logger.info('redis connection closed', { address });
    else if (row !== undefined) {
      const { name, severity } = row;
      const advice = isPerSecond ? toPerSecondAdvice(row.advice) : row.advice;
      const fields = { class: name, address, command, text, advice, ...buildRepeatFields(event) };
      logger.log(severity, 'redis failed', fields);
    } else {
      const level = event.isRepeated ? 'DEBUG' : 'WARN';
      logger.log(level, REDIS_EVENT_MESSAGES[kind], { address, text });
    }
  };
}

function logReady(logger: Logger, { address, outageMs = 0, isRepeated }: RedisEvent): void {
  const message = 'redis is ready';
  if (outageMs > 0) logger.warn(message, { address, awaySeconds: toSeconds(outageMs) });
  else logger.log(isRepeated ? 'DEBUG' : 'INFO', message, { address });
}

/** Replaces the main Redis settings in `advice` with their REDIS_PERSECOND_* equivalents. */
export function toPerSecondAdvice(advice: string): string {
  return advice.replace(
    /\bREDIS_(URL|TYPE|AUTH|AUTH_FILE|SENTINEL_AUTH|GCP_IAM_AUTH)\b/g,
    'REDIS_PERSECOND_$1',
  );
}

function buildRepeatFields({
  leftOut = 0,
  elapsedMs = 0,
}: Partial<DueLine>): Record<string, number> {
  return {
    ...(elapsedMs === 0 ? {} : { lastsSeconds: toSeconds(elapsedMs) }),
    ...(leftOut === 0 ? {} : { leftOut }),
  };
}

function toSeconds(ms: number): number {
  return Math.round(ms / 100) / 10;
}

/**
 * Logs events of the Redis connection that writes the event stream. No request depends on that connection, so its state
 * changes are logged at debug level.
 */
export function createEventStreamLog(logger: Logger): (event: RedisEvent) => void {
  return (event) => {
    const { kind, address, text, row } = event;
    if (row === undefined) {
      logger.debug('events connection changed state', { kind, address, text });
      return;
    }
    logger.warn('failed to write events', {
      class: row.name,
      address,
      text,
      advice: row.advice,
      ...buildRepeatFields(event),
    });
  };
}

/**
 * Reports when a circuit breaker for the Redis at `address` opens and closes. Reopening after a failed half-open probe
 * is not a new outage.
 */
export function createBreakerReporter(
  { logger, audit }: { readonly logger: Logger; readonly audit: Audit },
  address: string,
): (commandClass: CommandClass, transition: Transition) => void {
  const throttle = new LogThrottle();
  const classesLoggedAsOpen = new Set<CommandClass>();
  return (commandClass, { from, to, reason, at }) => {
    const fields = { address, class: commandClass, from, to, reason };
    const isNewOutage = to === 'open' && from === 'closed';
    const line = isNewOutage ? throttle.record(commandClass, reason, at) : null;
    if (line !== null) {
      classesLoggedAsOpen.add(commandClass);
      logger.warn('redis breaker opened', { ...fields, ...buildRepeatFields(line) });
    } else {
      const isRecovery = to === 'closed' && classesLoggedAsOpen.delete(commandClass);
      logger.log(isRecovery ? 'WARN' : 'INFO', 'redis breaker changed state', fields);
    }
    const details = { node: address, class: commandClass, from, reason };
    if (to === 'open' && from !== 'half-open') audit({ name: 'breaker-opened', details });
    else if (to === 'closed') audit({ name: 'breaker-closed', details });
  };
}
