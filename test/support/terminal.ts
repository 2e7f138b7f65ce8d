import type { Terminal } from '../../src/cli/command.ts';

/** Behaves like a pipe that is never interrupted. */
export const NO_TERMINAL: Terminal = {
  width: Number.POSITIVE_INFINITY,
  clear: null,
  signal: new AbortController().signal,
};
