/** Every environment variable that Weir knows, in the order of docs/reference/settings.md. */
import type { Row } from './row.ts';
import { ACCESS_ROWS } from './rows/access.ts';
import { BREAKER_ROWS } from './rows/breaker.ts';
import { COUNTING_ROWS } from './rows/counting.ts';
import { EVENTS_ROWS } from './rows/events.ts';
import { LIMITS_ROWS } from './rows/limits.ts';
import { MEMCACHED_ROWS } from './rows/memcached.ts';
import { METRICS_ROWS } from './rows/metrics.ts';
import { PEERS_ROWS } from './rows/peers.ts';
import { REDIS_ROWS } from './rows/redis.ts';
import { SECOND_REDIS_ROWS } from './rows/redis-second.ts';
import { SERVER_ROWS } from './rows/server.ts';

const ALL_ROWS = [
  ...SERVER_ROWS,
  ...ACCESS_ROWS,
  ...LIMITS_ROWS,
  ...COUNTING_ROWS,
  ...REDIS_ROWS,
  ...SECOND_REDIS_ROWS,
  ...MEMCACHED_ROWS,
  ...BREAKER_ROWS,
  ...PEERS_ROWS,
  ...EVENTS_ROWS,
  ...METRICS_ROWS,
];

export const SETTINGS_TABLE: readonly Row[] = ALL_ROWS;

type TableRow = (typeof ALL_ROWS)[number];

/** The parsed values by variable name. */
export type Values = {
  readonly [R in TableRow as R['name']]: Exclude<R['parsed'], undefined>;
};
