/** `--allow`, `--quiet`, directories, and the check without limits. */
import { describe, expect, test } from 'vitest';
import { stringify } from 'yaml';
import { weirAsync } from '../../cli/run-weir.ts';
import { readRecording } from '../../integration/gateways/scenarios.ts';
import {
  analyze,
  buildBootstrap,
  buildFilter,
  buildListener,
  CLEAN,
  check,
  mentioning,
  plainList,
  rule,
  shop,
  TENANT,
  typed,
  USER,
  writeInputs,
} from './support.ts';

const LIMITS = shop(rule('user'));
const CORRECT = buildBootstrap({ routes: [plainList(USER)] });

/** `DIR` stands for a directory with the files. */
async function run(files: Record<string, unknown>, line: string) {
  const directory = writeInputs(files);
  const { code, printed, errors } = await weirAsync([
    'check',
    ...line.replaceAll('DIR', directory).split(' ').filter(Boolean),
  ]);
  return { code, text: [...printed, ...errors].join('\n').replaceAll(directory, 'DIR') };
}

describe('--allow', () => {
  const routes = ['/a', '/b'].map((prefix) => ({ match: { prefix } }));
  const files = {
    limits: shop(rule('user'), rule('team')),
    envoy: buildBootstrap({ routes, host: { rate_limits: [USER, TENANT] } }),
  };
  const allow = (texts: string, more = '') =>
    run(
      files,
      `DIR/limits --envoy DIR/envoy --strict ${more} ${texts.replaceAll(/\S+/g, '--allow $&')}`,
    );

  test.each([
    ['no-rule unreached', 0],
    ['no-rule', 1],
    ['no-rule:DIR/envoy unreached:DIR/./limits', 0],
    ['no-rule:DIR/limits unreached', 1],
    ['no-rule:/a no-rule:/b unreached:team=*', 0],
    ['no-rule:/a unreached', 1],
    ['no-rule unreached:user=*', 1],
    ['no-rules', 2],
    ['no-rule:', 2],
    ['unreadable', 2],
  ])('%s exits with %i', async (texts, code) => {
    expect((await allow(texts)).code).toBe(code);
  });

  test('keeps accepted findings visible, and names an option that matches nothing', async () => {
    const { text } = await allow('no-rule cluster');
    expect(text).toMatch(/ allowed: 'tenant=\*' matches no limit[^]*\[no-rule\]/);
    expect(text).toContain('note: --allow cluster matches no finding');
    expect(text).toMatch(/0 errors, 1 warning, 1 allowed$/);
    expect(JSON.parse((await allow('no-rule cluster', '--json')).text)).toMatchObject({
      warnings: 1,
      problems: [{ code: 'unreached' }],
      allowed: [{ code: 'no-rule', severity: 'warning' }],
      unusedAllowances: ['cluster'],
    });
  });

  test('accepts a finding on one route, and still reports it on another', async () => {
    const envoy = buildBootstrap({ routes, host: { rate_limits: [USER] } });
    const limits = shop({ key: 'user', concurrent: { requests: 1, expires: '1m' } });
    const { code, text } = await run(
      { limits, envoy },
      'DIR/limits --envoy DIR/envoy --strict --allow unpaired:/a',
    );
    expect([code, text]).toEqual([1, expect.stringMatching(/1 warning, 1 allowed$/)]);
  });

  const UNUSED = { limits: LIMITS, envoy: buildBootstrap({}) };
  const UNKEYED = { limits: { ...LIMITS, required_keys: ['org'] }, envoy: CORRECT };

  test.each([
    ['unreached:shop', 0, UNUSED],
    ['unreached:blog', 1, UNUSED],
    ['required-key:/', 0, UNKEYED],
    ['required-key:shop', 1, UNKEYED],
  ])('%s exits with %i for a whole domain or route', async (text, expected, own) => {
    const { code } = await run(own, `DIR/limits --envoy DIR/envoy --strict --allow ${text}`);
    expect(code).toBe(expected);
  });

  test("accepts a limits file's warnings, but not its errors", async () => {
    const line = 'DIR/limits --strict --allow limits-file:DIR/limits';
    const limits = `${stringify(LIMITS)}---\ndomain: ignored\n`;
    expect((await run({ limits }, 'DIR/limits --strict')).code).toBe(1);
    expect(await run({ limits }, line)).toEqual({
      code: 0,
      text: expect.stringContaining(' allowed: '),
    });
    expect((await run({ limits: 'domain: []' }, line)).code).toBe(1);
  });
});

test('--quiet prints only findings', async () => {
  const envoy = buildBootstrap({});
  const { text } = await run({ limits: LIMITS, envoy }, 'DIR/limits --envoy DIR/envoy --quiet');
  expect(text).toMatch(/^DIR\/limits:1:\d+ warning: [^]*\[unreached\]$/);
  expect(await run({ limits: LIMITS }, 'DIR/limits --quiet')).toEqual({ code: 0, text: '' });
});

