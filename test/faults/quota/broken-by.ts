/** Starts services with a planted bug, to prove that the fault tests detect it. */
import { createBugEnv as brokenSource } from '../../support/planted-bug.ts';
import { QUOTA_BUGS, type QuotaBugName } from './bugs.ts';

/** Returns the environment of a replica with this bug. */
export function brokenBy(bug: QuotaBugName): Record<string, string> {
  return brokenSource(QUOTA_BUGS[bug]);
}
