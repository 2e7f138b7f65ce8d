/**
 * Compiles the breaker from its source text, so that a mutant can replace it. Types are stripped, and the two files are
 * joined into one script.
 */
import { readFileSync } from 'node:fs';
import { stripTypeScriptTypes } from 'node:module';
import { runInThisContext } from 'node:vm';
import { generateMutations, type Mutation, type WordSets } from './mutations.ts';
import type { BreakerClass } from './transcript.ts';

/** In dependency order. */
const FILES = ['call-window.ts', 'breaker.ts'] as const;
type File = (typeof FILES)[number];
export type Sources = Readonly<Record<File, string>>;

export interface Mutant {
  readonly file: File;
  readonly mutation: Mutation;
  /** The trimmed source line of the mutation. */
  readonly code: string;
  readonly sources: Sources;
}

const WORD_SETS: WordSets = [
  ['closed', 'open', 'half-open', 'ramping'],
  [
    'failure-ratio',
    'failures-in-row',
    'slow-ratio',
    'probe-failed',
    'probe-late',
    'ramp-failed',
    'waited',
    'health-check',
    'probes-succeeded',
    'ramped-up',
  ],
  ['success', 'failure', 'ignored'],
];

/** Stops mutants that loop forever. No transcript needs nearly this many iterations. */
const ITERATIONS_MAX = 100_000;

export function readSources(): Sources {
  const read = (file: File): [File, string] => {
    const url = new URL(`../../../../src/core/breaker/${file}`, import.meta.url);
    return [file, stripTypeScriptTypes(readFileSync(url, 'utf8'))];
  };
  return Object.fromEntries(FILES.map(read)) as Record<File, string>;
}

export function createMutants(sources: Sources): Mutant[] {
  return FILES.flatMap((file) => {
    const source = sources[file];
    const start = source.indexOf('export class');
    return generateMutations(source, WORD_SETS, start).map((mutation) => ({
      file,
      mutation,
      code: source.split('\n')[mutation.line - 1]?.trim() ?? '',
      sources: { ...sources, [file]: mutation.text },
    }));
  });
}

/** Throws if the source does not compile. */
export function compileBreaker(sources: Sources): BreakerClass {
  const body = FILES.map((file) => sources[file])
    .join('\n')
    .replaceAll(/^import .*;$/gm, '')
    .replaceAll(/^export /gm, '')
    .replaceAll('while (', 'while (turn(), ');
  const turn = `let turns = 0;
    const turn = () => { if ((turns += 1) > ${ITERATIONS_MAX}) throw new Error('infinite loop'); };`;
  return runInThisContext(`(() => { ${turn}\n${body}\nreturn Breaker; })()`) as BreakerClass;
}
