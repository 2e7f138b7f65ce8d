import { expect, test } from 'vitest';
import { explainDescriptor } from '../../../src/admin/inspect/explain-descriptor.ts';
import { createRequestLimitLog } from '../../../src/service/stores/request-limit-stores.ts';
import { createWorld } from '../../limiter/world.ts';
import { compileDomain, type TestDescriptor } from '../../support/rules.ts';
import { parseTestSettings } from '../../support/settings.ts';

const requestLimits = createRequestLimitLog(parseTestSettings({}));

function createExplainer(isGlobalShadowMode = false) {
  const descriptors: TestDescriptor[] = [
    { key: 'user', limit: '2/hour' },
    { key: 'path', limit: '2/hour', shadowMode: true },
    { key: 'banned', limit: '0/hour' },
  ];
  const { ask, store, limiter, overrides: operator } = createWorld(descriptors);
  const overrides = operator.active;
  const domains = new Map([['d', compileDomain('d', descriptors)]]);
  const rules = { current: { version: 1, domains, brokenDomains: new Set<string>() } };
  const modes = { isGlobalShadowMode, isGlobalQuotaMode: false };
  const deps = { rules, store, overrides, requestLimits, limiter, billing: null, ...modes };
  const explain = async (text: string, format: 'text' | 'json' = 'text') =>
    (await explainDescriptor('d', text, format, deps)).lines;
  return { ask, explain };
}

test('notes that an exhausted limit in shadow mode rejects nothing', async () => {
  const { ask, explain } = createExplainer();
  for (const _ of [1, 2]) ask('user=ann;path=/');
  const explainCount = async (text: string) => (await explain(text)).at(-1);
  expect(await explainCount('user=ann')).toMatch(/^count: 2, used up, the window/);
  expect(await explainCount('path=/')).toMatch(/^count: 2, used up but in shadow mode, the window/);
});

test('shows a count under a limit of 0 only if hits were counted', async () => {
  const { ask, explain } = createExplainer();
  const listCounts = async () =>
    (await explain('banned=a')).filter((line) => line.startsWith('count:'));
  ask('banned=a');
  expect(await listCounts()).toEqual([]);
  ask('banned=a,weir_cost=reported', { hitsAddend: 7 });
  expect(await listCounts()).toEqual([expect.stringMatching(/^count: 7, used up/)]);
});

test('returns one JSON object with the remaining quota of each limit', async () => {
  const { ask, explain } = createExplainer();
  ask('user=ann');
  const explainAsJson = async (text: string) =>
    JSON.parse((await explain(text, 'json')).join('\n'));
  const { levels, limits, reason } = await explainAsJson('user=ann');
  expect(levels).toEqual([{ entry: 'user=ann', tried: ['user_ann', 'user'], matched: 'user' }]);
  expect(limits).toEqual([
    {
      rule: 'user',
      name: '',
      requestsPerUnit: 2,
      algorithm: null,
      unit: 'HOUR',
      unitMultiplier: 1,
      shadowMode: false,
      quotaMode: false,
      leased: false,
      counter: expect.stringContaining('ann'),
      onStoreFailure: expect.any(String),
      count: 1,
      remaining: 1,
      resetSeconds: expect.any(Number),
    },
  ]);
  expect(reason).toBe('');
  expect(await explainAsJson('other=1')).toMatchObject({
    limits: [],
    reason: expect.stringMatching(/^no descriptor/),
  });
});

test('escapes terminal control characters in both formats', async () => {
  for (const format of ['text', 'json'] as const) {
    const lines = await createExplainer().explain('user=\u009b2J', format);
    expect(lines.join('\n')).toContain('user=\\u009b2J');
    expect(lines.join('\n')).not.toContain('\u009b');
  }
});

test('notes that SHADOW_MODE rejects nothing', async () => {
  const lines = await createExplainer(true).explain('user=ann');
  expect(lines.at(-1)).toBe('SHADOW_MODE is on: no request is rejected');
});
