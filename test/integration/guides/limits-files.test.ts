/** Runs the examples of docs/guides/limits-files.md as printed. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Ajv } from 'ajv';
import { describe, expect, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { createLimitsDirectory } from '../../config/support.ts';
import { startAdminReplica, startOwnRedis } from '../../support/admin-replica.ts';
import { CLI_SCRIPT } from '../../support/cli-script.ts';
import { parseAssignments, readCodeBlock } from '../../support/docs/code-blocks.ts';
import { readListBlock } from '../../support/docs/combine-recipes.ts';
import { findRecipe, readLimitsFiles, sendUntilRejected } from '../../support/docs/limits-page.ts';
import { runShell } from '../../support/docs/page-shell.ts';
import { expectDocumentedRun, runInProject } from '../../support/docs/project.ts';
import { describeWithEnvoy } from '../../support/programs.ts';
import { useRecipes } from '../../support/servers/adapt-bootstrap.ts';
import { readBootstrap } from '../../support/servers/envoy-bootstrap.ts';
import { FILTER } from '../../support/servers/envoy-listeners.ts';
import { ensureTimeInWindow } from '../../support/window.ts';
import { startEnvoyFixture } from '../envoy/fixture.ts';

const PAGE = 'docs/guides/limits-files.md';
/** Longer than an example's requests take. */
const ROOM_SECONDS = 60;

const readBlock = (text: string): string => readCodeBlock('guides/limits-files.md', text);

