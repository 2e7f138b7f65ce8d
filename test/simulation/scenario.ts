/** Derives a run's machines, quotas and fault intensity from its seed. */
import type { Quota } from '../../src/core/rules/leased/quota.ts';
import { Unit } from '../../src/core/rules/unit.ts';
import type { Ledger } from '../../src/quota/ledger/ledger.ts';
import { Random } from '../quota/ledger/support/random.ts';
import type { ClockSetting } from './machine.ts';

export const HOUR_MS = 3_600_000;
/** The Raft election timeout. Three elections fit in one lease. */
export const ELECTION_MS = 1000;

export interface SimulationOptions {
  readonly seed: number;
  readonly hours: number;
  /** The names of the enabled planted bugs. */
  readonly bugs: readonly string[];
  /** The indexes of the scheduled faults to inject, or null for all. */
  readonly keep: readonly number[] | null;
}

export interface Scenario {
  readonly voters: 1 | 3 | 5;
  readonly clocks: readonly ClockSetting[];
  readonly quotas: ReadonlyMap<string, Quota>;
  /** Mean time between two faults. */
  readonly faultGapMs: number;
  /** Small values limit a Raft append to one entry. */
  readonly appendBytesMax: number;
  /** The background loss rate outside calm phases. */
  readonly loss: number;
  /** The only voter whose disk may be corrupted, or null. */
  readonly corruptibleVoter: number | null;
  /** How many of the optional quotas a session can have shares of. See `limitShares`. */
  readonly optionalSharesMax: number;
}

/** Every scenario has these resources, which the liveness checks measure. */
export const MEASURED_RATE = 'rate';
export const MEASURED_COUNT = 'minute';

const REQUIRED_QUOTAS: readonly (readonly [string, Quota])[] = [
  [MEASURED_COUNT, { kind: 'count', limit: 3000, unit: Unit.MINUTE }],
  [MEASURED_RATE, { kind: 'rate', limit: 100, unit: Unit.SECOND, burst: 30 }],
];

const OPTIONAL_QUOTAS: readonly (readonly [string, Quota])[] = [
  ['second', { kind: 'count', limit: 400, unit: Unit.SECOND }],
  ['hour', { kind: 'count', limit: 20_000, unit: Unit.HOUR }],
  ['day', { kind: 'count', limit: 200_000, unit: Unit.DAY }],
  ['slow', { kind: 'rate', limit: 600, unit: Unit.MINUTE, burst: 50 }],
  ['few', { kind: 'rate', limit: 3, unit: Unit.SECOND, burst: 3 }],
  ['tiny', { kind: 'count', limit: 5, unit: Unit.MINUTE }],
];

/** Independent random streams, so that removing a fault does not change everything else. */
const STREAMS = {
  scenario: 1,
  faults: 2,
  network: 3,
  machines: 4,
  workload: 5,
  disks: 6,
  wipes: 7,
  volumes: 8,
} as const;

export function createRandom(seed: number, stream: keyof typeof STREAMS): Random {
  const first = new Random((seed * 16 + STREAMS[stream]) >>> 0);
  return new Random(first.between(0, 0xffffffff));
}

export function createScenario(seed: number): Scenario {
  const random = createRandom(seed, 'scenario');
  const voters = random.pick([1, 3, 3, 3, 3, 3, 5, 5] as const);
  const machines = voters + random.between(1, 3);
  const clocks = Array.from({ length: machines }, () => drawClock(random));
  const some = OPTIONAL_QUOTAS.filter(() => random.isTrue(0.4));
  const corruptibleVoter = voters > 1 && random.isTrue(0.15) ? random.between(0, voters - 1) : null;
  return {
    voters,
    clocks,
    quotas: new Map([...REQUIRED_QUOTAS, ...some]),
    faultGapMs: random.pick([2000, 4000, 8000, 8000, 20_000]),
    appendBytesMax: random.pick([64, 400, 2048]),
    loss: random.pick([0, 0, 0.001, 0.02]),
    corruptibleVoter,
    optionalSharesMax: hasFullReplicas(seed) ? Math.floor(some.length / 2) : Infinity,
  };
}

/** Selects every fifth seed. This draws no random number, so the seeds that find known bugs keep their runs. */
function hasFullReplicas(seed: number): boolean {
  return seed % 5 === 3;
}

/** The default maximum slew rate of chrony. */
export const SLEW_MAX = 0.083_333;

/** Favors the maximum slew. */
function drawClock(random: Random): ClockSetting {
  const rate = random.pick([0, SLEW_MAX / 3, SLEW_MAX, SLEW_MAX]);
  const periodMs = random.between(15_000, 60_000);
  return {
    slew: { rate, periodMs, phaseMs: random.between(0, 2 * periodMs) },
    start: random.between(0, 1e6),
    wallOff: random.between(-300, 300),
    canSleep: random.isTrue(0.5),
  };
}

/**
 * Lowers the ledger's maximum of shares per session, because simulating an old replica's idle shares would be too slow.
 * The resources that the liveness checks measure always fit.
 */
export function limitShares(ledger: Ledger, { optionalSharesMax }: Scenario): Ledger {
  if (optionalSharesMax === Infinity) return ledger;
  ledger.canHoldShare = (session, resource) => {
    const held = ledger.getResources(session);
    if (!isOptional(resource) || held.has(resource)) return true;
    return [...held].filter(isOptional).length < optionalSharesMax;
  };
  return ledger;
}

function isOptional(resource: string): boolean {
  return resource !== MEASURED_COUNT && resource !== MEASURED_RATE;
}
