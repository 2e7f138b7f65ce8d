import { describe, expect, it } from 'vitest';
import type { JsonObject } from '../../../src/core/rules/limits-file.ts';
import { isAllowedOverLimit } from '../../../src/core/verdict/beyond-limit.ts';
import { Check } from '../../../src/core/verdict/check.ts';
import { buildDynamicMetadata } from '../../../src/core/verdict/dynamic-metadata.ts';
import { computeOverallCode } from '../../../src/core/verdict/evaluate.ts';
import { Code } from '../../../src/core/verdict/response.ts';
import { testDescriptor, testRule } from '../../support/rules.ts';

/**
 * `b=` is backend_name, `m=` is model_name_override, and a trailing `!` means over the limit. Each word is a quota rule
 * unless it starts with `hard` or `none`.
 */
function parseRequest(text: string) {
  const words = text.split(' ');
  const checks = words.map((word) => {
    const check = new Check();
    if (!word.startsWith('none')) {
      check.rule = testRule({ quotaMode: !word.startsWith('hard'), metadata: { [word]: true } });
      check.limit = check.rule.limit;
    }
    check.code = word.endsWith('!') ? Code.OVER_LIMIT : Code.OK;
    check.after = word.endsWith('!') ? 11 : 1;
    return check;
  });
  const descriptors = words.map((word) => {
    const entries = word.replace(/!$/, '').replace(/\bb=/g, 'backend_name=');
    return testDescriptor(entries.replace(/\bm=/g, 'model_name_override='));
  });
  return { checks, descriptors };
}

describe('a request with quotas', () => {
  it.each([
    ['b=x,m=1 b=x,m=1,t=a!', Code.OVER_LIMIT],
    ['b=x,m=1 b=x,m=1,t=a! b=y,m=1', Code.OK],
    ['b=x,m=1! b=y,m=1 b=y,t=a,m=1!', Code.OVER_LIMIT],
    ['b=x,t=a! b=x,t=b', Code.OVER_LIMIT],
    ['b=x! m=x', Code.OK],
    ['b=x! b=x,m=!', Code.OVER_LIMIT],
    ['b=x,b=y! b=y', Code.OVER_LIMIT],
    ['b=,t=a! b=,t=b', Code.OK],
    ['t=a! t=a', Code.OVER_LIMIT],
    ['t=a,u=b! u=b,t=a', Code.OK],
    ['b=x! none=1', Code.OVER_LIMIT],
    ['b=x hard=1!', Code.OVER_LIMIT],
  ])('%s', (text, expected) => {
    const { checks, descriptors } = parseRequest(text);
    expect(computeOverallCode(checks, descriptors, false)).toBe(expected);
  });

  it('is allowed over one quota while another group has remaining quota', () => {
    const modes = { isGlobalShadowMode: false, isGlobalQuotaMode: false };
    const isAllowed = (text: string): boolean => {
      const { checks, descriptors } = parseRequest(text);
      return isAllowedOverLimit(checks[0] as Check, checks, descriptors, modes);
    };
    expect([isAllowed('b=x! b=x'), isAllowed('b=x! b=y'), isAllowed('hard=x! b=y')]).toEqual([
      false,
      true,
      false,
    ]);
  });

  it.each([
    ['global shadow mode', true, testRule(), true],
    ['a rule in shadow mode', false, testRule({ shadowMode: true }), true],
    ['no rule', false, null, false],
  ])('whether %s allows it over a limit', (_, isGlobalShadowMode, rule, expected) => {
    const check = Object.assign(new Check(), { rule });
    const modes = { isGlobalShadowMode, isGlobalQuotaMode: false };
    expect(isAllowedOverLimit(check, [check], [testDescriptor('k=v')], modes)).toBe(expected);
  });
});

describe('dynamic metadata with quotas', () => {
  const buildMetadata = (text: string, isGlobalQuotaMode = false): JsonObject => {
    const { checks, descriptors } = parseRequest(text);
    return buildDynamicMetadata(
      { domain: 'd', descriptors, hitsAddend: 0 },
      checks,
      isGlobalQuotaMode,
    );
  };
  const pair = (backend: string, model: string) => ({
    backend_name: backend,
    model_name_override: model,
  });

  it.each([
    ['b=x,m=1 b=y,m=1! b=x,m=1,t=a', [pair('x', '1')]],
    ['b=x,m=1 b=x,m=1,t=a!', []],
    ['t=a', []],
    ['b=x m=1', [pair('x', ''), pair('', '1')]],
    // A descriptor that is not a quota adds the backend again.
    ['b=x! hard=1,b=x', [pair('x', '')]],
    ['b=x! none=1,b=z', [pair('z', '')]],
    ['hard=1,b=x', undefined],
  ])('%s', (text, expected) => {
    expect(buildMetadata(text)['passedBackends']).toEqual(expected);
  });

  it('omits the metadata of exhausted groups', () => {
    expect(buildMetadata('b=x b=x,t=a! b=y hard=1')['metadata']).toEqual({
      'b=y': true,
      'hard=1': true,
    });
  });
});
