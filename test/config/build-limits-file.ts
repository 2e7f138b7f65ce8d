/** Builds limits files for tests. */
import { RuleStats } from '../../src/core/counting/rule-stats.ts';
import { createExactKeyFormat } from '../../src/core/rules/key-format.ts';
import type { CompileOptions } from '../../src/core/rules/node-compiler.ts';
import { EPOCH_CALENDAR } from '../../src/core/rules/window.ts';

/** Builds a valid file with one rule per entry, each written as `key` or `key=value`. */
export function buildLimitsFile(domain: string, ...entries: readonly string[]): string {
  const items = entries.map((entry) => {
    const [key, value] = entry.split('=');
    const pair = value === undefined ? `key: ${key}` : `key: ${key}, value: ${value}`;
    return `  - {${pair}, rate_limit: {unit: hour, requests_per_unit: 1}}\n`;
  });
  return `domain: ${domain}\ndescriptors:${items.length === 0 ? ' []' : ''}\n${items.join('')}`;
}

/** Compile options for tests that only need the rules. */
export const compileOptions: CompileOptions = {
  keyFormat: createExactKeyFormat(''),
  calendar: EPOCH_CALENDAR,
  nearLimitRatio: 0.8,
  failureMode: 'local',
  bindStats: () => new RuleStats(),
  bindCallerSuppliedStats: () => new RuleStats(),
};
