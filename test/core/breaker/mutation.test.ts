/**
 * Mutation test of the breaker: a transcript must detect every small change to its source, except for the equivalent
 * mutants listed below.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { compileBreaker, createMutants, type Mutant, readSources } from './support/mutants.ts';
import { type BreakerClass, play } from './support/transcript.ts';

const FOLDER = join(import.meta.dirname, 'transcripts');
const TEXTS = readdirSync(FOLDER).map((name) => readFileSync(join(FOLDER, name), 'utf8'));
const sources = readSources();
const mutants = createMutants(sources);

/** Maps each equivalent mutant (`file: line of code: mutation`) to the reason why it is equivalent. */
const EQUIVALENT: Readonly<Record<string, string>> = {
  'call-window.ts: #newest = 0;: 0 => -1': 'the first record advances through empty buckets anyway',
  'call-window.ts: if (bucket - this.#newest >= size) {: >= => >':
    'expiring every bucket in turn equals clearing the window',
  'call-window.ts: while (this.#newest < bucket) {: < => <=': 'every bucket number shifts by one',
  'breaker.ts: #epoch = 0;: 0 => 1': 'epochs are only compared for equality',
  'breaker.ts: #epoch = 0;: 0 => -1': 'epochs are only compared for equality',
  'breaker.ts: this.#epoch++;: ++ => --': 'epochs are only compared for equality',
  'breaker.ts: #rampMs = 0;: 0 => 1': 'every ramp sets it first',
  'breaker.ts: #rampMs = 0;: 0 => -1': 'every ramp sets it first',
  'breaker.ts: #lastWaitMs = 0;: 0 => -1': '3 × the value is below the base either way',
  "breaker.ts: if (state.kind === 'closed' && now - state.since >= stableMs) this.#lastWaitMs = 0;: 0 => -1":
    '3 × the value is below the base either way',
  "breaker.ts: case 'open':: 'open' => 'closed'": 'an unmatched case also rejects the call',
  'breaker.ts: return false;: return false =>':
    'the next case compares a field that the open state lacks, so it also rejects',
};

function passesTranscripts(breakerClass: BreakerClass): boolean {
  try {
    return TEXTS.every((text) => play(text, breakerClass) === text);
  } catch {
    // The mutant threw or looped forever.
    return false;
  }
}

function describeMutant({ file, code, mutation }: Mutant): string {
  return `${file}: ${code.replaceAll(/\s+/g, ' ')}: ${mutation.name}`;
}

test('the unmodified source passes all transcripts', () => {
  expect(passesTranscripts(compileBreaker(sources))).toBe(true);
});

test('generates every kind of mutation, including those of transitions', () => {
  const names = mutants.map(({ mutation }) => mutation.name);
  for (const expected of [
    '>= => >',
    "'half-open' => 'open'",
    'this.#epoch++ =>',
    "this.#close(now) => this.#open('probe-failed', now, 0)",
    "this.#halfOpen('waited', now) => this.#close(now)",
    "this.#open('probe-late', now, random) => this.#halfOpen('waited', now)",
    'permit.epoch !== this.#epoch => false',
    ', deadline =>',
  ]) {
    expect(names, expected).toContain(expected);
  }
  expect(mutants.length).toBeGreaterThan(450);
});

test('every mutant compiles and is detected by a transcript, unless it is equivalent', {
  tags: 'slow',
}, () => {
  const survivors = mutants.filter((mutant) => passesTranscripts(compileBreaker(mutant.sources)));
  expect(survivors.map(describeMutant).sort()).toEqual(Object.keys(EQUIVALENT).sort());
});
