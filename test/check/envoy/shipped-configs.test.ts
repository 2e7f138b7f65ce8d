/** Everything that users copy passes `weir check --envoy --strict`. */
import { readdirSync } from 'node:fs';
import { fromJson } from '@bufbuild/protobuf';
import { expect, test } from 'vitest';
import { formatAsLimitsFile } from '../../../src/config/xds-resource.ts';
import { RateLimitConfigSchema } from '../../../src/gen/ratelimit/config/ratelimit/v3/rls_conf_pb.ts';
import { weirAsync } from '../../cli/run-weir.ts';
import {
  buildLimits,
  type Resource,
  readProjectFile,
  readRecording,
  SCENARIOS,
} from '../../integration/gateways/scenarios.ts';
import { expectDocumentedOutput, parseCommand } from '../../support/docs/commands.ts';
import { listRecipes } from '../../support/docs/limits-page.ts';
import { readBootstrap } from '../../support/servers/envoy-bootstrap.ts';
import {
  applyRecipe,
  cloneListener,
  type Listener,
} from '../../support/servers/envoy-listeners.ts';
import { addAuthentication, addRewrites } from '../../support/servers/envoy-surroundings.ts';
import { CLEAN, check } from './support.ts';

test.each(readdirSync('envoy/limits'))('envoy/%s', async (name) => {
  expect(
    await check(readProjectFile(`envoy/limits/${name}`), readProjectFile(`envoy/${name}`)),
  ).toMatchObject(CLEAN);
});

test.each(listRecipes())('the recipe $title', async ({ envoy, limits }) => {
  const { static_resources } = readBootstrap('basic.yaml');
  const listener = cloneListener('shop', static_resources.listeners[0] as Listener);
  applyRecipe(listener, envoy);
  static_resources.listeners = [listener];
  expect(await check(limits, JSON.stringify({ static_resources }))).toMatchObject(CLEAN);
  addAuthentication(listener);
  addRewrites(listener);
  expect(await check(limits, JSON.stringify({ static_resources }))).toMatchObject(CLEAN);
  // A list is either appended to the reader's, or a route's own in the form that supports costs.
  expect(envoy.split(' rate_limits:').length).toBe(envoy.split('RateLimitPerRoute').length);
  expect(limits).toContain('\non_limit: { problem: true }\n');
  // Istio's proxy lacks this filter.
  expect(envoy).not.toContain('api_key_auth');
});

test.each(['istio', 'istio-tokens', 'envoy-gateway-patch', 'envoy-gateway-patch-v2'] as const)(
  '%s, as patches and as generated',
  { tags: 'slow' },
  async (name) => {
    const { gateway, files } = SCENARIOS[name]();
    const tokens = readProjectFile('envoy/limits/token-quota.yaml').replace(
      /^domain: .*/m,
      'domain: istio',
    );
    const limits = name === 'istio-tokens' ? tokens : buildLimits(gateway);
    for (const config of [files.at(-1), readRecording(name)])
      expect(await check(limits, JSON.stringify(config))).toMatchObject(CLEAN);
  },
);

test("Envoy Gateway's policies, with the limits that it generates", async () => {
  const recording = readRecording('envoy-gateway-policies');
  const files = recording.RateLimitConfig.map((config: Resource) =>
    formatAsLimitsFile(fromJson(RateLimitConfigSchema, config)),
  );
  const manifest = { apiVersion: 'v1', kind: 'ConfigMap', data: { ...files } };
  expect(await check(manifest, JSON.stringify(recording))).toMatchObject(CLEAN);
});

const MARKED_COMMAND = /shipped-configs\.test\.ts -->\n *```\w+\n *(?:\$ )?(.*)\n([^`]*)```/g;

test.each([
  'README.md',
  'docs/guides/checking-envoy.md',
  ...['starter', 'envoy', 'istio', 'envoy-gateway'].map(
    (name) => `docs/getting-started/${name}.md`,
  ),
])('the commands in %s', async (page) => {
  const blocks = [...readProjectFile(page).matchAll(MARKED_COMMAND)];
  expect(blocks).not.toEqual([]);
  for (const [, line = '', output = ''] of blocks) {
    const command = parseCommand(line, output.split('\n').slice(0, -1));
    const { code, printed } = await weirAsync(command.args);
    expect(code).toBe(0);
    expectDocumentedOutput(command, printed);
  }
});
