/**
 * Amazon ElastiCache closes a connection 12 hours after its last IAM login. Weir replicas that started together would
 * all disconnect at the same moment. So each connection reauthenticates after a random delay.
 */
import type { Redis } from 'ioredis';
import type { DurationMs } from '../../../core/time.ts';
import { authenticate, type RedisLogin } from './redis-login.ts';

const HOUR_MS: DurationMs = 3_600_000;
const DELAY_MIN_MS = 3 * HOUR_MS;
const DELAY_MAX_MS = 6 * HOUR_MS;
/** The delay after a failed renewal. New credentials can take minutes to arrive, and there are hours to spare. */
const RETRY_DELAY_MS = HOUR_MS / 4;

/** Renews an ElastiCache IAM login periodically until the connection ends. */
export function renewLogin(
  redis: Redis,
  login: RedisLogin,
  onFailed: (error: Error) => void,
): void {
  if (login.iam === undefined || login.iam === 'gcp') return;
  let timer: NodeJS.Timeout | null = null;
  const schedule = (delayMs: DurationMs): void => {
    timer = setTimeout(() => void renew(), delayMs).unref();
  };
  const renew = async (): Promise<void> => {
    try {
      await authenticate(redis, login);
      schedule(pickDelay());
    } catch (error) {
      if (redis.status !== 'ready') return;
      onFailed(error as Error);
      schedule(RETRY_DELAY_MS);
    }
  };
  redis.once('end', () => clearTimeout(timer ?? undefined));
  schedule(pickDelay());
}

function pickDelay(): DurationMs {
  return DELAY_MIN_MS + Math.random() * (DELAY_MAX_MS - DELAY_MIN_MS);
}
