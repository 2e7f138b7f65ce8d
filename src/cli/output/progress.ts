/** The progress line of a long command. It appears only if stderr is a terminal. */
import { escapeInvisible } from '../../core/visible-text.ts';
import type { Terminal } from '../command.ts';

/** Runs `work`, and clears the progress line when `work` ends. */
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
