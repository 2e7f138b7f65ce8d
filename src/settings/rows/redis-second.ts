/** Settings for the Redis that holds per-second limits. Most are copies of the main Redis settings. */
import { bool, defineRows, type Row, type TypedRow } from '../row.ts';
import { REDIS_ROWS } from './redis.ts';

export type RedisPrefix = 'REDIS' | 'REDIS_PERSECOND';

/** The variable names without the `REDIS_PERSECOND_` prefix, in the order of docs/reference/settings.md. */
const SUFFIXES = [
  'SOCKET_TYPE',
  'TYPE',
  'URL',
  'POOL_SIZE',
  'AUTH',
  'AUTH_FILE',
  'SENTINEL_AUTH',
  'TLS',
  'PIPELINE_WINDOW',
  'PIPELINE_LIMIT',
  'CLUSTER_PIPELINE_PARALLELISM',
  'TIMEOUT',
  'POOL_ON_EMPTY_BEHAVIOR',
  'IO_TIMEOUT',
  'MAX_INFLIGHT',
  'TCP_KEEPALIVE',
  'TCP_USER_TIMEOUT',
  'AWS_IAM_AUTH',
  'AWS_IAM_CACHE_NAME',
  'AWS_IAM_USER_ID',
  'AWS_IAM_SERVERLESS',
  'AWS_IAM_REGION',
  'GCP_IAM_AUTH',
] as const;
type Suffix = (typeof SUFFIXES)[number];
type MainRow = (typeof REDIS_ROWS)[number];
type SecondRow = {
  [E in Suffix]: TypedRow<
    `REDIS_PERSECOND_${E}`,
    Extract<MainRow, { name: `REDIS_${E}` }>['parsed']
  >;
}[Suffix];

const ROW_OVERRIDES: Partial<Record<Suffix, Partial<Row>>> = {
  URL: { default: '/var/run/nutcracker/ratelimitpersecond.sock' },
  TLS: { doc: 'Enables TLS to the second Redis, using the `REDIS_TLS_*` files.' },
};

function buildSecondRow(suffix: Suffix): SecondRow {
  const mainRow = REDIS_ROWS.find(({ name }) => name === `REDIS_${suffix}`);
  const [name, doc] = [`REDIS_PERSECOND_${suffix}`, `Same as \`REDIS_${suffix}\`.`];
  return { ...mainRow, group: 'Second Redis', name, doc, ...ROW_OVERRIDES[suffix] } as SecondRow;
}

export const SECOND_REDIS_ROWS = defineRows({ group: 'Second Redis', origin: 'reference' }, [
  bool('REDIS_PERSECOND', 'false', {
    doc: 'Stores the counters of per-second limits in a separate Redis.',
  }),
  ...SUFFIXES.map(buildSecondRow),
]);
