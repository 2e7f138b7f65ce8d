/**
 * Checks that the gateway examples and the kustomization in docs/guides/kubernetes.md match the chart's Service, and
 * that each descriptor has a limit.
 */
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { beforeAll, expect, onTestFinished, test } from 'vitest';
import { parse, parseAllDocuments } from 'yaml';
import { readSettings } from '../../src/settings/read-settings.ts';
import { weir } from '../cli/run-weir.ts';
import { ENVOY_GATEWAY } from '../integration/integrators/environments.ts';
import { findDescriptors, findServiceAddresses } from './gateway-objects.ts';
import { validateManifest } from './gateway-schemas.ts';
import {
  installKubernetesTools,
  type Manifest,
  renderChart,
  renderKustomization,
  validate,
} from './kubernetes-tools.ts';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const GATEWAYS = join(ROOT, 'k8s/gateways');
const FILES = readdirSync(GATEWAYS);
const OBJECTS = FILES.filter((file) => !/-(?:values|settings|patches)\.yaml$|\.sh$/.test(file));

beforeAll(installKubernetesTools, 15 * 60_000);

const readExample = (file: string): string => readFileSync(join(GATEWAYS, file), 'utf8');

function temporaryFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), 'weir-gateways-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return folder;
}

/** Returns the gRPC addresses of the chart's Services. */
function listGrpcAddresses(manifests: readonly Manifest[], namespace: string): string[] {
  return manifests
    .filter(({ kind }) => kind === 'Service')
    .flatMap(({ metadata, spec }) =>
      spec.ports
        .filter(({ name }: Manifest) => name === 'grpc')
        .map(({ port }: Manifest) => `${metadata.name}.${namespace}:${port}`),
    );
}

test.each(OBJECTS)(
  '%s targets the Service of the chart, and has a limit for every descriptor',
  async (file) => {
    const documents = parseAllDocuments(readExample(file));
    expect(documents.flatMap(({ errors }) => errors)).toEqual([]);
    const objects = documents
      .map((document) => document.toJS() as Manifest)
      .flatMap((object): Manifest[] => object['items'] ?? [object]);
    await validate(objects.filter(({ apiVersion }) => apiVersion === 'v1'));
    const gatewayObjects = objects.filter(({ apiVersion }) => apiVersion !== 'v1');
    expect(gatewayObjects.flatMap(validateManifest)).toEqual([]);

    const services = objects.flatMap(findServiceAddresses);
    expect(services.length).toBeGreaterThan(0);
    const chartAddresses = listGrpcAddresses(
      await renderChart({ fullnameOverride: 'weir' }),
      'weir',
    );
    expect(chartAddresses).toEqual(expect.arrayContaining(services));

    const limits = objects.find(({ metadata }) => metadata.name === 'gateway-limits') as Manifest;
    const folder = temporaryFolder();
    for (const [name, text] of Object.entries(limits['data'])) {
      writeFileSync(join(folder, name), text as string);
    }
    const others = objects.filter((object) => object !== limits);
    // Contour's domain is set in a separate file, shown in a comment.
    const inObjects = /"domain":"([^"]+)"/.exec(JSON.stringify(others));
    const [, domain = ''] = inObjects ?? /^# +domain: (\S+)/m.exec(readExample(file)) ?? [];
    const descriptors = others.flatMap(findDescriptors);
    expect(descriptors.length).toBeGreaterThan(1);
    for (const entries of descriptors) {
      const descriptor = entries.map(({ key, value = 'any' }) => `${key}=${value}`).join(',');
      const { printed: lines } = weir([
        'explain',
        '--config',
        folder,
        '--ignore-dot-files',
        domain,
        descriptor,
      ]);
      expect(lines.join('\n')).toMatch(/^limit: \d+ per /m);
    }
  },
);

test('the Service has the address that Envoy AI Gateway expects', async () => {
  const manifests = await renderChart(parse(readExample('envoy-ai-gateway-values.yaml')));
  await validate(manifests);
  const address = 'envoy-ai-gateway-ratelimit.envoy-gateway-system:8081';
  expect(listGrpcAddresses(manifests, 'envoy-gateway-system')).toContain(address);
  const { spec } = manifests.find(({ kind }) => kind === 'Deployment') as Manifest;
  const { notes } = parseEnv(spec.template.spec.containers[0].env);
  expect(notes).toEqual([]);
});

test('Weir accepts the environment that Envoy Gateway sets', () => {
  const { data } = parse(readExample('envoy-gateway-settings.yaml'));
  const env = Object.entries({ ...data, ...ENVOY_GATEWAY.env });
  const { notes } = parseEnv(env.map(([name, value]) => ({ name, value })));
  expect(notes).toEqual([expect.stringContaining('FORCE_START_WITHOUT_INITIAL_CONFIG')]);
});

function parseEnv(env: readonly Manifest[]) {
  const result = readSettings(Object.fromEntries(env.map(({ name, value }) => [name, value])));
  if ('problems' in result) throw new Error(result.problems.join('\n'));
  return result;
}

test('the documented kustomization sets a custom image and limits', async () => {
  const page = readFileSync(join(ROOT, 'docs/guides/kubernetes.md'), 'utf8');
  const [, example = ''] = /```yaml\n(# kustomization\.yaml\n[^`]+)```/.exec(page) ?? [];
  const folder = temporaryFolder();
  writeFileSync(join(folder, 'kustomization.yaml'), example);
  mkdirSync(join(folder, 'limits'));
  writeFileSync(join(folder, 'limits/shop.yaml'), 'domain: shop\ndescriptors: []\n');
  symlinkSync(ROOT, join(folder, 'weir'));
  const manifests = await renderKustomization(folder);
  await validate(manifests);
  const text = JSON.stringify(manifests);
  expect(text).toContain('"image":"registry.example/weir:0.18.0"');
  expect(text).toContain('{"shop.yaml":"domain: shop');
  expect(text).not.toContain('example.yaml');
});
