import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { ITEM_MISTAKES } from './item-mistakes.ts';
import { LOOKALIKES } from './lookalikes.ts';
import { MISTAKES } from './mistakes.ts';
import {
  analyze,
  buildBootstrap,
  CLEAN,
  mentioning,
  rule,
  shop,
  typedList,
  USER,
} from './support.ts';
import { getLimits, matchPath, TRAFFIC_MISTAKES, type Variant } from './traffic-cases.ts';

const checkVariant = (variant: Variant) => analyze(getLimits(variant), buildBootstrap(variant));

test.each([...MISTAKES, ...TRAFFIC_MISTAKES, ...ITEM_MISTAKES])(
  'reports $name until it is corrected',
  (mistake) => {
    const limits = 'limits' in mistake ? { limits: mistake.limits } : {};
    const report = checkVariant({ ...limits, ...mistake.broken });
    expect(report.codes).toEqual(mistake.codes);
    expect(report.problems).toContainEqual(mentioning(mistake.text));
    expect(checkVariant({ ...limits, ...mistake.corrected })).toMatchObject(CLEAN);
  },
);

test.each(Object.entries(LOOKALIKES))('accepts %s', (_, variant) => {
  const report = checkVariant(variant);
  expect(report).toMatchObject(CLEAN);
  expect(JSON.stringify(report.routes)).toMatch(/"[35]\/day"/);
});

test.each<[object, boolean]>([
  [{ exact: '/api/orders' }, true],
  [{ safe_regex: { regex: '/api/[^/]+/export' } }, true],
  [{ safe_regex: { regex: '^/api/\\d+$' } }, true],
  [{ safe_regex: { regex: '/api/[^/]+/export(\\?.*)?' } }, false],
  [{ safe_regex: { regex: '^/api/.*$' } }, false],
  [{ safe_regex: { regex: '/api/[^/]+' } }, false],
  [{ safe_regex: { regex: '/api/a([/?]b)?' } }, false],
  [{ safe_regex: { regex: '/api/\\S+' } }, false],
  [{ prefix: '/api/orders' }, false],
])('a query string defeats the :path matcher %j: %s', (matcher, isDefeated) => {
  const report = checkVariant(matchPath(matcher));
  expect(report).toMatchObject({ ...CLEAN, notes: isDefeated ? [mentioning('query string')] : [] });
});

test('does not read runtime switches, as the reference says', () => {
  const layers = [{ name: 'static', static_layer: { 'ratelimit.http_filter_enforcing': 0 } }];
  const bootstrap = {
    ...buildBootstrap({ routes: [typedList(USER)] }),
    layered_runtime: { layers },
  };
  expect(analyze(shop(rule('user')), bootstrap)).toMatchObject(CLEAN);
  expect(readFileSync('docs/reference/envoy-check.md', 'utf8')).toContain(
    'ratelimit.http_filter_enforcing',
  );
});