test('without limits, lists the descriptors and checks only Envoy', async () => {
  expect(await run({ envoy: CORRECT }, '--envoy DIR/envoy --strict')).toEqual({
    code: 0,
    text: 'Listener http, host all: /\n  shop  user=*\n\n0 files, 0 rules, 1 route: 0 errors, 0 warnings',
  });
  const envoy = buildBootstrap({ routes: [plainList(USER)], cluster: {} });
  expect((await run({ envoy }, '--envoy DIR/envoy')).code).toBe(1);
  expect((await run({}, '--strict')).code).toBe(2);
  expect((await run({ envoy }, '--envoy DIR/envoy --tests DIR')).code).toBe(2);
});

describe('a directory', () => {
  const others = {
    limits: LIMITS,
    'k8s/deployment.yaml': { kind: 'Deployment' },
    'k8s/limits.yaml': LIMITS,
    'k8s/template.yaml': 'name: {{ .Values.ratelimit.name }}',
    'k8s/README.md': 'rate_limits: [',
  };
  const line = 'DIR/limits --envoy DIR/k8s --strict';

  test('is searched at any depth, and its other files are skipped', async () => {
    const files = { ...others, 'k8s/app/envoy.yml': CORRECT };
    expect(await run(files, `${line} --envoy DIR/k8s/app/envoy.yml`)).toEqual({
      code: 0,
      text: expect.stringMatching(/1 route: 0 errors, 0 warnings$/),
    });
  });

  test('fails if a file that configures rate limiting is unreadable', async () => {
    const files = {
      ...others,
      'k8s/envoy.yaml': CORRECT,
      'k8s/app/a.yaml': 'rate_limits: {{ . }}',
    };
    expect(await run(files, line)).toEqual({
      code: 1,
      text: expect.stringContaining('DIR/k8s/app/a.yaml:1:'),
    });
  });

  test('fails if it has nothing to check', async () => {
    expect(await run(others, line)).toEqual({
      code: 1,
      text: expect.stringContaining('[unreadable]'),
    });
    expect(await run({ 'k8s/README.md': '' }, '--envoy DIR')).toEqual({
      code: 1,
      text: expect.stringContaining('no YAML or JSON'),
    });
  });
});

describe('two proxies with the same resource names', () => {
  const listener = buildListener({
    manager: { route_config: undefined, rds: { route_config_name: 'main' } },
  });
  const bootstrap = {
    dynamic_resources: { cds_config: {} },
    static_resources: { listeners: [listener] },
  };
  const buildRoutes = (...items: object[]): object => ({
    resources: [{ name: 'main', virtual_hosts: [{ name: 'all', routes: [plainList(...items)] }] }],
  });
  const CORRECT_FILES = {
    'envoy.yaml': bootstrap,
    'rds.yaml': buildRoutes(USER),
    'cds.yaml': { resources: CORRECT.static_resources.clusters },
  };
  const NO_ITEMS = { 'rds.yaml': buildRoutes() };
  const HTTP1 = {
    'cds.yaml': { resources: buildBootstrap({ cluster: {} }).static_resources.clusters },
  };
  const mapFiles = (files: object, prefix: string, convert = (value: unknown) => value) =>
    Object.fromEntries(
      Object.entries(files).map(([name, value]) => [prefix + name, convert(value)]),
    );
  const checkDirectories = async (directories: Record<string, object>) => {
    const files = Object.entries(directories).map(([name, own]) => mapFiles(own, `k8s/${name}/`));
    const { code, text } = await run(
      Object.assign({ limits: LIMITS }, ...files),
      'DIR/limits --envoy DIR/k8s --strict',
    );
    return { code, text: text.replaceAll(/\s+/g, ' ') };
  };

  test.each(['prod', 'test'])('are judged alone if %s is broken', async (name) => {
    const checkWith = (change: object) =>
      checkDirectories({ [name]: { ...CORRECT_FILES, ...change }, staging: CORRECT_FILES });
    expect(await checkWith({})).toEqual({
      code: 0,
      text: expect.not.stringContaining('[assumed]'),
    });
    expect(await checkWith(HTTP1)).toEqual({
      code: 1,
      text: expect.stringMatching(`${name}/cds.yaml:\\S+ the cluster`),
    });
    const { code, text } = await checkWith(NO_ITEMS);
    expect(code).toBe(1);
    expect(text).toContain(`host all in DIR/k8s/${name}/rds.yaml: line 6 no limit`);
    expect(text).toContain('this proxy limits nothing');
  });

  test.each([
    [
      'separate routes',
      (...items: object[]) => ({ ...CORRECT_FILES, 'rds.yaml': buildRoutes(...items) }),
    ],
    [
      'inline routes',
      (...items: object[]) => ({ 'envoy.yaml': buildBootstrap({ routes: [plainList(...items)] }) }),
    ],
  ])('a note names a descriptor that only staging sends, with %s', async (_, build) => {
    const files = {
      ...mapFiles(build(USER), 'k8s/prod/'),
      ...mapFiles(build(USER, TENANT), 'k8s/staging/'),
    };
    const limits = shop(rule('user'), rule('tenant'));
    const { code, text } = await run({ limits, ...files }, 'DIR/limits --envoy DIR/k8s --strict');
    expect(code).toBe(0);
    expect(text).toMatch(/prod\/\S+ (?:note: )?these routes do not send 'tenant=\*'/);
    expect(text.split('these routes do not send')).toHaveLength(2);
  });

  test('are judged alone in the ConfigMaps of one file', async () => {
    const items = [{ ...CORRECT_FILES, ...HTTP1 }, CORRECT_FILES].map((files) => ({
      kind: 'ConfigMap',
      data: mapFiles(files, '', (value) => stringify(value)),
    }));
    const report = await check(LIMITS, { kind: 'List', items });
    expect(report.codes).toEqual(['cluster']);
    expect(report.notes).not.toContainEqual(mentioning('differently'));
  });

  test("an overlay's resource is checked with the listener of its base", async () => {
    expect(await checkDirectories({ base: CORRECT_FILES, prod: HTTP1 })).toEqual({
      code: 1,
      text: expect.stringMatching(/define 'weir' differently.*does not use HTTP\/2/),
    });
  });

  test("a note says that only the other proxy's directory has a resource", async () => {
    expect(
      await checkDirectories({
        prod: { ...CORRECT_FILES, 'cds.yaml': {} },
        staging: CORRECT_FILES,
      }),
    ).toEqual({
      code: 0,
      text: expect.stringContaining("'weir' is defined only in DIR/k8s/staging/cds.yaml"),
    });
  });
});

