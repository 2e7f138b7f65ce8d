/**
 * Checks that Envoy 1.40 accepts every bootstrap in `envoy/` and every gateway patch, and that each bootstrap matches
 * its limits file.
 */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { parse, parseAllDocuments } from 'yaml';
import { SLOT_KEY } from '../../../src/core/verdict/slots.ts';
import { useTestCertificates } from '../../support/docs/certificates.ts';
import { listRecipes, RECIPES_PAGE } from '../../support/docs/limits-page.ts';
import { describeWithEnvoy } from '../../support/parts.ts';
import {
  type Bootstrap,
  ENVOY_DIR,
  listHttpFilters,
  readBootstrap,
} from '../../support/servers/envoy-bootstrap.ts';

const GATEWAYS_DIR = fileURLToPath(new URL('../../../k8s/gateways/', import.meta.url));
/** Symbolic links point to gateway files and are skipped. */
const BOOTSTRAPS = readdirSync(ENVOY_DIR, { withFileTypes: true })
  .filter((entry) => entry.isFile() && entry.name.endsWith('.yaml'))
  .map(({ name }) => name);
const FILES = [
  ...BOOTSTRAPS.map((name) => ENVOY_DIR + name),
  ...readdirSync(GATEWAYS_DIR).map((name) => GATEWAYS_DIR + name),
];
const VALIDATE_MS_MAX = 60_000;

/** A fragment that a control plane adds to Envoy's configuration. */
interface Patch {
  readonly target: 'cluster' | 'http filter' | 'virtual host' | 'route';
  readonly value: Record<string, unknown>;
}

/** A resource with a third-party schema. */
type Resource = ReturnType<typeof parse>;

function readResources(file: string, kind: string): Resource[] {
  return parseAllDocuments(readFileSync(GATEWAYS_DIR + file, 'utf8'))
    .map((document): Resource => document.toJS())
    .flatMap((resource): Resource[] => resource.items ?? [resource])
    .filter((resource) => resource.kind === kind);
}

const ISTIO_TARGETS: Record<string, Patch['target']> = {
  CLUSTER: 'cluster',
  HTTP_FILTER: 'http filter',
  VIRTUAL_HOST: 'virtual host',
};

function istioPatches(): Patch[] {
  return readResources('istio.yaml', 'EnvoyFilter')
    .flatMap((resource): Resource[] => resource.spec.configPatches)
    .map(({ applyTo, patch }) => ({
      target: ISTIO_TARGETS[applyTo] as Patch['target'],
      value: patch.value,
    }));
}

/** Returns the patches that Envoy Gateway applies when its listener has this name. It skips the others. */
function gatewayPatches(listener: string): Patch[] {
  return readResources('envoy-gateway-patch.yaml', 'EnvoyPatchPolicy')
    .flatMap((resource): Resource[] => resource.spec.jsonPatches)
    .filter(({ type, name }) => !type.endsWith('.Listener') || name === listener)
    .map(({ type, operation }) => ({
      target: type.endsWith('.Cluster') ? 'cluster' : 'http filter',
      value: operation.value,
    }));
}

/** Returns the single-route Istio patch from docs/guides/recipes.md. */
function routePatch(): Patch {
  const [, text = ''] = /^```yaml\n(- applyTo: HTTP_ROUTE\n[^]*?)^```$/m.exec(RECIPES_PAGE) ?? [];
  const [{ patch }] = parse(text);
  return { target: 'route', value: patch.value };
}

/** The basic bootstrap, with its rate limits and filter taken from the patches instead. */
function applyPatches(patches: readonly Patch[]): Bootstrap {
  const bootstrap: Resource = readBootstrap('basic.yaml');
  const { listeners, clusters } = bootstrap.static_resources;
  const connection = listeners[0].filter_chains[0].filters[0].typed_config;
  const [host] = connection.route_config.virtual_hosts;
  delete host.routes[0].route.rate_limits;
  connection.http_filters = connection.http_filters.filter(
    (filter: Resource) => filter.name !== 'envoy.filters.http.ratelimit',
  );
  for (const { target, value } of patches) {
    if (target === 'cluster') clusters.splice(clusters.findIndex(isWeir), 1, value);
    if (target === 'http filter') connection.http_filters.unshift(value);
    if (target === 'virtual host') Object.assign(host, value);
    if (target === 'route') Object.assign(host.routes[0].route, value['route']);
  }
  // If no patch defines the cluster, the mesh generates it from the Service.
  const service = connection.http_filters[0].typed_config.rate_limit_service.grpc_service;
  const weir = clusters.find(isWeir);
  weir.name = service.envoy_grpc.cluster_name;
  weir.load_assignment.cluster_name = weir.name;
  return bootstrap;
}

