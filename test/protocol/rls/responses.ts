/** Builds responses for the encoder tests. */
import type { Rule } from '../../../src/core/rules/rule.ts';
import { Unit } from '../../../src/core/rules/unit.ts';
import { Code, type RateLimitResponse, type Status } from '../../../src/core/verdict/response.ts';
import { type TestRule, testRule } from '../../support/rules.ts';

export function rule(overrides: TestRule = {}): Rule {
  return testRule({ unit: Unit.MINUTE, ...overrides });
}

export function status(overrides: Partial<Status> = {}): Status {
  const defaults = { rule: null, remaining: 0, resetSeconds: 0, isShadowOver: false };
  return { code: Code.OK, ...defaults, ...overrides };
}

export function response(overrides: Partial<RateLimitResponse> = {}): RateLimitResponse {
  return {
    overallCode: Code.OK,
    statuses: [],
    responseHeaders: null,
    requestHeaders: null,
    dynamicMetadata: null,
    ...overrides,
  };
}
