/** The recipe "Budget per team and model", and the ways in which a client could avoid a spent budget. */
import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { text } from 'node:stream/consumers';
import { gzipSync } from 'node:zlib';
import { parse } from 'csv-parse/sync';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { runAdminCli } from '../../../support/admin-replica.ts';
import { readCodeBlock } from '../../../support/docs/code-blocks.ts';
import { findRecipe } from '../../../support/docs/limits-page.ts';
import { freePort } from '../../../support/free-ports.ts';
import { describeWithEnvoy } from '../../../support/programs.ts';
import { useRecipes } from '../../../support/servers/adapt-bootstrap.ts';
import { startApplication } from '../../../support/servers/application.ts';
import type { Envoy } from '../../../support/servers/envoy.ts';
import { getHttpFilters, type Listener } from '../../../support/servers/envoy-listeners.ts';
import { GENERATION_PATH } from '../../../support/servers/upstream.ts';
import { ensureTimeInWindow } from '../../../support/window.ts';
import { startEnvoyFixture } from '../fixture.ts';

const RECIPE = findRecipe('Budget per team and model');
const EXPORT = readCodeBlock('guides/llm-tokens.md', '--limit monthly').trim().split(' ').slice(1);
const ADMIN = { ADMIN_PORT: String(await freePort()) };
const LARGE = '{"model":"large"}';
const SMALL = '{"model":"small"}';
/** Each response costs 1,000 tokens. */
const LARGE_ALLOWED = 6;
const SLOTS = 20;
const MIB = 2 ** 20;

interface Prompt {
  readonly body: string | Buffer;
  readonly path?: string;
  /** Defaults to application/json. Null sends no content type. */
  readonly type?: string | null;
  readonly headers?: Readonly<Record<string, string>>;
}

const pad = (model: string, bytes: number): string =>
  JSON.stringify({ input: 'a'.repeat(bytes), model });
const JSON_TYPES = [
  'application/json; charset=utf-8',
  'Application/JSON',
  'application/vnd.api+json',
];

/** What a team gets after it has spent the large model's budget. */
const AFTER_SPENDING: readonly (Prompt & { name: string; status: number })[] = [
  ...JSON_TYPES.flatMap((type) => [
    { name: `large as ${type}`, body: LARGE, type, status: 429 },
    { name: `small as ${type}`, body: SMALL, type, status: 200 },
  ]),
  ...[null, 'text/plain', 'application/x-www-form-urlencoded; a=json'].map((type) => ({
    name: `small as ${type}`,
    body: SMALL,
    type,
    status: 429,
  })),
  ...[
    '{"model":"large-latest"}',
    '{"model":"SMALL"}',
    '{"Model":"small"}',
    '{"model":""}',
    '{"model":null}',
    '{"model":7}',
    '{"model":["small"]}',
    '{"model":"small\\u0000"}',
    '{"model":"\\ud800"}',
    '{"metadata":{"model":"small"}}',
    '{"model":"small"} {"model":"large"}',
    '{"model":"small","model":"large"}',
    '',
  ].map((body) => ({ name: `'${body}'`, body, status: 429 })),
  ...[
    '{"model":"large","model":"small"}',
    '{"model":"small","Model":"large"}',
    '{"model":"small","\\u004dodel":"large"}',
  ].map((body) => ({ name: body, body, status: 400 })),
  { name: 'a nested model', body: '{"model":"small","tools":[{"model":"large"}]}', status: 200 },
  { name: 'a name of 8 KB', body: `{"model":"${'a'.repeat(8000)}"}`, status: 429 },
  { name: 'a name of 2 MB', body: `{"model":"${'a'.repeat(2e6)}"}`, status: 429 },
  { name: 'gzip', body: gzipSync(LARGE), headers: { 'content-encoding': 'gzip' }, status: 429 },
  { name: 'large after 4 MiB', body: pad('large', 4 * MIB), status: 429 },
  { name: 'small after 4 MiB', body: pad('small', 4 * MIB), status: 200 },
  { name: 'large after 8 MiB', body: pad('large', 8 * MIB), status: 413 },
  ...Object.entries({
    '/openai/deployments/large/chat/completions': 400,
    '/openai/%2564eployments/large/chat/completions': 400,
    '/v1beta/models/large:generateContent': 400,
    '/model/large/converse': 400,
    '/openai/deployments/small/chat/completions': 200,
    '/v1/responses/resp_1/cancel': 200,
  }).map(([path, status]) => ({ name: `small to ${path}`, body: SMALL, path, status })),
  { name: 'only a path', body: '{}', path: '/v1beta/models/large:generateContent', status: 429 },
];

