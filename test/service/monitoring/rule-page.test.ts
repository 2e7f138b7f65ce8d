import { expect, test } from 'vitest';
import { RuleTally } from '../../../src/core/counting/rule-stats.ts';
import type { RuleSet } from '../../../src/core/rules/rule-set.ts';
import { rotatePeaks } from '../../../src/service/monitoring/rule-metrics.ts';
import {
  type RulePageOptions,
  renderRuleMetrics,
} from '../../../src/service/monitoring/rule-page.ts';
import { compileDomain, type TestDescriptor } from '../../support/rules.ts';

const OPTIONS: RulePageOptions = {
  rulesMax: 1000,
  isGlobalShadowMode: false,
  isGlobalQuotaMode: false,
};

function createRuleSet(domains: Readonly<Record<string, readonly TestDescriptor[]>>): RuleSet {
  const tallies = new Map<string, RuleTally>();
  const bindTally = (domain: string, path: string, limit: string): RuleTally => {
    const name = [domain, path, limit].join('|');
    const tally = tallies.get(name) ?? new RuleTally(limit);
    tallies.set(name, tally);
    return tally;
  };
  const compiled = Object.entries(domains).map(
    ([domain, rules]) => [domain, compileDomain(domain, rules, { bindTally })] as const,
  );
  return { version: 1, domains: new Map(compiled), brokenDomains: new Set() };
}

function getTally(set: RuleSet, domain: string, index = 0): RuleTally {
  return set.domains.get(domain)?.rules[index]?.tally as RuleTally;
}

async function renderLines(
  set: RuleSet,
  options: Partial<RulePageOptions> = {},
  tags = '',
): Promise<string[]> {
  const chunks: string[] = [];
  for await (const chunk of renderRuleMetrics(set, { ...OPTIONS, ...options }, tags))
    chunks.push(chunk);
  return chunks
    .join('')
    .split('\n')
    .filter((line) => line !== '' && !line.startsWith('#'));
}

test('exports every limit from the start, and keeps the dots in names', async () => {
  const set = createRuleSet({
    'api.example.com': [
      { key: 'user', limit: '100/minute' },
      { key: 'free', limit: 'unlimited' },
    ],
  });
  const labels = 'domain="api.example.com",rule="user",limit="100/minute"';
  expect(await renderLines(set)).toEqual([
    `weir_rule_hits_total{${labels},outcome="within"} 0`,
    `weir_rule_hits_total{${labels},outcome="over"} 0`,
    `weir_rule_hits_total{${labels},outcome="shadowed"} 0`,
    `weir_rule_rejections_total{${labels},outcome="rejected"} 0`,
    `weir_rule_rejections_total{${labels},outcome="shadowed"} 0`,
    `weir_rule_allowed_total{${labels}} 0`,
    `weir_rule_limit{${labels},unit="minute",mode="enforced"} 100`,
    `weir_rule_fullest_ratio{${labels}} 0`,
    `weir_rule_info{${labels},name="user"} 1`,
    'weir_metrics_rules_left_out 0',
  ]);
});

test('names a limit by its name, or else by its descriptor', async () => {
  const set = createRuleSet({
    d: [
      { key: 'ip', limit: { requestsPerUnit: 1, name: 'failed "logins"' } },
      { key: 'route', value: 'checkout', children: [{ key: 'api_key', limit: '1/hour' }] },
    ],
  });
  expect((await renderLines(set)).filter((line) => line.startsWith('weir_rule_info'))).toEqual([
    'weir_rule_info{domain="d",rule="ip",limit="1/hour",name="failed \\"logins\\""} 1',
    'weir_rule_info{domain="d",rule="route_checkout.api_key",limit="1/hour",name="route=checkout,api_key"} 1',
  ]);
});

test("exports each rule's mode, including the global modes", async () => {
  const set = createRuleSet({
    d: [
      { key: 'a', limit: '1/hour', shadowMode: true, quotaMode: true },
      { key: 'b', limit: '1/hour', quotaMode: true },
      { key: 'c', limit: '1/hour' },
    ],
  });
  const modes = async (options: Partial<RulePageOptions>): Promise<string[]> =>
    (await renderLines(set, options)).flatMap((line) => /mode="(\w+)"/.exec(line)?.[1] ?? []);
  expect(await modes({})).toEqual(['shadow', 'quota', 'enforced']);
  expect(await modes({ isGlobalQuotaMode: true })).toEqual(['shadow', 'quota', 'quota']);
  expect(await modes({ isGlobalShadowMode: true })).toEqual(['shadow', 'shadow', 'shadow']);
  getTally(set, 'd', 2).over = 3;
  const inShadow = await renderLines(set, { isGlobalShadowMode: true });
  expect(inShadow).toContainEqual(expect.stringMatching(/rule="c".*outcome="over"\} 0$/));
  expect(inShadow).toContainEqual(expect.stringMatching(/rule="c".*outcome="shadowed"\} 3$/));
});

