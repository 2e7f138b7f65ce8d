/** Windows are aligned to the wall clock, so a test that counts requests must not span the end of a window. */
import { pause } from './waiting.ts';

/** Waits for the next window if the current one has less than `neededSeconds` left. */
export async function ensureTimeInWindow(
  windowSeconds: number,
  neededSeconds: number,
): Promise<void> {
  const remainingMs = windowSeconds * 1_000 - (Date.now() % (windowSeconds * 1_000));
  if (remainingMs < neededSeconds * 1_000) await pause(remainingMs + 50);
}
