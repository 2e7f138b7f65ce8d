/** Matching, counting and display of descriptors with `values` or `cidr`. */
import { describe, expect, test } from 'vitest';
import { formatRuleLines } from '../../../src/admin/inspect/rule-lines.ts';
import type { RuleStats } from '../../../src/core/counting/rule-stats.ts';
import { explainMatch } from '../../../src/core/rules/explain/explain.ts';
import { compileDomain, type TestDescriptor, testDescriptor } from '../../support/rules.ts';
import { match } from './match.ts';

const plans: TestDescriptor[] = [
  { key: 'plan', values: ['free', 'trial', 'old-*'], limit: '2/day' },
  { key: 'plan', value: 'old-gold', limit: '3/day' },
  { key: 'plan', value: 'o*', limit: '4/day' },
  { key: 'plan', limit: '5/day' },
];

describe('values', () => {
  test.each([
    ['plan=free', 2],
    ['plan=trial', 2],
    ['plan=old-tin', 2],
    ['plan=old-gold', 3],
    ['plan=other', 4],
    ['plan=paid', 5],
    ['plan=', 5],
    ['plan=free,x=y', null],
  ])('%s has the limit %j', (text, limit) => {
    expect(match(plans, text).rule?.requestsPerUnit ?? null).toBe(limit);
  });

  test('use the same counter as a rule for the single value would', () => {
    const single = match([{ key: 'plan', value: 'trial', limit: '2/day' }], 'plan=trial');
    expect(match(plans, 'plan=trial').key).toBe(single.key);
    expect(match(plans, 'plan=free').key).not.toBe(single.key);
  });

  test('keep their shared counter when the list grows', () => {
    const shared = (values: string[]): TestDescriptor[] => [
      { key: 'plan', values, shareThreshold: true, limit: '2/day' },
    ];
    const { key } = match(shared(['free', 'trial']), 'plan=free');
    expect(key).not.toBe('');
    expect(match(shared(['free', 'trial']), 'plan=trial').key).toBe(key);
    expect(match(shared(['free', 'trial', 'new']), 'plan=new').key).toBe(key);
  });

  test('match nested rules', () => {
    const rules: TestDescriptor[] = [
      { key: 'plan', values: ['free', 'trial'], children: [{ key: 'user', limit: '1/day' }] },
    ];
    const keys = ['free', 'trial'].map((plan) => match(rules, `plan=${plan},user=ann`).key);
    expect(new Set(keys).size).toBe(2);
    expect(match(rules, 'plan=paid,user=ann').rule).toBeNull();
  });

  test('work alongside key wildcards', () => {
    const rules: TestDescriptor[] = [
      { key: 'pl*', limit: '9/day' },
      { key: 'plan', values: ['free', 'x*'], limit: '2/day' },
    ];
    const limits = ['plan=free', 'plan=xy'].map((text) => match(rules, text).limit.capacity);
    expect(limits).toEqual([2, 9]);
  });

  test('share one stats path, or have one each with detailed_metric', () => {
    const stats = new Map<string, RuleStats>();
    match(plans, 'plan=free', { stats });
    expect([...stats.keys()]).toContain('plan_free+more');
    const detailed = [{ ...plans[0], detailedMetric: true }];
    const detailedStats = new Map<string, RuleStats>();
    match(detailed, 'plan=free', { stats: detailedStats });
    expect([...detailedStats.keys()]).toContain('plan_free');
  });

  test('are shown once, with the whole list', () => {
    const rules: TestDescriptor[] = [
      { key: 'plan', values: ['free', 'trial'], children: [{ key: 'user', limit: '1/hour' }] },
    ];
    const domains = new Map([['d', compileDomain('d', rules)]]);
    expect([...formatRuleLines({ version: 1, domains, brokenDomains: new Set() })]).toEqual([
      'd.plan_free+more: values=free,trial',
      'd.plan_free+more.user: unit=HOUR requests_per_unit=1, shadow_mode: false, quota_mode: false',
    ]);
  });

  test.each([
    ['plan=free', ['plan_free+more']],
    ['plan=old-tin', ['plan_old-tin', 'plan_free+more']],
    ['plan=other', ['plan_other', 'plan_free+more', 'plan_o*']],
  ])('are explained: %s', (text, tried) => {
    const [level] = explainMatch(compileDomain('d', plans), testDescriptor(text)).levels;
    expect([level?.tried, level?.matched]).toEqual([tried, tried.at(-1)]);
  });
});

const addresses: TestDescriptor[] = [
  { key: 'ip', value: '10.1.2.3', limit: '1/hour' },
  { key: 'ip', value: '10.*', limit: '2/hour' },
  { key: 'ip', cidr: ['10.1.0.0/16', '2001:db8::/32'], limit: '3/hour' },
  { key: 'ip', cidr: ['10.1.2.0/24'], limit: '4/hour' },
  { key: 'ip', limit: '5/hour' },
];

describe('cidr', () => {
  test.each([
    ['the exact value first', 'ip=10.1.2.3', 1],
    ['then the most specific network', 'ip=10.1.2.4', 4],
    ['then the enclosing network', 'ip=10.1.3.4', 3],
    ['IPv6', 'ip=2001:db8::7', 3],
    ['IPv4 as IPv6', 'ip=::ffff:10.1.2.3', 4],
    ['a network that Envoy sends', 'ip=10.1.2.0/25', 4],
    ['wildcards after networks', 'ip=10.2.0.1', 2],
    ['the default for a value that is not an address', 'ip=ann', 5],
  ])('finds %s', (_what, text, limit) => {
    expect(match(addresses, text).limit.capacity).toBe(limit);
  });

  test('counts each address separately, or all together with share_threshold', () => {
    const rule = (shareThreshold: boolean): TestDescriptor[] => [
      { key: 'ip', cidr: ['10.0.0.0/8', '::/0'], shareThreshold, limit: '1/hour' },
    ];
    const collectKeys = (isShared: boolean) =>
      new Set(
        ['ip=10.1.1.1', 'ip=10.1.1.2', 'ip=::1'].map((text) => match(rule(isShared), text).key),
      );
    expect([collectKeys(false).size, collectKeys(true).size]).toEqual([3, 1]);
  });

  test('is shown once, with all networks', () => {
    const domains = new Map([['d', compileDomain('d', addresses)]]);
    const lines = [...formatRuleLines({ version: 1, domains, brokenDomains: new Set() })];
    expect(lines).toHaveLength(7);
    expect(lines).toContain('d.ip_10.1.0.0/16+more: cidr=10.1.0.0/16,2001:db8::/32');
  });

  test.each([
    ['ip=10.1.2.4', ['ip_10.1.2.4', 'ip_10.1.2.0/24']],
    ['ip=ann', ['ip_ann', 'ip_10.1.2.0/24', 'ip_10.1.0.0/16+more', 'ip_10.*', 'ip']],
  ])('is explained: %s', (text, tried) => {
    const [level] = explainMatch(compileDomain('d', addresses), testDescriptor(text)).levels;
    expect([level?.tried, level?.matched]).toEqual([tried, tried.at(-1)]);
  });
});
