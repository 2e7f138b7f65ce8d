/** The combined API with its exemption, a blocklist and a concurrency limit, on Envoy and on both gateways. */
import type { IncomingMessage } from 'node:http';
import { expect, test } from 'vitest';
import { parse } from 'yaml';
import { appendLimits, combineRecipes, editLists } from '../../support/docs/combine-recipes.ts';
import { findRecipe } from '../../support/docs/limits-page.ts';
import { describeWithEnvoy } from '../../support/programs.ts';
import { useRecipes } from '../../support/servers/adapt-bootstrap.ts';
import { startApplication } from '../../support/servers/application.ts';
import { Envoy } from '../../support/servers/envoy.ts';
import { createTestBootstrap } from '../../support/servers/envoy-bootstrap.ts';
import { getConnectionConfig } from '../../support/servers/envoy-listeners.ts';
import { startService } from '../../support/service.ts';
import { ensureTimeInWindow } from '../../support/window.ts';
import { toBootstrap } from './replay.ts';
import { SampleClient } from './sample-client.ts';
import { type Resource, readRecording } from './scenarios.ts';

const COMBINED = findRecipe('Combine recipes');
const BLOCKLIST = findRecipe('Block IP addresses');
const SLOTS = findRecipe('Concurrency limit');
const LIMITS = JSON.stringify(
  [COMBINED, BLOCKLIST, SLOTS].map(({ limits }) => parse(limits)).reduce(appendLimits),
)
  .replaceAll('"minute"', '"day"')
  .replace('192.0.2.66', '10.6.6.6');
/** These recordings have a route `/upload` with the concurrency limit, and an address filter. */
const RECORDINGS = { istio: 'istio', 'envoy-gateway': 'envoy-gateway-patch' } as const;

function buildGateway(name: keyof typeof RECORDINGS, weir: number, application: number): Resource {
  const recorded = toBootstrap(readRecording(RECORDINGS[name]), weir, application);
  const text = JSON.stringify(recorded).replaceAll(`"domain":"${name}"`, '"domain":"shop"');
  const mentions = (value: unknown, key: string) => JSON.stringify(value).includes(`"${key}"`);
  const bootstrap = editLists(JSON.parse(text), (items) =>
    mentions(items, 'user') || mentions(items, 'weir_place')
      ? [...items.filter((item) => mentions(item, 'tenant')), ...parse(COMBINED.envoy).rate_limits]
      : parse(BLOCKLIST.envoy).rate_limits,
  );
  const { static_resources: resources } = bootstrap;
  resources.listeners = resources.listeners.filter((listener: Resource) => listener.name === '80');
  return bootstrap;
}

function buildPlainEnvoy(weir: number, application: number): Resource {
  const bootstrap = createTestBootstrap('basic.yaml', { weir: [weir], application: [application] });
  const recipe = { ...combineRecipes(COMBINED, BLOCKLIST, SLOTS), domain: 'shop' };
  // The test acts as a front proxy that supplies the client address.
  for (const listener of useRecipes(bootstrap, [recipe]))
    getConnectionConfig(listener).xff_num_trusted_hops = 1;
  return bootstrap;
}

describeWithEnvoy('an exemption beside a blocklist and a concurrency limit', (envoyPath) => {
  test.for(['envoy', 'istio', 'envoy-gateway'] as const)('on %s', async (platform) => {
    await ensureTimeInWindow(86_400, 60);
    await using weir = await startService({ files: { 'shop.yaml': LIMITS } });
    const { port } = await startApplication();
    const bootstrap =
      platform === 'envoy'
        ? buildPlainEnvoy(weir.ports.grpc, port)
        : buildGateway(platform, weir.ports.grpc, port);
    await using envoy = await Envoy.start(envoyPath, bootstrap);
    const url = envoy.urls.get(platform === 'envoy' ? 'shop' : '80') as string;
    using client = new SampleClient(url);
    const upload = (address: string): string =>
      `POST /upload from ${address}, x-user-id: ann, x-tenant-id: acme`;
    const hold = async (address: string, count: number): Promise<IncomingMessage[]> => {
      const sample = `${upload(address).replace('POST ', '')}, x-seconds: 600`;
      const held = await Promise.all(Array.from({ length: count }, () => client.open(sample)));
      expect(held.map(({ statusCode }) => statusCode)).toEqual(held.map(() => 200));
      return held;
    };

    // Exempt requests take no slot, so all 20 are left.
    const exempt = await hold('10.1.2.3', 25);
    await hold('192.0.2.7', 20);
    for (const response of exempt) response.destroy();
    expect(await client.run(upload('10.1.2.3'))).toBe('all allowed');
    expect(await client.run('/checkout from 10.1.2.3')).toBe('all allowed');
    expect(await client.run(upload('192.0.2.7'))).toBe('rejected');
    expect(client.lastBody).toContain('20 at once');

    expect(await client.run('/checkout from 10.6.6.6, x-user-id: bob')).toBe('rejected');
    expect(client.lastBody).toContain('This address is blocked.');
    expect(await client.run('/checkout from 192.0.2.8, x-user-id: bob, x-tenant-id: b')).toBe(
      '20 allowed, then rejected',
    );
    expect(await client.run('/cart from 192.0.2.7, x-user-id: ann, x-tenant-id: b')).toBe(
      '80 allowed, then rejected',
    );
  });
});
