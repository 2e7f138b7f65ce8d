/** The command line of `npm run sim`. Each line of the regressions file has the same format. */
import { parseArgs } from 'node:util';
import { BUGS } from './bugs.ts';
import type { SimulationOptions } from './scenario.ts';

export const USAGE = `npm run sim -- [options]
  --seed N       first seed (default 1)
  --seeds COUNT  number of consecutive seeds (default 7, or 1 with --seed)
  --hours H      simulated hours per seed (default 1/6); each 10 minutes end with a calm phase
  --workers W    number of threads (default 1)
  --twice        runs each seed twice and compares the event hashes
  --quick        stops at the first failing seed, without shrinking
  --save         appends each shrunk failing run to test/simulation/seeds/regressions.txt
  --keep LIST    injects only the faults with these indexes, or 'none'
  --bug NAME     enables a planted bug that the run should detect: ${Object.keys(BUGS).join(', ')}`;

export interface Arguments {
  readonly first: SimulationOptions;
  readonly seeds: number;
  readonly workers: number;
  readonly isTwice: boolean;
  readonly shouldSave: boolean;
  readonly isQuick: boolean;
}

export const DEFAULT_SEEDS = 7;
const SEED_MAX = 2 ** 31;
const SEEDS_MAX = 1_000_000;
const HOURS_MAX = 1000;
const WORKERS_MAX = 256;

/** Throws a RangeError or TypeError if the arguments are invalid. */
export function parseArguments(args: readonly string[]): Arguments {
  const { values } = parseArgs({
    args: [...args],
    options: {
      seed: { type: 'string' },
      seeds: { type: 'string' },
      hours: { type: 'string', default: '0.16667' },
      workers: { type: 'string', default: '1' },
      twice: { type: 'boolean', default: false },
      save: { type: 'boolean', default: false },
      quick: { type: 'boolean', default: false },
      keep: { type: 'string' },
      bug: { type: 'string', multiple: true, default: [] },
    },
  });
  const unknown = values.bug.find((bug) => BUGS[bug] === undefined);
  if (unknown !== undefined) throw new RangeError(`unknown bug ${unknown}`);
  const seed = parseInteger('seed', values.seed ?? '1', 0, SEED_MAX);
  const hours = parseNumber('hours', values.hours, HOURS_MAX);
  const defaultSeeds = values.seed === undefined ? String(DEFAULT_SEEDS) : '1';
  return {
    first: { seed, hours, bugs: values.bug, keep: parseKeep(values.keep) },
    seeds: parseInteger('seeds', values.seeds ?? defaultSeeds, 1, SEEDS_MAX),
    workers: parseInteger('workers', values.workers, 1, WORKERS_MAX),
    isTwice: values.twice,
    shouldSave: values.save,
    isQuick: values.quick,
  };
}

/** Skips empty lines and `#` comments. */
export function parseRegressions(text: string): SimulationOptions[] {
  return text
    .split('\n')
    .map((line) => (line.split('#')[0] ?? '').trim())
    .filter((line) => line !== '')
    .map((line) => parseArguments(line.split(/\s+/)).first);
}

function parseKeep(text: string | undefined): number[] | null {
  if (text === undefined) return null;
  if (text === 'none') return [];
  return text.split(',').map((part) => parseInteger('keep', part, 0, SEEDS_MAX));
}

function parseInteger(name: string, text: string, min: number, max: number): number {
  const value = Number(text);
  if (text.trim() !== '' && Number.isSafeInteger(value) && value >= min && value <= max) {
    return value;
  }
  throw new RangeError(`--${name} ${text} is not an integer from ${min} to ${max}`);
}

function parseNumber(name: string, text: string, max: number): number {
  const value = Number(text);
  if (value > 0 && value <= max) return value;
  throw new RangeError(`--${name} ${text} is not a number above 0 and at most ${max}`);
}
