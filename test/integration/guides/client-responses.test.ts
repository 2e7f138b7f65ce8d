/** Runs the examples of docs/guides/client-responses.md as printed, with Envoy, Redis and curl. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { parse } from 'yaml';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { CLI_SCRIPT } from '../../support/cli-script.ts';
import { parseAssignments } from '../../support/docs/code-blocks.ts';
import { findRecipe, readLimitsFiles } from '../../support/docs/limits-page.ts';
import { readShellBlocks, runShell } from '../../support/docs/page-shell.ts';
import { runInProject } from '../../support/docs/project.ts';
import { describeWithEnvoy } from '../../support/programs.ts';
import { configureFilter, useRecipes } from '../../support/servers/adapt-bootstrap.ts';
import { readBootstrap } from '../../support/servers/envoy-bootstrap.ts';
import { ensureTimeInWindow } from '../../support/window.ts';
import { buildRecipeFiles, startEnvoyFixture, YEARLY_LIMITS } from '../envoy/fixture.ts';

const PAGE = 'docs/guides/client-responses.md';
const PER_USER = findRecipe('Limit per user').envoy;
const SETTINGS = parseAssignments(readShellBlocks(PAGE).join(''));
/** Longer than the examples' requests take. Every window of the page ends on the hour. */
const ROOM_SECONDS = 60;

/** A separate domain gives each example its own counters and listener. The last keeps its name, which the event shows. */
const DOMAINS = ['remaining', 'body', 'shop'];
const EXAMPLES = readLimitsFiles(PAGE).map((example, index) => ({
  ...example,
  domain: DOMAINS[index] as string,
  envoy: PER_USER,
}));

/** Each `console` block runs against the nearest limits file above it. */
const SESSIONS = readFileSync(PAGE, 'utf8')
  .split(/^domain: shop$/m)
  .slice(1)
  .map((text) =>
    Array.from(text.matchAll(/^```console\n(.*?)^```$/gms), ([, block = '']) => ({
      script: block.match(/(?<=^\$ ).*/gm)?.join('\n') ?? '',
      output: block.replaceAll(/^\$ .*\n/gm, ''),
    })),
  );

/** Masks what depends on the time and on the machine. */
const normalize = (output: string): string =>
  output
    .replaceAll('\r', '')
    .replaceAll(/(;t=|retry-after: |"retry_\w+":|Retry in )\d+/g, '$1SECONDS')
    .replaceAll(/\d{4}-\d\d-\d\dT[\d:.]+Z(?:\+\d+)?/g, 'TIME')
    .replace(/ \S+#\d+ /, ' SOURCE ')
    .trimEnd();

test.each(EXAMPLES)('$title passes the strict Envoy check', async ({ limits }) => {
  const bootstrap = readBootstrap('basic.yaml');
  useRecipes(bootstrap, [{ domain: 'shop', envoy: PER_USER }]);
  const files = { 'limits/shop.yaml': limits, 'envoy.json': JSON.stringify(bootstrap) };
  const { code, printed } = await runInProject(
    ['check', 'limits', '--envoy', 'envoy.json', '--strict'],
    files,
  );
  expect([code, printed.at(-1)]).toEqual([0, '1 file, 1 rule, 1 route: 0 errors, 0 warnings']);
});

describeWithEnvoy('the client responses guide', (envoyPath) => {
  test('each example prints its output, and leaves other users alone', {
    timeout: 180_000,
  }, async () => {
    expect(EXAMPLES).toHaveLength(DOMAINS.length);
    const { port } = await startOwnRedis();
    const env = { ...SETTINGS, REDIS_URL: `127.0.0.1:${port}` };
    await using fixture = await startEnvoyFixture({
      envoyPath,
      env,
      redisPort: port,
      files: buildRecipeFiles(EXAMPLES),
      adapt: (bootstrap) => useRecipes(bootstrap, EXAMPLES),
    });
    const getUrl = (domain: string) => fixture.envoy.urls.get(domain) as string;
    const send = async (domain: string, user: string) => {
      const response = await fetch(getUrl(domain), { headers: { 'x-user-id': user } });
      const headers = Object.fromEntries(response.headers);
      return { status: response.status, headers, body: await response.text() };
    };
    const preamble = [
      ...Object.entries(env).map(([name, value]) => `export ${name}=${value}`),
      `weir() { '${process.execPath}' '${CLI_SCRIPT}' "$@"; }`,
    ];
    const run = async (script: string, domain: string) =>
      normalize(
        await runShell(
          [...preamble, script.replaceAll('localhost:10000', getUrl(domain))].join('\n'),
        ),
      );

    await ensureTimeInWindow(3600, ROOM_SECONDS);
    for (const [index, { title, domain }] of EXAMPLES.entries()) {
      const sessions = SESSIONS[index] ?? [];
      expect(sessions, title).not.toEqual([]);
      for (const { script, output } of sessions) {
        // Weir writes an event after it responds.
        if (script.startsWith('weir events'))
          await expect.poll(() => run(script, domain)).toContain('near-limit');
        expect.soft(await run(script, domain), title).toBe(normalize(output));
      }
      const bystander = await send(domain, 'bob');
      expect(bystander.status, title).toBe(200);
      expect(bystander.headers['ratelimit'], title).toMatch(/;r=999?;/);
      expect(bystander.headers, title).not.toHaveProperty('retry-after');
      expect(bystander.headers, title).not.toHaveProperty('x-ratelimit-near');
      expect(bystander.body, title).not.toContain('rate_limited');
    }

    const rejected = await send('body', 'ann');
    expect(rejected.headers['ratelimit']).toContain(';r=0;');
    expect(JSON.parse(rejected.body).retry_in_seconds).toBe(
      Number(rejected.headers['retry-after']),
    );
    const afterWarning = await send('shop', 'acme');
    expect(afterWarning.status).toBe(200);
    expect(afterWarning.headers).not.toHaveProperty('x-ratelimit-near');
  });

  test('a 503 keeps retry-after and the body', async () => {
    const [setting = ''] = /rate_limited_status: [^`]+/.exec(readFileSync(PAGE, 'utf8')) ?? [];
    await using fixture = await startEnvoyFixture({
      envoyPath,
      files: YEARLY_LIMITS,
      adapt: (bootstrap) => configureFilter(bootstrap, parse(setting)),
    });
    const ann = { 'x-user-id': 'ann' };
    expect(await fixture.envoy.statuses(4, '/', ann)).toEqual([200, 200, 200, 503]);
    const { headers, body } = await fixture.envoy.get('/', ann);
    expect(JSON.parse(body).retry_after).toBe(Number(headers.get('retry-after')));
  });
});
