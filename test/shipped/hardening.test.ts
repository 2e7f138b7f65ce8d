/** Renders the chart and the Kustomize components as the hardening checklist says, and checks who can reach each port. */
import {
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
import { beforeAll, describe, expect, test } from 'vitest';
import { parse } from 'yaml';
import { parseAssignments, readCodeBlock } from '../support/docs/code-blocks.ts';
import {
  installKubernetesTools,
  type Manifest,
  renderChart,
  renderKustomization,
  validate,
} from './kubernetes-tools.ts';
import { admits, listPods, type Pod, selects } from './network-model.ts';

const KUSTOMIZE = fileURLToPath(new URL('../../k8s/kustomize', import.meta.url));
const GUIDE = readFileSync(new URL('../../docs/guides/security.md', import.meta.url), 'utf8');
const [CHECKLIST = ''] = /^## Hardening checklist\n.*?^## /ms.exec(GUIDE) ?? [];
const STEPS = CHECKLIST.match(/^\d+\. .*(?:\n {3}.*)*/gm) ?? [];
const NAMESPACE = 'limits';
const [NAME, COMPONENT] = ['app.kubernetes.io/name', 'app.kubernetes.io/component'];
const [GRPC, METRICS, PEER, REDIS, DEBUG, ADMIN] = [8081, 9090, 7080, 6379, 6070, 6071];

const OUTSIDERS: readonly Pod[] = [
  { name: 'envoy', namespace: 'gateway', labels: {} },
  { name: 'prometheus', namespace: 'monitoring', labels: {} },
  { name: 'neighbor', namespace: NAMESPACE, labels: {} },
  {
    name: 'another application',
    namespace: NAMESPACE,
    labels: { [NAME]: 'poll', [COMPONENT]: 'voter' },
  },
  {
    name: 'another Weir',
    namespace: 'staging',
    labels: { [NAME]: 'weir', 'app.kubernetes.io/instance': 'w' },
  },
];

beforeAll(installKubernetesTools, 15 * 60_000);

/** Reads an example from the page that the firewall step links to. */
function readFirewallExample(text: string): Manifest {
  const step = STEPS.find((candidate) => candidate.includes('Add a firewall')) ?? '';
  const [, page] = /\]\(([\w-]+\.md)#/.exec(step) ?? [];
  return parse(readCodeBlock(`guides/${page}`, text));
}

function renderWholeChart(values: Manifest, flags: readonly string[] = []): Promise<Manifest[]> {
  const quota = { voters: { enabled: true }, tlsSecret: 'peers' };
  return renderChart({ quota, metrics: { podMonitor: { enabled: true } }, ...values }, flags);
}

async function renderAllComponents(overlay: Manifest = {}): Promise<Manifest[]> {
  const folder = mkdtempSync(join(tmpdir(), 'weir-hardening-'));
  try {
    symlinkSync(KUSTOMIZE, join(folder, 'weir'));
    const components = readdirSync(join(KUSTOMIZE, 'components')).map(
      (name) => `weir/components/${name}`,
    );
    const kustomization = {
      namespace: NAMESPACE,
      resources: ['weir/base'],
      components,
      ...overlay,
    };
    writeFileSync(join(folder, 'kustomization.yaml'), JSON.stringify(kustomization));
    return await renderKustomization(folder);
  } finally {
    rmSync(folder, { recursive: true });
  }
}

/** Returns the sorted names of the admitted sources by `pod:port`, and omits the ports that admit none. */
function mapAccess(
  manifests: readonly Manifest[],
  sources: readonly Pod[],
): Record<string, string[]> {
  const access: Record<string, string[]> = {};
  for (const target of listPods(manifests, NAMESPACE)) {
    for (const port of [...Object.values(target.ports ?? {}), DEBUG, ADMIN]) {
      const admitted = sources.filter((source) => admits(manifests, source, target, port));
      if (admitted.length > 0) access[`${target.name}:${port}`] = listNames(admitted);
    }
  }
  return access;
}

const listNames = (pods: readonly Pod[]): string[] => pods.map(({ name }) => name).toSorted();

/** Returns the environment variables of each Weir container. */
function listEnvironments(manifests: readonly Manifest[]): Record<string, string>[] {
  return manifests
    .flatMap(({ spec }) => spec?.template?.spec.containers ?? [])
    .filter(({ name }) => name === 'weir')
    .map(({ env }) => Object.fromEntries(env.map(({ name, value }: Manifest) => [name, value])));
}

describe.each([
  {
    name: 'the chart',
    render: () => renderWholeChart(readFirewallExample('networkPolicy:')),
    renderWithoutSources: () => renderWholeChart({ networkPolicy: { enabled: true } }),
    internalPorts: [`voter:${PEER}`],
  },
  {
    name: 'Kustomize',
    render: () => renderAllComponents(readFirewallExample('kind: NetworkPolicy')),
    renderWithoutSources: renderAllComponents,
    internalPorts: [`voter:${PEER}`, `redis:${REDIS}`],
  },
])('with $name', ({ render, renderWithoutSources, internalPorts }) => {
  let manifests: Manifest[];
  let pods: Pod[];
  beforeAll(async () => {
    manifests = await render();
    await validate(manifests.filter(({ kind }) => kind === 'NetworkPolicy'));
    pods = listPods(manifests, NAMESPACE);
  });

  test('the replicas and voters have the settings that the checklist promises', () => {
    const [, lastStep] = /steps 1 to (\d)/.exec(CHECKLIST) ?? [];
    const environments = listEnvironments(manifests);
    expect(environments).toHaveLength(2);
    expect(lastStep).toBeDefined();
    for (const step of STEPS.slice(0, Number(lastStep))) {
      const [, name = '', ...values] = /Set `(\w+)=([^`]+)`\W*(?:or `(\w+)`)?/.exec(step) ?? [];
      for (const env of environments) expect(values, step).toContain(env[name] ?? 'unset');
    }
  });

  test('other pods reach only the ports that the checklist opens to them', () => {
    const findPort = (caller: string) => new RegExp(`(\\d+) to ${caller}`).exec(CHECKLIST)?.[1];
    const expected = ['server', 'voter'].flatMap((pod) => [
      [`${pod}:${findPort('Envoy')}`, ['envoy']],
      [`${pod}:${findPort('Prometheus')}`, ['prometheus']],
      [`${pod}:${findPort('probes')}`, listNames(OUTSIDERS)],
    ]);
    expect(mapAccess(manifests, OUTSIDERS)).toEqual(Object.fromEntries(expected));
  });

  test.each(internalPorts)("Weir's pods reach %s", (port) => {
    expect(mapAccess(manifests, pods)[port]).toEqual(listNames(pods));
  });

  test('the PodMonitor scrapes the replicas and the voters', () => {
    const scraped = manifests
      .filter(({ kind }) => kind === 'PodMonitor')
      .flatMap(({ spec: { selector, podMetricsEndpoints } }) =>
        pods.filter(
          ({ labels, ports }) =>
            selects(selector, labels) && ports?.[podMetricsEndpoints[0].port] === METRICS,
        ),
      );
    expect(listNames(scraped)).toEqual(['server', 'voter']);
  });

  test('each Service, workload and disruption budget selects one kind of pod', () => {
    for (const { kind, metadata, spec } of manifests) {
      if (kind === 'PodMonitor' || spec?.selector === undefined) continue;
      const selector = kind === 'Service' ? { matchLabels: spec.selector } : spec.selector;
      const [component = 'server'] = /voter|redis/.exec(metadata.name) ?? [];
      const selected = pods.filter(({ labels }) => selects(selector, labels));
      expect(listNames(selected), `${kind} ${metadata.name}`).toEqual([component]);
    }
  });

  test('a policy without sources cuts off no Envoy, which would fail open', async () => {
    const access = mapAccess(await renderWithoutSources(), OUTSIDERS);
    for (const port of [GRPC, METRICS])
      expect(access[`server:${port}`]).toEqual(listNames(OUTSIDERS));
  });
});

test('Kustomize can replace the pods of 0.11.0, whose voters and Redis have no name label', async () => {
  const manifests = await renderAllComponents();
  const oldVoter = { name: 'old voter', namespace: NAMESPACE, labels: { [COMPONENT]: 'voter' } };
  expect(mapAccess(manifests, [oldVoter])[`voter:${PEER}`]).toEqual(['old voter']);
  // Kubernetes refuses to change a workload's selector.
  const selectors = manifests
    .filter(({ spec }) => spec?.template !== undefined)
    .map(({ metadata, spec }) => [metadata.name, spec.selector.matchLabels]);
  expect(Object.fromEntries(selectors)).toEqual({
    weir: { [NAME]: 'weir', [COMPONENT]: 'server' },
    'weir-redis': { [COMPONENT]: 'redis' },
    'weir-voter': { [COMPONENT]: 'voter' },
  });
});

test("the guide's Helm values for mTLS set the guide's variables", async () => {
  const [advice = ''] = /^- With Helm, .*(?:\n {2}.*)*/m.exec(GUIDE) ?? [];
  const flags = Array.from(
    advice.matchAll(/`((?:tls|settings)\.(?!crt|key)\w+)(?:=(\w+))?`/g),
    ([, name, value = 'envoy.example.com']) => `--set=${name}=${value}`,
  );
  const variables = parseAssignments(readCodeBlock('guides/security.md', 'GRPC_SERVER_USE_TLS'));
  expect(listEnvironments(await renderWholeChart({}, flags))).toMatchObject([variables, variables]);
});
