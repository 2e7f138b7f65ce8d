/** Planted bugs prove that a test can fail. Each bug replaces one piece of source text. */
import { fileURLToPath } from 'node:url';

export interface SourceBug {
  /** A suffix of the module's URL. */
  readonly file: string;
  /** The original text, which must occur exactly once in the file. */
  readonly right: string;
  readonly wrong: string;
}

const PRELOAD = fileURLToPath(new URL('./plant-bug-hook.ts', import.meta.url));

/** Returns the environment variables that make a process load its source with the bugs, at most one per file. */
export function createBugEnv(...bugs: SourceBug[]): Record<string, string> {
  return { NODE_OPTIONS: `--import=${PRELOAD}`, WEIR_TEST_BUG: JSON.stringify(bugs) };
}

/** Throws unless the original text occurs exactly once, because a bug that was not planted proves nothing. */
export function plantBug(source: string, { file, right, wrong }: SourceBug): string {
  const occurrences = source.split(right).length - 1;
  if (occurrences !== 1)
    throw new Error(`cannot plant the bug: ${file} has ${occurrences} occurrences of "${right}"`);
  return source.replace(right, () => wrong);
}
