/** Each version of Envoy loads exactly the recipes and files that docs/reference/versions.md supports on it. */
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { createLimitsDirectory } from '../../config/support.ts';
import { useTestCertificates } from '../../support/docs/certificates.ts';
import { findRecipe, listRecipes, readCallModesRecipe } from '../../support/docs/limits-page.ts';
import {
  ALL_OTHERS,
  isSupportedOn,
  MINIMUM_VERSIONS,
} from '../../support/docs/minimum-versions.ts';
import { describeWithEnvoyVersion } from '../../support/programs.ts';
import { configureFilter, useRecipes } from '../../support/servers/adapt-bootstrap.ts';
import {
  BOOTSTRAPS,
  createTestBootstrap,
  ENVOY_DIR,
} from '../../support/servers/envoy-bootstrap.ts';
import { type Resource, readObjects } from '../gateways/scenarios.ts';

const VERSIONS = ['1.36', '1.38', '1.40'] as const;
/** The manual says that no real Envoy of this version was tested. The earlier ones must still refuse its recipes. */
const UNTESTED_VERSION = '1.41';
const VALIDATE_MS_MAX = 60_000;

const readBasic = () => createTestBootstrap('basic.yaml', { weir: [1], application: [1] });

/** Returns basic.yaml with a listener for each recipe, so that one run of Envoy validates them all. */
function buildRecipes(recipes: readonly { title: string; envoy: string }[]): string {
  const bootstrap = readBasic();
  useRecipes(
    bootstrap,
    recipes.map(({ title, envoy }) => ({ domain: title, envoy })),
  );
  return JSON.stringify(bootstrap);
}

/** Returns basic.yaml with the rate limit filter of a gateway's manifest. */
function buildGatewayFilter(manifest: string): string {
  const bootstrap = readBasic();
  JSON.stringify(readObjects(`k8s/gateways/${manifest}`), (_, value: Resource) => {
    if (value?.rate_limit_service) configureFilter(bootstrap, value);
    return value;
  });
  return JSON.stringify(bootstrap).replace(/outbound\|[^"]+/, 'weir');
}

function buildCallModes(): string {
  const bootstrap = readBasic();
  useRecipes(bootstrap, [{ ...CALL_MODES, domain: 'shop' }]);
  configureFilter(bootstrap, CALL_MODES.filterFields);
  return JSON.stringify(bootstrap);
}

const RECIPES = listRecipes();
const CALL_MODES = readCallModesRecipe();
const FILES = [
  { title: CALL_MODES.title, text: buildCallModes() },
  ...BOOTSTRAPS.map((title) => ({
    title,
    text: useTestCertificates(readFileSync(ENVOY_DIR + title, 'utf8')),
  })),
  ...['istio.yaml', 'envoy-gateway-patch.yaml'].map((title) => ({
    title,
    text: buildGatewayFilter(title),
  })),
];

test('the table names only existing recipes and files, and only known versions', () => {
  const titles = [...RECIPES, ...FILES].map(({ title }) => title);
  expect([...titles, ALL_OTHERS]).toEqual(expect.arrayContaining([...MINIMUM_VERSIONS.keys()]));
  expect([...VERSIONS, UNTESTED_VERSION]).toEqual(
    expect.arrayContaining([...MINIMUM_VERSIONS.values()]),
  );
});

for (const version of VERSIONS) {
  describeWithEnvoyVersion(version, 'validation', (envoyPath) => {
    /** Returns Envoy's errors, or '' if it accepts the configuration. */
    function validate(text: string): string {
      const path = join(createLimitsDirectory({ 'envoy.yaml': text }), 'envoy.yaml');
      const args = ['--mode', 'validate', '-c', path, '--log-level', 'warning'];
      const run = spawnSync(envoyPath, args, { encoding: 'utf8', timeout: VALIDATE_MS_MAX });
      return run.status === 0 ? '' : `failed: ${run.stdout}${run.stderr}`;
    }
    const isSupported = ({ title }: { title: string }): boolean => isSupportedOn(version, title);

    test.each([
      { title: 'every supported recipe', text: buildRecipes(RECIPES.filter(isSupported)) },
      ...FILES.filter(isSupported),
    ])('accepts $title', ({ text }) => {
      expect(validate(text)).toBe('');
    });

    test.each(['stage: 1', 'disable_key: users'])(
      'refuses an item with %s in typed_per_filter_config',
      (field) => {
        const { title, envoy } = findRecipe('Limit per user');
        const moved = envoy.replace(/( +)- actions:/, `$1- ${field}\n$1  actions:`);
        expect(validate(buildRecipes([{ title, envoy: moved }]))).toMatch(
          /'stage'.*'disable_key'.* not supported/,
        );
      },
    );

    const recipes = RECIPES.map((recipe) => ({ ...recipe, text: buildRecipes([recipe]) }));
    for (const { title, text } of [...recipes, ...FILES].filter((item) => !isSupported(item))) {
      test(`lacks a field of ${title}`, () => {
        expect(validate(text)).toMatch(/unknown field|no such field/);
      });
    }
  });
}
