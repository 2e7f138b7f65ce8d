/**
 * Draws all faults before a run, so that a failing run can be repeated with fewer of them. Each epoch ends with a calm
 * phase in which faults heal and liveness is checked.
 */
import { createRandom, MEASURED_RATE, type Scenario } from './scenario.ts';

export const EPOCH_MS = 600_000;
export const CALM_MS = 150_000;

const WIPE_KINDS = ['wipe', 'wipe-leader', 'wipe-in-election', 'wipe-twice'] as const;
type WipeKind = (typeof WIPE_KINDS)[number];
/** Each run draws its maximum time between two wipes from this list. */
const WIPE_GAPS_MS = [10_000, 20_000, 90_000] as const;

type VolumeKind = 'wipe-founders' | 'old-volume' | 'foreign-volume';
const VOLUME_GAP_MS_MAX = 60_000;

export type FaultKind =
  | WipeKind
  | VolumeKind
  | 'cut'
  | 'isolate'
  | 'lone-leader'
  | 'old-terms'
  | 'split'
  | 'loss'
  | 'append-loss'
  | 'duplicates'
  | 'reorder'
  | 'slow-link'
  | 'stall'
  | 'sleep'
  | 'pause'
  | 'wall-jump'
  | 'kill'
  | 'power-cut'
  | 'sync-error'
  | 'disk-full'
  | 'slow-disk'
  | 'rot'
  | 'lost-disk'
  | 'other-list'
  | 'set-quota'
  | 'leave'
  | 'other-version'
  | 'transfer';

export interface Fault {
  /** True time. */
  readonly at: number;
  readonly kind: FaultKind;
  /** A machine index. For a cut, the sender. */
  readonly target: number;
  /** Depending on the kind: another machine, a machine bitmask, thousandths or milliseconds. */
  readonly amount: number;
  /** The duration, or 0 for an instantaneous fault. */
  readonly ms: number;
}

const WEIGHTS: Readonly<Record<Exclude<FaultKind, WipeKind | VolumeKind>, number>> = {
  cut: 12,
  isolate: 10,
  'lone-leader': 6,
  'old-terms': 3,
  split: 8,
  loss: 4,
  'append-loss': 7,
  duplicates: 4,
  reorder: 4,
  'slow-link': 4,
  stall: 8,
  sleep: 6,
  pause: 2,
  'wall-jump': 6,
  kill: 6,
  'power-cut': 8,
  'sync-error': 2,
  'disk-full': 2,
  'slow-disk': 4,
  rot: 1,
  'lost-disk': 2,
  'other-list': 2,
  'set-quota': 3,
  leave: 4,
  'other-version': 2,
  transfer: 3,
};
const KINDS = Object.keys(WEIGHTS) as (keyof typeof WEIGHTS)[];
const WEIGHTED_KINDS = KINDS.flatMap((kind) => Array.from({ length: WEIGHTS[kind] }, () => kind));

const SHORT_MS = [200, 700, 1500, 3000, 6000, 12_000, 25_000] as const;

/** Long enough for several elections. */
const LONG_MS = [6000, 12_000, 25_000] as const;

/** The regressions file selects faults by index, so the volume faults follow the others. Each part is in time order. */
export function createSchedule(seed: number, scenario: Scenario, durationMs: number): Fault[] {
  const random = createRandom(seed, 'faults');
  const machines = scenario.clocks.length;
  const faults: Fault[] = [];
  for (let begin = 0; begin < durationMs; begin += EPOCH_MS) {
    const end = Math.min(begin + EPOCH_MS, durationMs) - CALM_MS;
    let at = begin;
    for (;;) {
      at += 1 + Math.floor(-Math.log(1 - random.next()) * scenario.faultGapMs);
      const kind = random.pick(WEIGHTED_KINDS);
      const isForVoter = VOTER_KINDS.has(kind) || random.isTrue(0.6);
      const drawn = random.between(0, (isForVoter ? scenario.voters : machines) - 1);
      const target = kind === 'rot' ? (scenario.corruptibleVoter ?? drawn) : drawn;
      const drawnMs = random.pick(LONG_KINDS.has(kind) ? LONG_MS : SHORT_MS);
      const ms = Math.min(drawnMs, end - at);
      const amount = drawAmount(kind, random.next(), machines, target);
      if (at >= end || ms <= 0) break;
      if (kind === 'rot' && scenario.corruptibleVoter === null) continue;
      const canSleep = scenario.clocks[target]!.canSleep;
      if (kind === (canSleep ? 'wall-jump' : 'sleep')) continue;
      faults.push({ at, kind, target, amount, ms });
    }
  }
  const sorted = [...faults, ...drawWipes(seed, scenario, durationMs)].sort((a, b) => a.at - b.at);
  return [...sorted, ...drawVolumeFaults(seed, scenario, durationMs)];
}

