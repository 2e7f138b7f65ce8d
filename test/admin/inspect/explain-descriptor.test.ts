import { expect, test } from 'vitest';
import { explainDescriptor } from '../../../src/admin/inspect/explain-descriptor.ts';
import { createRequestLimitLog } from '../../../src/service/stores/request-limit-stores.ts';
import { createWorld } from '../../limiter/world.ts';
import { compileDomain, type TestDescriptor } from '../../support/rules.ts';
import { parseTestSettings } from '../../support/settings.ts';

const limiter = { findInferenceEnd: () => Promise.resolve(null) };
const requestLimits = createRequestLimitLog(parseTestSettings({}));

test('notes that an exhausted limit in shadow mode rejects nothing', async () => {
  const descriptors: TestDescriptor[] = [
    { key: 'user', limit: '2/hour' },
    { key: 'path', limit: '2/hour', shadowMode: true },
  ];
  const { ask, store, overrides } = createWorld(descriptors);
  const domains = new Map([['d', compileDomain('d', descriptors)]]);
  const rules = { current: { version: 1, domains, brokenDomains: new Set<string>() } };
  for (const _ of [1, 2]) ask('user=ann;path=/');
  const explainCount = async (text: string) =>
    (
      await explainDescriptor('d', text, 'text', {
        rules,
        store,
        overrides: overrides.active,
        requestLimits,
        limiter,
        isGlobalShadowMode: false,
      })
    ).lines.at(-1);
  expect(await explainCount('user=ann')).toMatch(/^count: 2, used up, the window/);
  expect(await explainCount('path=/')).toMatch(/^count: 2, used up but in shadow mode, the window/);
});

test('returns one JSON object with the remaining quota of each limit', async () => {
  const descriptors: TestDescriptor[] = [{ key: 'user', limit: '2/hour' }];
  const { ask, store, overrides } = createWorld(descriptors);
  const domains = new Map([['d', compileDomain('d', descriptors)]]);
  const rules = { current: { version: 1, domains, brokenDomains: new Set<string>() } };
  ask('user=ann');
  const explainAsJson = async (text: string) =>
    JSON.parse(
      (
        await explainDescriptor('d', text, 'json', {
          rules,
          store,
          overrides: overrides.active,
          requestLimits,
          limiter,
          isGlobalShadowMode: false,
        })
      ).lines.join('\n'),
    );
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
  expect(await explainAsJson('path=/')).toMatchObject({
    limits: [],
    reason: expect.stringMatching(/^no descriptor/),
  });
});

test('escapes terminal control characters in both formats', async () => {
  const descriptors: TestDescriptor[] = [{ key: 'user', limit: '2/hour' }];
  const { store, overrides } = createWorld(descriptors);
  const domains = new Map([['d', compileDomain('d', descriptors)]]);
  const rules = { current: { version: 1, domains, brokenDomains: new Set<string>() } };
  const deps = {
    rules,
    store,
    overrides: overrides.active,
    requestLimits,
    limiter,
    isGlobalShadowMode: false,
  };
  for (const form of ['text', 'json'] as const) {
    const { lines } = await explainDescriptor('d', 'user=\u009b2J', form, deps);
    expect(lines.join('\n')).toContain('user=\\u009b2J');
    expect(lines.join('\n')).not.toContain('\u009b');
  }
});

test('notes that SHADOW_MODE rejects nothing', async () => {
  const descriptors: TestDescriptor[] = [{ key: 'user', limit: '2/hour' }];
  const { store, overrides } = createWorld(descriptors);
  const domains = new Map([['d', compileDomain('d', descriptors)]]);
  const rules = { current: { version: 1, domains, brokenDomains: new Set<string>() } };
  const deps = {
    rules,
    store,
    overrides: overrides.active,
    requestLimits,
    limiter,
    isGlobalShadowMode: true,
  };
  const { lines } = await explainDescriptor('d', 'user=ann', 'text', deps);
  expect(lines.at(-1)).toBe('SHADOW_MODE is on: no request is rejected');
});
