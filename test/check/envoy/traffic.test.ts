import { expect, test } from 'vitest';
import { buildBootstrap, CLEAN, check, mentioning } from './support.ts';
import {
  getLimits,
  LOOKALIKES,
  matchPath,
  TRAFFIC_MISTAKES,
  type Variant,
} from './traffic-cases.ts';

const checkVariant = (variant: Variant) => check(getLimits(variant), buildBootstrap(variant));

test.each(TRAFFIC_MISTAKES)(
  'reports $name until it is corrected',
  async ({ broken, corrected, codes, text }) => {
    const report = await checkVariant(broken);
    expect(report).toMatchObject({ exitCode: 1, codes });
    expect(report.problems).toContainEqual(mentioning(text));
    expect(await checkVariant(corrected)).toMatchObject(CLEAN);
  },
);

test.each(Object.entries(LOOKALIKES))('accepts %s', async (_, variant) => {
  const report = await checkVariant(variant);
  expect(report).toMatchObject(CLEAN);
  expect(JSON.stringify(report.routes)).toMatch(/"[35]\/day"/);
});

test.each<[object, boolean]>([
  [{ exact: '/api/orders' }, true],
  [{ suffix: '/orders' }, true],
  [{ safe_regex: { regex: '/api/[^/]+/export' } }, true],
  [{ safe_regex: { regex: '^/api/\\d+$' } }, true],
  [{ safe_regex: { regex: '/api/[^/]+/export(\\?.*)?' } }, false],
  [{ safe_regex: { regex: '^/api/.*$' } }, false],
  [{ safe_regex: { regex: '/api/[^/]+' } }, false],
  [{ prefix: '/api/orders' }, false],
])('a query string defeats the :path matcher %j: %s', async (matcher, isDefeated) => {
  const report = await checkVariant(matchPath(matcher));
  expect(report).toMatchObject({ ...CLEAN, notes: isDefeated ? [mentioning('query string')] : [] });
});
