/** Builds the result for a file with invalid YAML: one error per mistake, and the domain if it can be found. */

import type { ParsedLimits } from '../parsed-limits.ts';
import type { ProblemList } from '../problem-list.ts';
import { findDomains } from './find-domains.ts';
import { YAML_ERROR_PREFIX } from './node-walk.ts';
import { diagnoseContext, diagnoseLine } from './yaml-advice.ts';
import type { YamlSyntaxError } from './yaml-text.ts';

/** Yields one error for each mistake. `detail` is its message, with the cause if that can be found. */
export function* explainSyntaxErrors(
  text: string,
  syntaxErrors: readonly YamlSyntaxError[],
): Generator<YamlSyntaxError & { readonly detail: string }> {
  for (const [index, error] of syntaxErrors.entries()) {
    const { offset, message } = error;
    const lineAdvice = diagnoseLine(text, offset);
    // Later errors are usually caused by the first, unless their own line shows a mistake.
    if (index > 0 && lineAdvice === null) continue;
    const advice = lineAdvice ?? diagnoseContext(text, offset);
    yield { ...error, detail: advice === null ? message : `${message}: ${advice.text}` };
    if (advice?.explainsLaterErrors === true) break;
  }
}

/** `domain` is null unless the parser read it before the first error. */
export function reportSyntaxErrors(
  text: string,
  syntaxErrors: readonly YamlSyntaxError[],
  { problems, domain }: { readonly problems: ProblemList; readonly domain: string | null },
): Omit<ParsedLimits, 'file'> {
  for (const { offset, message, linePrefix, detail } of explainSyntaxErrors(text, syntaxErrors)) {
    const reference = `${YAML_ERROR_PREFIX}${linePrefix}${message}`;
    problems.error({ offset, path: [], message: `${YAML_ERROR_PREFIX}${detail}`, reference });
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
