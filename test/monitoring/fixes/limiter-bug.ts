/** The place in the limiter where incidents plant a crash or a delay. */
import type { SourceBug } from '../../support/planted-bug.ts';

const MATCH = 'const invalid = match(decision, options);';

/** Runs `statement` in every decision. The statement can read `request`. */
export function runBeforeMatch(statement: string): SourceBug {
  return {
    file: 'limiter/limiter.ts',
    right: MATCH,
    wrong: `{ const { request } = decision; ${statement} } ${MATCH}`,
  };
}
