/** Follows "Billing day from a header" in docs/reference/recipe-notes.md. */
import { expect, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { readCodeBlock } from '../../../support/docs/code-blocks.ts';
import { findRecipe, sendUntilRejected } from '../../../support/docs/limits-page.ts';
import { describeWithEnvoy } from '../../../support/programs.ts';
import { useRecipes } from '../../../support/servers/adapt-bootstrap.ts';
import { startApplication } from '../../../support/servers/application.ts';
import { GENERATION_PATH } from '../../../support/servers/upstream.ts';
import { ensureTimeInWindow } from '../../../support/window.ts';
import { startEnvoyFixture } from '../fixture.ts';
import { withWeirCalls } from './llm-client.ts';

const PLANS = findRecipe('Plans with a request limit and a token budget');
const ADDED = parse(readCodeBlock('reference/recipe-notes.md', 'x-billing-day'));
const ENVOY = stringify(
  parse(PLANS.envoy, (key, value) => {
    const isExtended =
      key === 'request_rules' || (key === 'actions' && JSON.stringify(value).includes('"tokens"'));
    return isExtended ? [...(value as unknown[]), ...ADDED[key]] : value;
  }),
);

describeWithEnvoy('a billing day from a header', (envoyPath) => {
  test('selects the counter of both the check and the report', async () => {
    await ensureTimeInWindow(86_400, 60);
    await using fixture = await startEnvoyFixture({
      envoyPath,
      upstreams: { application: await startApplication() },
      files: { 'shop.yaml': PLANS.limits.replace('starts_on: 1', 'starts_on: billing_day') },
      adapt: (bootstrap) => useRecipes(bootstrap, [{ domain: 'shop', envoy: ENVOY }]),
    });
    const { envoy } = fixture;
    const spend = (day?: string) =>
      sendUntilRejected(() =>
        withWeirCalls(envoy, 1, async () => {
          const headers = { 'x-customer': 'acme', ...(day && { 'x-billing-day': day }) };
          const response = await fetch(envoy.url + GENERATION_PATH, { method: 'POST', headers });
          await response.text();
          await envoy.waitForStat('http.http.downstream_rq_active', (active) => active === 0);
          return response.status === 429;
        }),
      );
    expect([await spend('15'), await spend('2026-03-15'), await spend()]).toEqual([
      '6 allowed, then rejected',
      'rejected',
      '6 allowed, then rejected',
    ]);
  });
});
