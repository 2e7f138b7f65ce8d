import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { defineConfig } from 'vitest/config';
import { SummaryReporter } from './test/support/runner/summary-reporter.ts';
import { classifyTestFiles } from './test/support/runner/test-files.ts';
import { TIMING_RETRY } from './test/support/runner/timing-error.ts';

const ROOT = fileURLToPath(new URL('.', import.meta.url));
/** Tests spend most of their time waiting, so it takes eight workers to keep two cores busy. */
const WORKERS_MAX = 8;
/** System tests need more CPU, but many also wait for leases, elections and restart delays. */
const SYSTEM_WORKERS_MAX = 5;
/** This only ends hung tests. A busy machine may be 10× slower than an idle one. */
const TEST_MS_MAX = 180_000;
/** The default timeout of `expect.poll`. */
const EVENT_MS_MAX = 60_000;
const IS_LONG = process.env['FAULTS'] === 'long';
/** Fault tests check response times. The long form takes measurements, so it must run alone. */
const FAULT_WORKERS_MAX = IS_LONG ? 1 : 3;
/** These services end before optimized code would repay its compilation. */
const SHORT_LIVED_SERVICES = { SERVICE_V8_OPTIONS: '--no-turbofan --no-maglev' };
const FAULTS = 'test/faults/*.test.ts';
/**
 * Expensive tests that `.ci/run` leaves to a CI job of their own, `npm run test:extended`. A test belongs here only if
 * a cheaper one covers the same code, or if it tests a test tool.
 */
const EXTENDED = [
  // The simulation injects the same faults. quota-failover and released/one-group still run real voters.
  'test/faults/quota-{cut-off,disk-full,frozen-leader,rollout}.test.ts',
  'test/integration/wrong-hosts.test.ts',
  // Measures the throughput of the overload control that wire/grpc/overload tests. It needs both cores.
  'test/faults/flood.test.ts',
  // Covered by wire/native/hostile and http/resource-limits.
  'test/interop/hostile.test.ts',
  'test/integration/http-floods.test.ts',
  // test/monitoring checks each alert, route and queried metric.
  'test/integration/alerts/alerts.test.ts',
  'test/integration/monitoring/dashboards.test.ts',
  // Covered by faults/cluster-failover and released/one-redis.
  'test/integration/released/cluster-faults.test.ts',
  // Covered by usage/journal and integration/usage-restarts, with one Redis.
  'test/usage/completeness.test.ts',
  // Covered by the other tests in config/reload, with fewer rules.
  'test/config/reload/reload-stall.test.ts',
  // Tests of the load generator and of the simulation's command line.
  'test/faults/rigs/load-client.test.ts',
  'test/simulation/main.test.ts',
];
const { wholeService, extraPrograms } = classifyTestFiles(ROOT);
/** Tests that start service processes, simulations and similarly slow tests. `npm run test:system` runs them. */
const SYSTEM = [
  ...wholeService,
  'test/{integration,interop,simulation}/**/*.test.ts',
  'test/faults/rigs/*.test.ts',
  'test/counters/guarantees.test.ts',
  'test/counters/redis/several-limits.test.ts',
  'test/counters/redis/proxy/proxied-store.test.ts',
  'test/peers/group/{identities,leaseless}.test.ts',
  'test/peers/transport/tls.test.ts',
  'test/service/tls/quota-tls.test.ts',
  'test/monitoring/rules.test.ts',
  'test/config/**/{bad-files,new-key}.test.ts',
  'test/events/event-topologies.test.ts',
  'test/service/counter-stores.test.ts',
  'test/{bench,lean}.test.ts',
];
/** CPU-bound tests, which coverage would slow down several times. */
const LOOPS = [
  'test/cli/sizing.test.ts',
  'test/combinations/combinations.test.ts',
  'test/core/events/event-order.test.ts',
  'test/core/quota/ledger.property.test.ts',
  'test/core/raft/invariants.property.test.ts',
  'test/core/rules/wildcard-list.test.ts',
  'test/counters/leased/leased-fleet.property.test.ts',
  'test/counters/memory/metered-counts.property.test.ts',
  'test/peers/storage/crashes.property.test.ts',
  'test/config/parse-in-chunks.test.ts',
  'test/wire/http2/hpack/table-memory.test.ts',
  'test/wire/rls/decode-request.property.test.ts',
];
/** These take seconds each even without coverage, so they run with the system tests. */
const LONG = [
  'test/config/reload/rule-registry.test.ts',
  'test/telemetry/many-rules.test.ts',
  'test/wire/http2/memory.test.ts',
];
/**
 * In-process tests that need programs which `npm test` does not fetch, or that run for more than 20 s. They run with
 * `npm run test:system`, and count toward the coverage.
 */
