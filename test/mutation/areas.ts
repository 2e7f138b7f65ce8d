/** The code that decides, and the tests that must notice a wrong decision in it. */

export interface Area {
  /** A folder in `src`. */
  readonly folder: string;
  /** Patterns in `test`, without `.test.ts`. A `*` matches only the files of the unit and property suites. */
  readonly tests: readonly string[];
}

const LIMITER_TESTS = [
  'limiter/**/*',
  'core/verdict/*',
  'customers/usage/hang-ups',
  'customers/overrides/{reset-follower,overridden}',
  'admin/live/rejection-table',
  'protocol/handlers/health',
];
const PREDICTION_TESTS = ['check/limits/prediction/*', 'cli/prediction/predict-edit'];

export const AREAS: readonly Area[] = [
  { folder: 'limiter', tests: LIMITER_TESTS },
  { folder: 'core/verdict', tests: LIMITER_TESTS },
  { folder: 'admin/judge', tests: ['admin/judge/*', 'monitoring/remedies'] },
  { folder: 'admin/problems', tests: ['admin/problems/*', 'monitoring/redis-memory'] },
  { folder: 'config/edits', tests: ['config/edits/*', 'cli/diff'] },
  { folder: 'service/edits', tests: ['service/edits/*'] },
  { folder: 'check/limits/prediction', tests: PREDICTION_TESTS },
  { folder: 'cli/prediction', tests: PREDICTION_TESTS },
  { folder: 'check/envoy', tests: ['check/envoy/*'] },
  { folder: 'protocol/overload', tests: ['protocol/overload/*'] },
  { folder: 'config/reload', tests: ['config/reload/*', 'config/files/*'] },
  { folder: 'counters/guarded', tests: ['counters/guarded/*'] },
  { folder: 'quota/raft', tests: ['quota/raft/*'] },
  { folder: 'quota/ledger', tests: ['quota/ledger/*', 'quota/store/*'] },
  { folder: 'quota/store', tests: ['quota/store/*'] },
  {
    folder: 'customers/usage',
    tests: [
      'customers/usage/{completeness,invoices,journal,journal-writer,keys,maximums,period-selector,periods,rows,sources,usage}',
    ],
  },
  {
    folder: 'admin/changes',
    tests: [
      'admin/changes/*',
      'admin/api/customers/*',
      'admin/api/{all-domains,counters,lockouts,overrides}',
    ],
  },
  { folder: 'config/xds', tests: ['config/xds/*'] },
];