function drawVolumeFaults(seed: number, { voters }: Scenario, durationMs: number): Fault[] {
  const random = createRandom(seed, 'volumes');
  const draw = (at: number, kind: VolumeKind, msMax: number): Fault => {
    const [target, amount] = [random.between(0, voters - 1), random.between(0, 999)];
    return { at, kind, target, amount, ms: Math.min(random.pick(LONG_MS), msMax) };
  };
  const drawGapMs = (): number => random.between(1, VOLUME_GAP_MS_MAX);
  const faults: Fault[] = [];
  for (let begin = 0; begin < durationMs; begin += EPOCH_MS) {
    const end = Math.min(begin + EPOCH_MS, durationMs) - CALM_MS;
    if (begin === 0 && end > 0 && voters === 5) faults.push(draw(0, 'wipe-founders', end));
    for (let at = begin + drawGapMs(); at < end; at += drawGapMs())
      faults.push(draw(at, random.pick(['old-volume', 'old-volume', 'foreign-volume']), end - at));
  }
  return faults;
}

/** Wipes have their own pace, so that even a scenario with few other faults has many rejoins. */
function drawWipes(seed: number, { voters }: Scenario, durationMs: number): Fault[] {
  const random = createRandom(seed, 'wipes');
  const gapMsMax = random.pick(WIPE_GAPS_MS);
  const drawGapMs = (): number => random.between(1, gapMsMax);
  const wipes: Fault[] = [];
  for (let begin = 0; begin < durationMs; begin += EPOCH_MS) {
    const end = Math.min(begin + EPOCH_MS, durationMs) - CALM_MS;
    for (let at = begin + drawGapMs(); at < end; at += drawGapMs()) {
      const kind = random.pick(WIPE_KINDS);
      const target = random.between(0, voters - 1);
      const ms = Math.min(random.pick(SHORT_MS), end - at);
      wipes.push({ at, kind, target, amount: random.between(0, 999), ms });
    }
  }
  return wipes;
}

const LONG_KINDS: ReadonlySet<FaultKind> = new Set(['append-loss', 'old-terms', 'lone-leader']);
const VOTER_KINDS: ReadonlySet<FaultKind> = new Set([
  'sync-error',
  'disk-full',
  'slow-disk',
  'other-version',
  'lost-disk',
  'other-list',
]);
/** Models a bad time server, a clock in local time and a clock set to another year. */
const JUMPS_MS = [2000, 2000, 60_000, 3_600_000, 7_200_000, 400 * 24 * 3_600_000] as const;

function drawAmount(kind: FaultKind, random: number, machines: number, target: number): number {
  switch (kind) {
    case 'cut':
    case 'slow-link':
      return (target + 1 + Math.floor(random * (machines - 1))) % machines;
    case 'split':
      return 1 + Math.floor(random * (2 ** machines - 2));
    case 'loss':
    case 'duplicates':
      return 50 + Math.floor(random * 350);
    case 'append-loss':
      return 850 + Math.floor(random * 150);
    case 'reorder':
      return 20 + Math.floor(random * 600);
    case 'slow-disk':
      return 50 + Math.floor(random * 1500);
    case 'wall-jump':
      return Math.floor(
        ((random * 1000 - 500) / 500) * JUMPS_MS[Math.floor(random * 1e6) % JUMPS_MS.length]!,
      );
    case 'set-quota':
    case 'rot':
    case 'disk-full':
      return Math.floor(random * 1000);
    default:
      return 0;
  }
}

/** Formats a line such as `12.345 s  cut m0 > m2 for 1500 ms`. */
export function formatFault({ at, kind, target, amount, ms }: Fault): string {
  const details: Partial<Record<FaultKind, string>> = {
    cut: `m${target} > m${amount}`,
    'slow-link': `m${target} - m${amount}`,
    split: `machines ${amount.toString(2)} (bits)`,
    loss: `${amount / 10} %`,
    'append-loss': `${amount / 10} %`,
    duplicates: `${amount / 10} %`,
    reorder: `by ${amount} ms`,
    'slow-disk': `m${target} by ${amount} ms`,
    'wall-jump': `m${target} by ${amount} ms`,
    'set-quota': `${MEASURED_RATE} and others, draw ${amount}`,
  };
  const detail = details[kind] ?? `m${target}`;
  return `${(at / 1000).toFixed(3).padStart(10)} s  ${kind} ${detail} for ${ms} ms`;
}