test('peak utilization covers the current and the previous minute', async () => {
  const set = createRuleSet({ d: [{ key: 'a', limit: '10/hour' }] });
  const fullest = async (): Promise<string | undefined> =>
    (await renderLines(set)).find((line) => line.startsWith('weir_rule_fullest'))?.split(' ')[1];
  getTally(set, 'd').peakUtilization = 1.5;
  expect(await fullest()).toBe('1.5');
  await rotatePeaks(set);
  getTally(set, 'd').peakUtilization = 0.25;
  expect(await fullest()).toBe('1.5');
  await rotatePeaks(set);
  expect(await fullest()).toBe('0.25');
  await rotatePeaks(set);
  expect(await fullest()).toBe('0');
});

test('above the cap, prefers limits with rejections, then limits with hits', async () => {
  const rules = Array.from({ length: 10 }, (_, index) => ({ key: `k${index}`, limit: '1/hour' }));
  const set = createRuleSet({ d: rules });
  getTally(set, 'd', 2).within = 1;
  const names = async (rulesMax: number): Promise<string[]> => {
    const lines = await renderLines(set, { rulesMax });
    const exportedRules = lines.flatMap(
      (line) => /^weir_rule_limit.*rule="(\w+)"/.exec(line)?.[1] ?? [],
    );
    return [...exportedRules, lines.at(-1) as string];
  };
  expect(await names(3)).toEqual(['k2', 'weir_metrics_rules_left_out 0']);
  for (const index of [0, 4]) getTally(set, 'd', index).within = 1;
  getTally(set, 'd', 8).over = 1;
  // A rejected zero-hit check adds no hits.
  getTally(set, 'd', 9).rejections = 1;
  expect(await names(3)).toEqual(['k8', 'k9', 'k0', 'weir_metrics_rules_left_out 2']);
});

test('merges rules with the same path and limit, because duplicate series invalidate the page', async () => {
  const set = createRuleSet({
    d: [
      { key: 'a', value: 'b_c', limit: '1/hour' },
      { key: 'a_b', value: 'c', limit: '1/hour' },
      { key: 'a_b_c', limit: '2/hour' },
    ],
  });
  const lines = await renderLines(set);
  expect(new Set(lines.map((line) => line.split(' ')[0])).size).toBe(lines.length);
  expect(lines.filter((line) => line.startsWith('weir_rule_limit'))).toHaveLength(2);
});

test('lines never exceed 400 bytes plus the name label, and truncated names stay distinct', async () => {
  const hostile = ['"} 1\n', '\\', '漢', '🜂', 'x'].map((text) => text.repeat(400));
  const set = createRuleSet(
    Object.fromEntries(
      hostile.map((domain) => [
        domain,
        [
          { key: `${domain}1${domain}`, limit: '4294967295/second' },
          { key: `${domain}2${domain}`, limit: '4294967295/second' },
        ],
      ]),
    ),
  );
  getTally(set, 'x'.repeat(400)).shadowed = Number.MAX_SAFE_INTEGER;
  getTally(set, 'x'.repeat(400)).shadowRejections = Number.MAX_SAFE_INTEGER;
  const lines = await renderLines(set);
  for (const line of lines) {
    expect(Buffer.byteLength(line)).toBeLessThanOrEqual(line.includes(',name="') ? 600 : 400);
  }
  expect(lines).toHaveLength(9 * 2 * hostile.length + 1);
  expect(new Set(lines.map((line) => line.split(' ').slice(0, -1).join(' '))).size).toBe(
    lines.length,
  );
});

test('adds tags to every line', async () => {
  const lines = await renderLines(
    createRuleSet({ d: [{ key: 'a', limit: '1/hour' }] }),
    {},
    'env="prod"',
  );
  expect(lines.filter((line) => !line.includes('env="prod"'))).toEqual([]);
});
