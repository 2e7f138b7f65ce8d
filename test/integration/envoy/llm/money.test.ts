/** Prices single responses with the recipe "Budget in money", on a route that replaces the user's header. */
import { expect, test } from 'vitest';
import { runAdminCli } from '../../../support/admin-replica.ts';
import { type Example, listLlmRecipes } from '../../../support/docs/limits-page.ts';
import { freePort } from '../../../support/free-ports.ts';
import { describeWithEnvoy } from '../../../support/programs.ts';
import { useRecipes } from '../../../support/servers/adapt-bootstrap.ts';
import { ensureTimeInWindow } from '../../../support/window.ts';
import { startHttpServer } from '../../http-server.ts';
import { startEnvoyFixture } from '../fixture.ts';
import { withWeirCalls } from './llm-client.ts';

const RECIPE = listLlmRecipes().find(({ title }) => title === 'Budget in money') as Example;
const REPLACE_USER = `
    request_headers_to_add:
      - { header: { key: x-user-id, value: upstream-key }, append_action: OVERWRITE_IF_EXISTS_OR_ADD }
    typed_per_filter_config:`;
const CHAT = '/v1/chat/completions';
const usage = { prompt_tokens: 50, completion_tokens: 950, total_tokens: 1000 };
const usageMetadata = { promptTokenCount: 50, candidatesTokenCount: 950, totalTokenCount: 1000 };
const cached = {
  input_tokens: 100,
  cache_read_input_tokens: 100_000,
  cache_creation_input_tokens: 8000,
  output_tokens: 1000,
};
const nova = {
  inputTokens: 100,
  outputTokens: 200,
  totalTokens: 10_300,
  cacheReadInputTokenCount: 10_000,
};
const iterate = (model: string) => ({
  iterations: [{ input_tokens: 50 }, { model, output_tokens: 950 }],
});

const CALLS: [path: string, request: object, response: object, charge: string][] = [
  [CHAT, { model: 'large' }, { model: 'large', usage }, '38500'],
  [CHAT, { model: 'small' }, { model: 'small', usage }, '1925'],
  [CHAT, { model: 'small', Model: 'large' }, { model: 'large', usage }, '38500'],
  [
    '/openai/deployments/large/chat/completions',
    { model: 'small' },
    { model: 'large', usage },
    '38500',
  ],
  [
    '/v1beta/models/large:generateContent',
    { model: 'small' },
    { modelVersion: 'large', usageMetadata },
    '38500',
  ],
  ['/v1beta/models/small:generateContent', {}, { modelVersion: 'small', usageMetadata }, '1925'],
  ['/v1/messages', {}, { model: 'small', usage: cached }, '12050'],
  ['/v1/messages', {}, { model: 'large', usage: cached }, '241000'],
  [CHAT, { model: 'small' }, { model: 'new', usage }, '38500 estimated'],
  [CHAT, { model: 'small' }, { usage }, '38500 estimated'],
  ['/v1/audio/speech', {}, { model: 'small' }, '500 estimated'],
  ['/model/m/invoke', {}, { usage: nova }, '19000 estimated'],
  ['/v1/messages', {}, { model: 'small', usage: iterate('small') }, '1925'],
  ['/v1/messages', {}, { model: 'small', usage: iterate('large') }, '38500 estimated'],
];

describeWithEnvoy('a budget in money', (envoyPath) => {
  test('charges the prices of the model that answered, and notes a guess', async () => {
    await ensureTimeInWindow(86_400, 60);
    const application = await startHttpServer((request, response) => {
      response.end(JSON.stringify(CALLS[Number(request.resume().headers['x-call'])]?.[2]));
    });
    const admin = { ADMIN_PORT: String(await freePort()) };
    const routes = RECIPE.envoy.replace('\n    typed_per_filter_config:', REPLACE_USER);
    await using fixture = await startEnvoyFixture({
      envoyPath,
      upstreams: { application },
      files: { 'shop.yaml': RECIPE.limits.replace('calendar: true', '$&, keep_periods: 1') },
      env: admin,
      adapt: (bootstrap) => useRecipes(bootstrap, [{ domain: 'shop', envoy: routes }]),
    });
    for (const [index, [path, request]] of CALLS.entries()) {
      const headers = { 'x-user-id': String(index), 'x-call': String(index) };
      const init = { method: 'POST', headers, body: JSON.stringify(request) };
      await withWeirCalls(fixture.envoy, 2, async () =>
        (await fetch(fixture.envoy.url + path, init)).text(),
      );
    }
    const [, ...lines] = await runAdminCli(admin, 'usage shop --limit spend --json'.split(' '));
    const { usages } = JSON.parse(lines.filter((line) => !line.startsWith('weir:')).join('')) as {
      usages: { entries: { user: string }; allowed: number; notes: string[] }[];
    };
    const charges = usages.map(({ entries, allowed, notes }) => [
      entries.user,
      `${allowed}${notes.includes('estimated_costs') ? ' estimated' : ''}`,
    ]);
    expect(Object.fromEntries(charges)).toEqual(
      Object.fromEntries(CALLS.map((call, index) => [index, call[3]])),
    );
  });
});