test('other keys of a ConfigMap are a note', async () => {
  const data = { 'shop.yaml': stringify(LIMITS), 'metrics.yaml': 'mappings: []' };
  const report = await check({ apiVersion: 'v1', kind: 'ConfigMap', data }, CORRECT);
  expect(report).toMatchObject(CLEAN);
  expect(report.notes).toContainEqual(expect.objectContaining({ code: 'skipped' }));
});

test.each<[string, object]>([
  ['another filter', { typed_config: typed('Composite', { action: buildFilter() }) }],
  [
    'ECDS',
    {
      config_discovery: {
        type_urls: ['type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimit'],
      },
    },
  ],
])('a filter that is hidden in %s is never called absent', async (_, filter) => {
  const envoy = buildBootstrap({ filters: [filter], routes: [plainList(USER)] });
  expect(analyze(LIMITS, envoy).codes).toEqual(['unverified']);
  const { code, text } = await run(
    { limits: LIMITS, envoy },
    'DIR/limits --envoy DIR/envoy --strict --allow unverified',
  );
  expect(code).toBe(0);
  expect(text.replaceAll(/\s+/g, ' ')).not.toMatch(/never|no (?:rate limit )?filter|no limit/);
});

describe('Envoy Gateway', () => {
  const policy = (rateLimit: object): object => ({
    apiVersion: 'gateway.envoyproxy.io/v1alpha1',
    kind: 'BackendTrafficPolicy',
    spec: { rateLimit },
  });

  test('a BackendTrafficPolicy needs no limits file', async () => {
    const envoy = policy({ global: {} });
    expect(await run({ envoy }, '--envoy DIR/envoy --strict')).toEqual({
      code: 0,
      text: expect.stringContaining('generates both'),
    });
    expect(analyze(LIMITS, envoy).codes).toEqual(['unreached']);
    expect(analyze(LIMITS, CORRECT, policy({ local: {} })).notes).toContainEqual(
      mentioning('without calling Weir'),
    );
  });

  test("the policies in a dump need none of the user's limits", () => {
    const dump = JSON.stringify(readRecording('envoy-gateway-policies'));
    expect(analyze(LIMITS, CORRECT, dump)).toMatchObject(CLEAN);
  });
});

test("another gateway's resource is unverified only if it configures rate limiting", () => {
  const proxy = (spec: object): object => ({
    apiVersion: 'projectcontour.io/v1',
    kind: 'HTTPProxy',
    spec,
  });
  expect(analyze(LIMITS, proxy({ rateLimitPolicy: {} })).codes).toEqual(['unverified']);
  expect(analyze(LIMITS, CORRECT, proxy({ log: 'x-ratelimit-limit' }))).toMatchObject(CLEAN);
});