function isWeir(cluster: Resource): boolean {
  return cluster.name === 'weir';
}

describeWithEnvoy('bootstraps', (envoyPath) => {
  let dir = '';
  beforeAll(() => {
    dir = mkdtempSync(join(tmpdir(), 'weir-bootstraps-'));
  });
  afterAll(() => rmSync(dir, { recursive: true, force: true }));

  function validate(path: string): string {
    const args = ['--mode', 'validate', '-c', path, '--log-level', 'warning'];
    const run = spawnSync(envoyPath, args, { encoding: 'utf8', timeout: VALIDATE_MS_MAX });
    return run.status === 0 ? run.stdout.trim() : run.stdout + run.stderr;
  }

  test.each(BOOTSTRAPS)('Envoy accepts %s', (file) => {
    const path = join(dir, file);
    writeFileSync(path, useTestCertificates(readFileSync(ENVOY_DIR + file, 'utf8')));
    expect(validate(path)).toBe(`configuration '${path}' OK`);
  });

  test.each([
    ['istio.yaml', istioPatches, ['http filter', 'virtual host']],
    [
      'envoy-gateway-patch.yaml with the original listener names',
      () => gatewayPatches('default/eg/http'),
      ['cluster', 'http filter'],
    ],
    [
      'envoy-gateway-patch.yaml with XDSNameSchemeV2',
      () => gatewayPatches('tcp-80'),
      ['cluster', 'http filter'],
    ],
    [
      'istio.yaml with a patch of the recipes',
      () => [...istioPatches(), routePatch()],
      ['http filter', 'virtual host', 'route'],
    ],
  ])('Envoy accepts what %s adds to its configuration', (file, patches, targets) => {
    expect(patches().map((patch) => patch.target)).toEqual(targets);
    const path = join(dir, `${file}.json`);
    writeFileSync(path, JSON.stringify(applyPatches(patches())));
    expect(validate(path)).toBe(`configuration '${path}' OK`);
  });
});

describe("copies of Weir's cluster", () => {
  const findCluster = (file: string): Resource =>
    readBootstrap(file).static_resources.clusters.find(isWeir);
  const expected = { ...findCluster('basic.yaml'), load_assignment: expect.anything() };

  test.each(BOOTSTRAPS)('%s has the settings of basic.yaml', (file) => {
    const mtls = file === 'multi-region.yaml' ? { transport_socket: expect.anything() } : {};
    expect(findCluster(file)).toEqual({ ...expected, ...mtls });
  });

  test('envoy-gateway-patch.yaml has the settings of basic.yaml', () => {
    const patch = gatewayPatches('tcp-80').find(({ target }) => target === 'cluster');
    expect(patch?.value).toEqual(expected);
  });
});

describe('bootstraps and limits files', () => {
  test.each(BOOTSTRAPS)('%s uses the domain and keys of its limits file', (file) => {
    const limits = parse(readFileSync(`${ENVOY_DIR}limits/${file}`, 'utf8'));
    const bootstrap = readBootstrap(file);
    const filters = bootstrap.static_resources.listeners.flatMap(listHttpFilters);
    const filter = filters.find((candidate) => candidate.name === 'envoy.filters.http.ratelimit');
    expect(filter?.typed_config['domain']).toBe(limits.domain);
    const keys = JSON.stringify(bootstrap).matchAll(/"descriptor_key":"([^"]+)"/g);
    const sentKeys = new Set(Array.from(keys, ([, key]) => key));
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
      expect(JSON.stringify(actions).includes('weir_cost')).toBe(apply_on_stream_done);
      expect(parse(limits).costs).toBe('upfront');
    }
  });

  test.each(FILES)('%s does not forward `idempotency-key`', (file) => {
    const documents = parseAllDocuments(readFileSync(file, 'utf8'));
    expect(JSON.stringify(documents)).not.toContain('idempotency-key');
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
