/** The deployments that the rounds use. Together they have every setting that changes how counters are stored. */
import type { Setup } from './deployment.ts';

const TWO = { LOCAL_LIMITER_REPLICAS: '2' };

/** `.ci/run` runs these. */
export const SHORT_SETUPS: readonly Setup[] = [
  { name: 'cluster', redis: 'cluster', isAllOrNothing: true, env: { LOCAL_LIMITER_REPLICAS: '6' } },
  {
    name: 'per-second',
    redis: 'per-second',
    isAllOrNothing: true,
    env: { LOCAL_LIMITER_REPLICAS: '1' },
  },
];

export const SETUPS: readonly Setup[] = [
  ...SHORT_SETUPS,
  { name: 'single', redis: 'single', isAllOrNothing: true, env: TWO },
  {
    name: 'cluster-by-bin',
    redis: 'cluster',
    isAllOrNothing: true,
    env: { ...TWO, REDIS_CLUSTER_CALL_PER_NODE: 'false' },
  },
  {
    name: 'prepaid',
    redis: 'single',
    isAllOrNothing: true,
    env: { ...TWO, QUOTA_PROMOTE_RATE: '1' },
  },
  {
    name: 'reference-keys',
    redis: 'per-second',
    isAllOrNothing: false,
    env: { ...TWO, KEY_FORMAT: 'reference' },
  },
  {
    name: 'cache',
    redis: 'cluster',
    isAllOrNothing: false,
    env: {
      ...TWO,
      LOCAL_CACHE_SIZE_IN_BYTES: '1000000',
      STOP_CACHE_KEY_INCREMENT_WHEN_OVERLIMIT: 'true',
    },
  },
  { name: 'workers', redis: 'per-second', isAllOrNothing: true, env: { ...TWO, WORKERS: '2' } },
];
