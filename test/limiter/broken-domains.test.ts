/** LIMITS_FAILURE_MODE: a domain with invalid limits is never treated as an unknown domain. */
import { expect, test } from 'vitest';
import { ANY_DOMAIN, type RuleSet } from '../../src/core/rules/rule-set.ts';
import type { RateLimitResponse } from '../../src/core/verdict/response.ts';
import { BrokenDomains, type LimitsFailureMode } from '../../src/limiter/broken-domains.ts';
import type { DecisionFailure } from '../../src/limiter/decide.ts';
import { testDescriptor } from '../support/rules.ts';
import { createWorld } from './world.ts';

const NOT_LOADED = { kind: 'service', text: 'no rate limit configuration loaded' };
const OK = 1;
const OVER_LIMIT = 2;

function listCodes(answer: RateLimitResponse | DecisionFailure): unknown {
  if (!('statuses' in answer)) return answer;
  return [answer.overallCode, ...answer.statuses.map(({ code }) => code)];
}

test.each<[LimitsFailureMode, unknown]>([
  ['error', NOT_LOADED],
  ['open', [OK, OK, OK]],
  ['closed', [OVER_LIMIT, OVER_LIMIT, OK]],
])('applies mode %s to charges and refunds of a broken domain', (mode, expected) => {
  const brokenDomains = new BrokenDomains(mode);
  const { ask, observed } = createWorld([], { brokenDomains });
  const descriptors = [testDescriptor('a=1'), testDescriptor('a=1', { isNegativeHits: true })];
  expect(listCodes(ask('', { domain: 'broken', descriptors }))).toEqual(expected);
  expect(listCodes(ask('a=1', { domain: 'nowhere' }))).toEqual([OK, OK]);
  expect(brokenDomains.requests).toBe(1);
  expect(observed.notFound).toEqual(['nowhere']);
});

test.each<[string, RuleSet | null]>([
  ['nothing was ever loaded', null],
  [
    'a broken file does not name its domain',
    { version: 1, domains: new Map(), brokenDomains: new Set([ANY_DOMAIN]) },
  ],
])('treats every domain without rules as broken if %s', (_name, current) => {
  const brokenDomains = new BrokenDomains('closed');
  const { ask } = createWorld([], { brokenDomains, rules: { current } });
  expect(listCodes(ask('a=1', { domain: 'nowhere' }))).toEqual([OVER_LIMIT, OVER_LIMIT]);
});

test('marks the response as degraded in its metadata', () => {
  const brokenDomains = new BrokenDomains('open');
  const { ask } = createWorld([], { brokenDomains, addsMetadata: true });
  const answer = ask('a=1', { domain: 'broken' }) as RateLimitResponse;
  expect(answer.dynamicMetadata).toMatchObject({ degraded: 'limits' });
  expect(brokenDomains.decidedDescriptors).toBe(1);
});
