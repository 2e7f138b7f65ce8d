/** The recipe "Use call modes" needs Envoy 1.41, which the tests lack, so a gRPC client sends the calls that the page configures. */
import type { JsonObject } from '@bufbuild/protobuf';
import { expect, test } from 'vitest';
import { parse } from 'yaml';
import { CLEAN, check } from '../../../check/envoy/support.ts';
import { RlsClient } from '../../../support/clients/rls-client.ts';
import { readCallModesRecipe } from '../../../support/docs/limits-page.ts';
import { configureFilter, useRecipes } from '../../../support/servers/adapt-bootstrap.ts';
import { readBootstrap } from '../../../support/servers/envoy-bootstrap.ts';
import { FILTER } from '../../../support/servers/envoy-listeners.ts';
import { startService } from '../../../support/service.ts';
import { ensureTimeInWindow } from '../../../support/window.ts';
import type { Resource } from '../../gateways/scenarios.ts';

const RECIPE = readCallModesRecipe();
const ITEMS: Resource[] = parse(RECIPE.envoy).routes[0].typed_per_filter_config[FILTER].rate_limits;

/** Returns the call that Envoy makes for Ann's POST: before the response, or after it if `tokens` is given. */
function buildCall(tokens?: number): JsonObject {
  const isDone = tokens !== undefined;
  const items = ITEMS.filter(({ apply_on_stream_done = false }) => apply_on_stream_done === isDone);
  const descriptors = items.map(({ actions, hits_addend }) => ({
    entries: actions.map(({ metadata, header_value_match }: Resource) => ({
      key: (metadata ?? header_value_match).descriptor_key,
      value: header_value_match?.descriptor_value ?? metadata.default_value ?? 'ann',
    })),
    ...(hits_addend && { hitsAddend: hits_addend.number ?? tokens }),
  }));
  const quotaMode = RECIPE.filterFields[isDone ? 'stream_done_quota_mode' : 'request_quota_mode'];
  return { domain: 'shop', descriptors, quotaMode: quotaMode as string };
}

/** Unlike the page's limits, a single fixed window passes a CHECK of 0 when exactly its limit is used. */
const FIXED_WINDOW = RECIPE.limits
  .replace(/, algorithm: \w+/, '')
  .replace(/.*name: monthly.*\n/, '');

test.each([
  {
    name: 'exceeds the budget',
    costs: [1000, 1000, 1000, 1000, 1000, 1000],
    limits: RECIPE.limits,
  },
  { name: 'uses the last token', costs: [5499, 1], limits: FIXED_WINDOW },
])(
  'allows prompts until a response $name, and counts only the tokens',
  async ({ costs, limits }) => {
    await ensureTimeInWindow(86_400, 60);
    await using service = await startService({ files: { 'shop.yaml': limits } });
    using client = new RlsClient(service.ports.grpc);
    let left = 5500;
    for (const cost of costs) {
      // Envoy treats a response that doesn't repeat the mode as an error.
      expect(await client.decide(buildCall())).toMatchObject({
        overallCode: 'OK',
        quotaMode: 'CHECK',
        statuses: [{ limitRemaining: left }],
      });
      expect(await client.decide(buildCall(cost))).toMatchObject({ quotaMode: 'CONSUME' });
      left -= cost;
    }
    const { response } = (await client.shouldRateLimit(buildCall())) as { response: Resource };
    expect(response).toMatchObject({ overallCode: 'OVER_LIMIT', quotaMode: 'CHECK' });
    expect(atob(response.rawBody)).toContain('Budget daily is exhausted until');
  },
);

test('the recipe passes weir check --envoy --strict', async () => {
  const bootstrap = readBootstrap('basic.yaml');
  useRecipes(bootstrap, [{ ...RECIPE, domain: 'shop' }]);
  configureFilter(bootstrap, RECIPE.filterFields);
  expect(await check(RECIPE.limits, JSON.stringify(bootstrap))).toMatchObject(CLEAN);
});
