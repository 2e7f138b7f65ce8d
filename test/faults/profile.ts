/**
 * The two profiles of the fault tests. The short one (`.ci/run`) uses a light load and loose bounds, which still
 * detect a call that waited for Redis. The long one (FAULTS=long) needs an idle machine and checks the guarantees in
 * docs/guides/high-availability.md.
 */
export interface FaultProfile {
  readonly ratePerSecond: number;
  /** Unmeasured load. The first few thousand calls are up to 20 ms late while V8 compiles code and grows the heap. */
  readonly warmUpMs: number;
  /** Load duration before the fault. */
  readonly beforeMs: number;
  /** Load duration during the fault. */
  readonly phaseMs: number;
  /** Load duration after recovery. */
  readonly afterMs: number;
  /** Each /metrics scrape delays the service and the generator by a few milliseconds. */
  readonly pollIntervalMs: number;
  /** The service's REDIS_TIMEOUT. */
  readonly deadlineMs: number;
  /** At most `shareMax` of all calls may exceed the deadline by `overMs`, excluding load generator stalls. */
  readonly late: readonly { readonly overMs: number; readonly shareMax: number }[];
  /** The maximum time from Redis recovering to the first decision that uses it. */
  readonly recoveryMsMax: number;
  /** The maximum memory growth during a fault. */
  readonly growthBytesMax: number;
  readonly testMsMax: number;
}

const MIB = 1024 * 1024;

const SHORT: FaultProfile = {
  ratePerSecond: 500,
  warmUpMs: 0,
  beforeMs: 400,
  phaseMs: 900,
  afterMs: 300,
  pollIntervalMs: 300,
  deadlineMs: 100,
  late: [
    { overMs: 50, shareMax: 0.05 },
    // A call that waited for its connection to time out would take REDIS_TIMEOUT plus 500 ms.
    { overMs: 450, shareMax: 0 },
  ],
  recoveryMsMax: 1_500,
  growthBytesMax: 150 * MIB,
  testMsMax: 120_000,
};

const LONG: FaultProfile = {
  ratePerSecond: 5_000,
  // Long enough for rarely executed code to be compiled.
  warmUpMs: 20_000,
  beforeMs: 10_000,
  phaseMs: 10_000,
  afterMs: 10_000,
  pollIntervalMs: 500,
  deadlineMs: 10,
  late: [
    { overMs: 5, shareMax: 0.0001 },
    { overMs: 50, shareMax: 0 },
  ],
  recoveryMsMax: 1_000,
  growthBytesMax: 100 * MIB,
  testMsMax: 120_000,
};

export const isLong = process.env['FAULTS'] === 'long';
export const PROFILE: FaultProfile = isLong ? LONG : SHORT;
