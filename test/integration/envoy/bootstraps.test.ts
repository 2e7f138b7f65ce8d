/** Checks that the bootstraps in `envoy/` agree with each other and with their limits files. */
import { readdirSync, readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';
import { parse, parseAllDocuments } from 'yaml';
import { SLOT_KEY } from '../../../src/core/verdict/slots.ts';
import { listRecipes } from '../../support/docs/limits-page.ts';
import {
  BOOTSTRAPS,
  ENVOY_DIR,
  listHttpFilters,
  readBootstrap,
} from '../../support/servers/envoy-bootstrap.ts';

const GATEWAYS_DIR = fileURLToPath(new URL('../../../k8s/gateways/', import.meta.url));
const FILES = [
  ...BOOTSTRAPS.map((name) => ENVOY_DIR + name),
  ...readdirSync(GATEWAYS_DIR).map((name) => GATEWAYS_DIR + name),
];

/** A resource with a third-party schema. */
type Resource = ReturnType<typeof parse>;

function readResources(file: string, kind: string): Resource[] {
  return parseAllDocuments(readFileSync(GATEWAYS_DIR + file, 'utf8'))
    .map((document): Resource => document.toJS())
    .flatMap((resource): Resource[] => resource.items ?? [resource])
    .filter((resource) => resource.kind === kind);
}

function isWeir(cluster: Resource): boolean {
  return cluster.name === 'weir';
}

describe("copies of Weir's cluster", () => {
  const findCluster = (file: string): Resource =>
    readBootstrap(file).static_resources.clusters.find(isWeir);
  const expected = { ...findCluster('basic.yaml'), load_assignment: expect.anything() };

  test.each(BOOTSTRAPS)('%s has the settings of basic.yaml', (file) => {
    const mtls = file === 'multi-region.yaml' ? { transport_socket: expect.anything() } : {};
    expect(findCluster(file)).toEqual({ ...expected, ...mtls });
  });

  test('envoy-gateway-patch.yaml has the settings of basic.yaml', () => {
    const [{ spec }] = readResources('envoy-gateway-patch.yaml', 'EnvoyPatchPolicy');
    expect(spec.jsonPatches[0].operation.value).toEqual(expected);
  });
});

describe('bootstraps and limits files', () => {
  test.each(BOOTSTRAPS)('%s uses the domain and keys of its limits file', (file) => {
    const limits = parse(readFileSync(`${ENVOY_DIR}limits/${file}`, 'utf8'));
    const bootstrap = readBootstrap(file);
    const filters = bootstrap.static_resources.listeners.flatMap(listHttpFilters);
    const filter = filters.find((candidate) => candidate.name === 'envoy.filters.http.ratelimit');
    expect(filter?.typed_config['domain']).toBe(limits.domain);
    const keys = JSON.stringify(bootstrap).matchAll(
      /"descriptor_key":"([^"]+)"|"(masked_remote_address)"/g,
    );
    const sentKeys = new Set(Array.from(keys, ([, key, action]) => key ?? action));
    // Weir reserves these keys.
    sentKeys.delete(SLOT_KEY);
    sentKeys.delete('weir_cost');
    const known = new Set(limits.descriptors.map((descriptor: Resource) => descriptor.key));
    expect(sentKeys).toEqual(known);
  });

  test.each([
    ...BOOTSTRAPS.map((title) => ({
      title,
      envoy: readFileSync(ENVOY_DIR + title, 'utf8'),
      limits: readFileSync(`${ENVOY_DIR}limits/${title}`, 'utf8'),
    })),
    ...listRecipes(),
  ])('$title declares its costs', ({ envoy, limits }) => {
    const costs: Resource[] = [];
    JSON.stringify(parse(envoy), (_, value: Resource) => {
      if (value?.hits_addend && !value.hits_addend.is_negative_hits) costs.push(value);
      return value;
    });
    for (const { actions, apply_on_stream_done = false } of costs) {
      const text = JSON.stringify(actions);
      expect(text.includes('weir_cost') && !text.includes('"upfront"')).toBe(apply_on_stream_done);
      expect(parse(limits).costs).toBe('upfront');
    }
  });

  test.each(FILES)('%s does not forward `idempotency-key`', (file) => {
    const documents = parseAllDocuments(readFileSync(file, 'utf8'));
    expect(JSON.stringify(documents).toLowerCase()).not.toContain('idempotency-key');
  });

  // The other gateways generate their own routes.
  const routed = FILES.filter(
    (file) => !file.startsWith(GATEWAYS_DIR) || /(istio|patch)\.yaml$/.test(file),
  );
  test.each(routed)('%s retries on another replica before failing open', (file) => {
    const text = readFileSync(file, 'utf8');
    const pauses = [...text.matchAll(/base_interval: ([\d.]+)s/g)].map(([, interval]) =>
      Number(interval),
    );
    expect(pauses).toHaveLength(1);
    // Half of Envoy's default timeout.
    expect(pauses.every((seconds) => seconds < 0.02 / 2)).toBe(true);
  });

  test('every shipped limits file belongs to a bootstrap', () => {
    expect(readdirSync(`${ENVOY_DIR}limits`).toSorted()).toEqual(BOOTSTRAPS.toSorted());
  });
});
