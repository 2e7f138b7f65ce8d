/**
 * Run by new-key.system.test.ts in a copy of the source that has one extra key. Prints how each component handles the key,
 * including a worker that receives rules from the parser thread through the supervisor.
 */
import { readFileSync } from 'node:fs';
import { buildLimitsSchema } from '../../../scripts/docs/limits-schema.ts';
import { formatRuleLines } from '../../../src/admin/inspect/rule-lines.ts';
import { runCli } from '../../../src/cli/program.ts';
import { parseLimits } from '../../../src/config/parse-limits.ts';
import { compileDomain } from '../../../src/config/reload/compile-domain.ts';
import { ParserClient } from '../../../src/config/reload/parse-worker.ts';
import { RuleStats } from '../../../src/core/counting/rule-stats.ts';
import { createExactKeyFormat } from '../../../src/core/rules/key-format.ts';
import type { RuleSet } from '../../../src/core/rules/rule-set.ts';
import { EPOCH_CALENDAR } from '../../../src/core/rules/window.ts';
import { ReceivedRuleSource } from '../../../src/service/workers/received-rules.ts';
import { RetainedRules } from '../../../src/service/workers/retained-rules.ts';

const COMPILE = {
  keyFormat: createExactKeyFormat(''),
  calendar: EPOCH_CALENDAR,
  nearLimitRatio: 0.8,
  failureMode: 'error' as const,
  bindStats: () => new RuleStats(),
  bindCallerSuppliedStats: () => new RuleStats(),
};

function runExplain(): string[] {
  const lines: string[] = [];
  const output = { print: (line: string) => lines.push(line), printError: () => {} };
  const terminal = { width: Infinity, clear: null, signal: new AbortController().signal };
  void runCli(['explain', '--config', 'limits', 'd', 'k=v'], {
    env: {},
    user: '',
    terminal,
    output,
  });
  return lines.filter((line) => line.startsWith('flavor'));
}

async function loadWorkerRules(): Promise<RuleSet | null> {
  const thread = new ParserClient();
  const directory = { path: 'limits', ignoreDotFiles: false };
  const { outcomes } = await thread.check({
    source: { kind: 'directory', directory },
    merge: false,
    known: new Map(),
  });
  const kept = new RetainedRules();
  const descriptors = thread.streamDescriptors(outcomes.map(({ file }) => file));
  const rules = await compileDomain('d', kept.tap('d', descriptors), COMPILE);
  await thread.close();
  const set = { version: 1, domains: new Map([['d', rules]]), brokenDomains: new Set<string>() };
  const { promise: ready, resolve } = Promise.withResolvers<number>();
  const worker = new ReceivedRuleSource({
    compile: COMPILE,
    onReady: resolve,
    onCurrent: () => {},
    onInitialized: () => {},
  });
  const { domains } = kept.retain(set);
  for (const { revision, slices } of domains) {
    for (const slice of slices) {
      worker.receive(structuredClone({ kind: 'slice', revision, slice }));
    }
  }
  const revisions = domains.map(({ domain, revision }) => ({ domain, revision }));
  worker.receive({ kind: 'rules', version: 1, domains: revisions, broken: [] });
  worker.receive({ kind: 'commit', version: await ready });
  return worker.current;
}

const rules = await loadWorkerRules();
const [rule] = rules?.domains.get('d')?.rules ?? [];
const { problems } = parseLimits('wrong.yaml', readFileSync('wrong.yaml', 'utf8'));
const { definitions } = buildLimitsSchema() as {
  definitions: { rate_limit: { properties: Record<string, { description: string }> } };
};
console.log(
  JSON.stringify({
    problems: problems.map(({ message }) => message),
    schema: definitions.rate_limit.properties['flavor']?.description,
    explained: runExplain(),
    ruleValue: (rule?.options as { taste?: string } | undefined)?.taste,
    workerLines: [...formatRuleLines(rules)],
  }),
);