const SLOW = [
  ...extraPrograms,
  'test/counters/redis/cluster/cluster-store.test.ts',
  'test/peers/group/{membership,quota-group}.test.ts',
];
/** These profile their own process, which stops coverage collection in it. */
const PROFILED = ['test/http/profiles.test.ts', 'test/workers/worker.test.ts'];
/** Tests of the package and the image, which are too slow to build for `npm test`. */
const SHIPPED = 'test/shipped/*.test.ts';
/** These measure CPU time and memory, so they need an idle machine and have their own command. */
const FOOTPRINT = 'test/footprint.test.ts';
/** These need a Kubernetes cluster, which is built from source on first use, so they have their own command. */
const KUBERNETES = 'test/kubernetes/*.test.ts';

/** The files excluded from the `tests` project. */
const ELSEWHERE = [
  FAULTS,
  SHIPPED,
  KUBERNETES,
  FOOTPRINT,
  ...EXTENDED,
  ...SYSTEM,
  ...LOOPS,
  ...LONG,
  ...SLOW,
  ...PROFILED,
  'test/bench/**',
  'node_modules/**',
];

export default defineConfig({
  test: {
    pool: 'forks',
    maxWorkers: WORKERS_MAX,
    // The fault tests run after the others, because they check response times.
    projects: [
      {
        extends: true,
        test: {
          name: 'tests',
          include: ['test/**/*.test.ts'],
          exclude: ELSEWHERE,
          // Test files share processes, so that modules are loaded only a few times. Each test must stop what it
          // starts, and restore clocks and environment variables.
          isolate: false,
          sequence: { groupOrder: 0 },
        },
      },
      {
        extends: true,
        test: {
          name: 'slow',
          include: SLOW,
          exclude: [FAULTS, SHIPPED, KUBERNETES, ...SYSTEM, ...LOOPS, ...LONG, ...PROFILED],
          isolate: false,
          sequence: { groupOrder: 0 },
        },
      },
      { extends: true, test: { name: 'profiled', include: PROFILED, sequence: { groupOrder: 0 } } },
      {
        extends: true,
        test: {
          name: 'loops',
          include: LOOPS,
          isolate: false,
          // In CI, the loops share the workers of the system tests, which would otherwise wait for the longest loop.
          ...(process.env['CI'] === 'true'
            ? { maxWorkers: SYSTEM_WORKERS_MAX, sequence: { groupOrder: 2 } }
            : { sequence: { groupOrder: 0 } }),
        },
      },
      {
        extends: true,
        test: {
          name: 'long',
          include: LONG,
          isolate: false,
          maxWorkers: SYSTEM_WORKERS_MAX,
          sequence: { groupOrder: 2 },
        },
      },
      {
        extends: true,
        test: {
          name: 'system',
          include: SYSTEM,
          exclude: [FAULTS, ...EXTENDED, SHIPPED, KUBERNETES, FOOTPRINT],
          env: SHORT_LIVED_SERVICES,
          isolate: false,
          maxWorkers: SYSTEM_WORKERS_MAX,
          sequence: { groupOrder: 2 },
        },
      },
      {
        extends: true,
        test: {
          name: 'faults',
          include: [FAULTS],
          exclude: EXTENDED,
          env: IS_LONG ? {} : SHORT_LIVED_SERVICES,
          isolate: false,
          maxWorkers: FAULT_WORKERS_MAX,
          sequence: { groupOrder: 3 },
        },
      },
      {
        extends: true,
        // Some of these check response times.
        test: { name: 'extended', include: EXTENDED, maxWorkers: 1, sequence: { groupOrder: 4 } },
      },
      {
        extends: true,
        test: { name: 'shipped', include: [SHIPPED], sequence: { groupOrder: 5 } },
      },
      {
        extends: true,
        test: { name: 'footprint', include: [FOOTPRINT], sequence: { groupOrder: 6 } },
      },
      {
        extends: true,
        test: { name: 'kubernetes', include: [KUBERNETES], sequence: { groupOrder: 5 } },
      },
    ],
    // Reuse compiled code across runs and processes.
    fsModuleCache: true,
    env: { NODE_COMPILE_CACHE: join(ROOT, '.cache/compiled') },
    // Only a failure inside `expectTiming` is retried (test/support/timing.ts).
    retry: TIMING_RETRY,
    testTimeout: TEST_MS_MAX,
    hookTimeout: TEST_MS_MAX,
    expect: { poll: { timeout: EVENT_MS_MAX } },
    globalSetup: ['test/support/runner/global-setup.ts'],
    setupFiles: ['test/support/runner/kill-children.ts', 'test/support/runner/capture-logs.ts'],
    silent: 'passed-only',
    reporters: [new SummaryReporter(), 'json'],
    outputFile: { json: '.cache/test-results.json' },
    coverage: {
      provider: 'v8',
      include: ['src/**/*.ts'],
      // Coverage sees neither child processes, which run main.ts, nor the browser, which runs the console.
      exclude: ['src/gen/**', 'src/main.ts', 'src/admin/console/page/**'],
      reporter: ['text-summary', 'json-summary'],
      // The remaining 10% are branches that only a broken machine takes.
      thresholds: { lines: 90, branches: 90 },
      reportsDirectory: '.cache/coverage',
      reportOnFailure: true,
    },
  },
});