describeWithEnvoy('a budget per team and model', (envoyPath) => {
  const resources = new AsyncDisposableStack();
  let envoy: Envoy;

  beforeAll(async () => {
    await ensureTimeInWindow(86_400, 120);
    const fixture = await startEnvoyFixture({
      envoyPath,
      bootstrap: 'token-quota.yaml',
      upstreams: { application: await startApplication(resources) },
      files: { 'shop.yaml': RECIPE.limits },
      env: ADMIN,
      adapt(bootstrap) {
        // The recipe brings its own copies of these filters.
        const filters = getHttpFilters(bootstrap.static_resources.listeners[0] as Listener);
        const kept = filters.filter(({ name }) => !/lua|header_to_metadata/.test(name));
        filters.splice(0, filters.length, ...kept);
        useRecipes(bootstrap, [{ ...RECIPE, domain: 'shop' }]);
      },
    });
    ({ envoy } = resources.use(fixture));
    for (let sent = 0; sent < LARGE_ALLOWED; sent++) await send('spent', { body: LARGE });
  });
  afterAll(() => resources.disposeAsync());

  async function start(team: string, prompt: Prompt): Promise<IncomingMessage> {
    const { body, path = GENERATION_PATH, type = 'application/json' } = prompt;
    const headers = { 'x-team': team, ...(type && { 'content-type': type }), ...prompt.headers };
    const sent = request(envoy.url + path, { method: 'POST', headers, agent: false });
    // Envoy can respond and close the connection before it has the whole body.
    return (await once(sent.on('error', () => {}).end(body), 'response'))[0];
  }

  /** Envoy has sent a request's report by the time it has closed the connection. */
  async function waitForReports(): Promise<void> {
    for (const gauge of ['http.http.downstream_cx_active', 'cluster.weir.upstream_rq_active'])
      await envoy.waitForStat(gauge, (active) => active === 0);
  }

  async function send(team: string, prompt: Prompt): Promise<number | undefined> {
    const response = await start(team, prompt);
    await text(response);
    await waitForReports();
    return response.statusCode;
  }

  test.for(AFTER_SPENDING)('with the large budget spent, $name gets $status', async (prompt) => {
    expect(await send('spent', prompt)).toBe(prompt.status);
  });

  test('exports a row per team and model, and bills unlisted names to the large model', async () => {
    const [type] = JSON_TYPES as [string];
    for (const body of [SMALL, SMALL, LARGE, '{"model":"new"}', '{}'])
      await send('search', { body, type });
    await send('ads', { body: SMALL });
    await send('ads', { body: '{"model":"large","model":"small"}' });
    const [code, ...lines] = await runAdminCli(ADMIN, EXPORT);
    const csv = lines.filter((line) => !line.startsWith('weir:')).join('\n');
    const rows = parse<Record<string, string>>(csv, { columns: true })
      .filter((row) => ['search', 'ads'].includes(row['key_team'] as string))
      .map((row) => `${row['key_team']} ${row['key_model']} ${row['allowed']}`);
    expect([code, rows.toSorted()]).toEqual([
      0,
      ['ads small 1000', 'search large 3000', 'search small 2000'],
    ]);
  });

  test('limits the requests in flight, except for cancellations, and releases every slot', async () => {
    for (let sent = 0; sent < LARGE_ALLOWED; sent++) await send('busy', { body: LARGE });
    // Neither a rejection nor a refusal may keep a slot.
    expect(await send('busy', { body: LARGE })).toBe(429);
    expect(await send('busy', { body: SMALL, path: '/v1/batches' })).toBe(400);
    const slow = { body: SMALL, headers: { 'x-seconds': '600' } };
    for (let round = 0; round < 2; round++) {
      const responses: IncomingMessage[] = [];
      while (responses.length <= SLOTS) responses.push(await start('busy', slow));
      responses.push(await start('busy', { body: '', path: '/v1/responses/resp_1/cancel' }));
      expect(responses.map(({ statusCode }) => statusCode)).toEqual([
        ...Array(SLOTS).fill(200),
        429,
        200,
      ]);
      for (const response of responses) response.destroy();
      await waitForReports();
    }
  });
});
