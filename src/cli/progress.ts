/** The progress line of a long command. It appears only if stderr is a terminal. */
import { escapeInvisible } from '../core/visible-text.ts';
import type { Terminal } from './command.ts';

/** Runs `work`, which reports its progress, and removes the line before anything else is printed. */
export async function withProgress<Result>(
  { showProgress }: Terminal,
  work: (report: (text: string) => void) => Promise<Result>,
): Promise<Result> {
  try {
    return await work((text) => showProgress?.(escapeInvisible(text)));
  } finally {
    showProgress?.('');
  }
}