/** Returns the limits files under a heading, by the path in their first line. */
function readFiles(heading: string): Record<string, string> {
  const files = readLimitsFiles(PAGE).filter(({ title }) => title.includes(heading));
  return Object.fromEntries(files.map(({ limits }) => [/^# (.+)/.exec(limits)?.[1], limits]));
}

async function expectStrictCheck(
  path: string,
  files: Record<string, string>,
  envoy: string,
  flags: readonly string[] = [],
): Promise<void> {
  const bootstrap = readBootstrap('basic.yaml');
  useRecipes(bootstrap, [{ domain: 'shop', envoy }]);
  const { code, printed } = await runInProject(
    ['check', path, '--envoy', 'envoy.json', '--strict', ...flags],
    {
      ...files,
      'envoy.json': JSON.stringify(bootstrap),
    },
  );
  expect([code, printed.at(-1)]).toEqual([0, expect.stringContaining('0 errors, 0 warnings')]);
}

test('a running replica loads each edit, and keeps its counters', {
  timeout: 180_000,
}, async () => {
  const limits = readBlock('# limits/production/shop.yaml');
  const project = createLimitsDirectory({ 'limits/shop.yaml': limits });
  const env = { LIMITS_DIRECTORY: join(project, 'limits') };
  const replica = await startAdminReplica({ files: {}, env });
  const edit = async (script: string, limit: number) => {
    const weir = `weir() { '${process.execPath}' '${CLI_SCRIPT}' "$@"; }`;
    await runShell(`cd '${project}'\n${weir}\n${script}`);
    await expect.poll(() => replica.explain('user=ann')).toContain(`limit: ${limit} per hour`);
  };
  await ensureTimeInWindow(3600, ROOM_SECONDS);
  expect(await replica.check('user', 'ann', 100)).toBe(200);
  const script = readBlock('draft.yaml');
  await edit(script, 150);
  const exhaust = (user: string) =>
    sendUntilRejected(async () => (await replica.check('user', user)) === 429);
  expect(await exhaust('ann')).toBe('50 allowed, then rejected');
  await edit(script.replace('150', '20').replace('100', '150'), 20);
  expect(await exhaust('bob')).toBe('20 allowed, then rejected');
});

describe('completion and validation', () => {
  const valid = readBlock('$schema=');
  const misspelled = valid.replace('requests_per_unit', 'request_per_unit');
  const [schemaPath = ''] = readBlock('limits/\n').split('\n');
  const schema = { [schemaPath]: readFileSync('config/limits.schema.json', 'utf8') };

  test('the comment leads to a schema that accepts the file and rejects the misspelling', () => {
    const [, path = ''] = /^# yaml-language-server: \$schema=(.+)/.exec(valid) ?? [];
    const text = readFileSync(join(createLimitsDirectory(schema), 'limits', path), 'utf8');
    const validate = new Ajv({ allowUnionTypes: true }).compile(JSON.parse(text));
    expect([validate(parse(valid)), validate(parse(misspelled))]).toEqual([true, false]);
  });

  test('weir check agrees', async () => {
    const project = (limits: string) => ({ ...schema, 'limits/shop.yaml': limits });
    expect((await runInProject(['check', 'limits', '--strict'], project(valid))).code).toBe(0);
    await expectDocumentedRun(PAGE, 'weir check limits', project(misspelled), 1);
  });
});

describe('staging and production', () => {
  const files = readFiles('staging');
  const [production = {}, staging = {}] = readBlock('weir serve').split('\n').map(parseAssignments);

  test('the directories differ as shown, and each fits the linked list', async () => {
    await expectDocumentedRun(PAGE, 'weir diff', files, 0);
    const routes = readCodeBlock('getting-started/envoy.md', 'routes:');
    for (const { LIMITS_DIRECTORY = '' } of [production, staging])
      await expectStrictCheck(LIMITS_DIRECTORY, files, routes);
    expect((await runInProject(['check', 'limits'], files)).printed[0]).toContain(
      'duplicate domain',
    );
  });

  test('on one Redis, only the prefix keeps the counters apart', { timeout: 180_000 }, async () => {
    const { port } = await startOwnRedis();
    const project = createLimitsDirectory(files);
    const start = async ({ LIMITS_DIRECTORY = '', ...others }: Record<string, string>) => {
      const env = { ...others, LIMITS_DIRECTORY: join(project, LIMITS_DIRECTORY) };
      const replica = await startAdminReplica({ files: {}, redisPort: port, env });
      return (user: string) =>
        sendUntilRejected(async () => (await replica.check('user', user)) === 429);
    };
    const exhaustProduction = await start(production);
    const exhaustStaging = await start(staging);
    const exhaustUnprefixed = await start({ ...staging, CACHE_KEY_PREFIX: '' });
    await ensureTimeInWindow(3600, ROOM_SECONDS);
    expect(await exhaustStaging('ann')).toBe('10 allowed, then rejected');
    expect(await exhaustProduction('ann')).toBe('100 allowed, then rejected');
    expect(await exhaustUnprefixed('bob')).toBe('10 allowed, then rejected');
    expect(await exhaustProduction('bob')).toBe('89 allowed, then rejected');
  });
});

describeWithEnvoy('a file for each team', (envoyPath) => {
  const files = readFiles('team');
  const { 'limits/search.yaml': search = '', 'limits/checkout.yaml': checkout = '' } = files;
  const rate_limits = ['search', 'checkout'].flatMap(
    (team) => parse(findRecipe('Limit per route').envoy.replaceAll('checkout', team)).rate_limits,
  );
  const { typed_per_filter_config: lists, routes } = readListBlock('envoy').virtual_hosts[0];
  const searchRoute = {
    ...routes[0],
    match: { prefix: '/search', case_sensitive: false },
    typed_per_filter_config: {
      [FILTER]: { ...lists[FILTER], domain: 'search', rate_limits: rate_limits.slice(0, 1) },
    },
  };

  describe.each([
    { layout: 'one domain', domain: 'shop', envoy: stringify({ rate_limits }) },
    {
      layout: 'separate domains',
      domain: 'search',
      envoy: stringify({ rate_limits: rate_limits.slice(1), routes: [searchRoute] }),
    },
  ])('in $layout', ({ domain, envoy }) => {
    const isMerged = domain === 'shop';
    const own = search.replace('domain: shop', `domain: ${domain}`);

    test('passes the strict Envoy check', () =>
      expectStrictCheck(
        'limits',
        { ...files, 'limits/search.yaml': own },
        envoy,
        isMerged ? ['--merge-domains'] : [],
      ));

    test('counts separately, and survives a broken file', { timeout: 180_000 }, async () => {
      await using fixture = await startEnvoyFixture({
        envoyPath,
        files: { 'search.yaml': own, 'checkout.yaml': checkout },
        env: { MERGE_DOMAIN_CONFIG: String(isMerged) },
        adapt: (bootstrap) => useRecipes(bootstrap, [{ domain: 'shop', envoy }]),
      });
      const exhaust = (path: string) =>
        sendUntilRejected(async () => (await fixture.envoy.get(path)).status === 429);
      await ensureTimeInWindow(3600, ROOM_SECONDS);
      expect(await exhaust('/search')).toBe('100 allowed, then rejected');

      fixture.service.write('checkout.yaml', checkout.replace('unit: hour', 'unit: huor'));
      fixture.service.write('search.yaml', own.replace('100', '108'));
      await expect.poll(() => fixture.service.get('debug', '/rlconfig')).toMatch(/search.*=108\b/);
      expect(await exhaust('/checkout')).toBe('5 allowed, then rejected');
      // The rejected search has counted too.
      expect(await exhaust('/search')).toBe('7 allowed, then rejected');
    });
  });
});
