/** Builds the result for a file with invalid YAML: one error per mistake, and the domain if it can be found. */

import type { ParsedLimits } from '../parsed-limits.ts';
import type { ProblemList } from '../problem-list.ts';
import { findDomains } from './find-domains.ts';
import { YAML_ERROR_PREFIX } from './node-walk.ts';
import { diagnoseContext, diagnoseLine } from './yaml-advice.ts';
import type { YamlSyntaxError } from './yaml-text.ts';

/** `domain` is null unless the parser read it before the first error. */
export function reportSyntaxErrors(
  text: string,
  syntaxErrors: readonly YamlSyntaxError[],
  { problems, domain }: { readonly problems: ProblemList; readonly domain: string | null },
): Omit<ParsedLimits, 'file'> {
  for (const [index, { offset, message, linePrefix }] of syntaxErrors.entries()) {
    const lineAdvice = diagnoseLine(text, offset);
    // Later errors are usually caused by the first, unless their own line shows a mistake.
    if (index > 0 && lineAdvice === null) continue;
    const advice = lineAdvice ?? diagnoseContext(text, offset);
    const reference = `${YAML_ERROR_PREFIX}${linePrefix}${message}`;
    const detail = advice === null ? message : `${message}: ${advice.text}`;
    problems.error({ offset, path: [], message: `${YAML_ERROR_PREFIX}${detail}`, reference });
    if (advice?.explainsLaterErrors === true) break;
  }
  return {
    isYaml: false,
    problems: problems.problems,
    domain: domain ?? findDomains(text).claimed[0] ?? null,
    config: null,
    domainPosition: { line: 1, column: 1 },
    topLevelPositions: [],
    weirOnlyKeys: [],
    explicitFailureModeIndexes: [],
    charge: null,
  };
}
