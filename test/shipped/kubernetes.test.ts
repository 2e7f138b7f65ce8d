/** Checks that the Helm chart and the kustomize base produce valid manifests and valid Weir settings. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { beforeAll, describe, expect, test } from 'vitest';
import { parse } from 'yaml';
import { readSettings } from '../../src/settings/read-settings.ts';
import { CLI_SCRIPT } from '../support/cli-script.ts';
import {
  installKubernetesTools,
  type Manifest,
  renderChart,
  renderChartNotes,
  renderKustomization,
  validate,
} from './kubernetes-tools.ts';

const RULES = fileURLToPath(new URL('../../monitoring/prometheus/weir.rules.yml', import.meta.url));
const KUSTOMIZE = fileURLToPath(new URL('../../k8s/kustomize', import.meta.url));

beforeAll(installKubernetesTools, 15 * 60_000);

const findManifest = (manifests: readonly Manifest[], kind: string, name: string): Manifest => {
  const found = manifests.find(
    (manifest) => manifest['kind'] === kind && manifest['metadata'].name === name,
  );
  if (found === undefined) throw new Error(`no ${kind} ${name}`);
  return found;
};
const EXCLUDED_PORTS = 'traffic.sidecar.istio.io/excludeInboundPorts';
const getPodAnnotations = (workload: Manifest): Manifest =>
  workload['spec'].template.metadata.annotations;
const getPodSpec = (workload: Manifest): Manifest => workload['spec'].template.spec;

/** Returns the container's literal environment variables, without `valueFrom` entries. */
function getEnv(workload: Manifest): Record<string, string> {
  const [{ env }] = getPodSpec(workload)['containers'];
  const plain = (env as Manifest[]).filter(({ value }) => value !== undefined);
  return Object.fromEntries(plain.map(({ name, value }) => [name, value]));
}

function parseWorkloadSettings(workload: Manifest, extraEnv: Record<string, string> = {}) {
  const result = readSettings({ ...getEnv(workload), ...extraEnv });
  if ('problems' in result) throw new Error(result.problems.join('\n'));
  return result;
}

/** Grafana's sidecar finds dashboards by this label. */
function expectDashboards({ metadata, data }: Manifest): void {
  expect(metadata.labels['grafana_dashboard']).toBe('1');
  const titles = Object.values(data as Record<string, string>).map(
    (text) => JSON.parse(text).title,
  );
  expect(new Set(titles)).toEqual(
    new Set(['Weir / Internals', 'Weir / Limits', 'Weir / Overview']),
  );
}

describe('the chart', () => {
  test('renders valid manifests and settings by default', async () => {
    const manifests = await renderChart();
    await validate(manifests);
    const { settings, notes } = parseWorkloadSettings(
      findManifest(manifests, 'Deployment', 'w-weir'),
    );
    expect(notes).toEqual([]);
    expect(settings.counters.localReplicas).toBe('auto');
    expect(settings.server.drainDelayMs).toBe(40_000);
    const { data } = findManifest(manifests, 'ConfigMap', 'w-weir-limits');
    const folder = mkdtempSync(join(tmpdir(), 'weir-chart-'));
    for (const [name, text] of Object.entries(data))
      writeFileSync(join(folder, name), text as string);
    const { status, stdout } = spawnSync('node', [CLI_SCRIPT, 'check', folder], {
      encoding: 'utf8',
    });
    expect(stdout).toContain(': 0 errors');
    expect(status).toBe(0);
    rmSync(folder, { recursive: true });
  });

  test('autoscales only with a Redis, or if memory is chosen', async () => {
    const autoscaling = { enabled: true };
    await expect(renderChart({ autoscaling })).rejects.toThrow(
      /autoscaling\.enabled requires Redis.*settings\.BACKEND_TYPE=memory/,
    );
    for (const values of [
      { redis: { existingSecret: 'redis' } },
      { extraEnvFrom: [{ secretRef: { name: 'redis' } }] },
      { settings: { BACKEND_TYPE: 'memory' } },
      { extraEnv: [{ name: 'BACKEND_TYPE', value: 'memory' }] },
    ]) {
      const kinds = (await renderChart({ autoscaling, ...values })).map(({ kind }) => kind);
      expect(kinds).toContain('HorizontalPodAutoscaler');
    }
  });

  test('renders valid manifests and settings with every feature enabled', async () => {
    const manifests = await renderChart({
      image: { registry: 'registry.example', digest: `sha256:${'a'.repeat(64)}` },
      redis: {
        type: 'SENTINEL',
        url: 'main,redis-0:26379,redis-1:26379',
        tls: true,
        caSecret: 'ca',
      },
      quota: { voters: { enabled: true, replicas: 5 } },
      certManager: { issuerRef: { kind: 'Issuer', name: 'own' } },
      tls: { clientCertificates: true },
      autoscaling: { enabled: true, maxReplicas: 9 },
      metrics: { podMonitor: { enabled: true }, annotations: true, dashboards: true },
      networkPolicy: { enabled: true, from: 'all', egress: [{ ports: [{ port: 6379 }] }] },
      limits: { extraConfigMaps: ['team-a'], mergeDomains: true },
      settings: {
        LOG_LEVEL: 'INFO',
        LIMIT_RESPONSE_HEADERS_ENABLED: true,
        LOCAL_CACHE_SIZE_IN_BYTES: 1_048_576,
        HTTP_SERVER_USE_TLS: true,
      },
      extraObjects: [
        { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: '{{ .Release.Name }}-x' } },
      ],
    });
    await validate(manifests);
    expect(findManifest(manifests, 'ConfigMap', 'w-x')).toBeDefined();
    expectDashboards(findManifest(manifests, 'ConfigMap', 'w-weir-dashboards'));
    const server = findManifest(manifests, 'Deployment', 'w-weir');
    expect(server['spec'].replicas).toBeUndefined();
    expect(getPodSpec(server)['volumes']).toContainEqual({ name: 'weir-snapshot', emptyDir: {} });
    expect(getPodAnnotations(server)).toMatchObject({
      [EXCLUDED_PORTS]: '9090',
      'cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes': 'weir-snapshot',
    });
    expect(getPodSpec(server)['containers'][0].image).toMatch(/^registry\.example\/weir@sha256:a/);
    const { settings } = parseWorkloadSettings(server, { QUOTA_NODE_ID: 'w-weir-abc' });
    expect(settings.counters.localReplicas).toBe('auto');
    expect(settings.quota.peers).toHaveLength(5);
    // Helm parses numbers as floats, which could produce an exponent.
    expect(getEnv(server)['LOCAL_CACHE_SIZE_IN_BYTES']).toBe('1048576');
    const { startupProbe, readinessProbe, livenessProbe } = getPodSpec(server)['containers'][0];
    const probes = [startupProbe, readinessProbe, livenessProbe];
    expect(probes.map(({ httpGet }) => httpGet.scheme)).toEqual(['HTTPS', 'HTTPS', 'HTTPS']);
    const voter = findManifest(manifests, 'StatefulSet', 'w-weir-voter');
    const [first] = settings.quota.peers;
    expect(
      parseWorkloadSettings(voter, { QUOTA_NODE_ID: 'w-weir-voter-0' }).settings.quota.peers[0],
    ).toEqual(first);
    const { spec } = findManifest(manifests, 'Certificate', 'w-weir-voter');
    expect(spec.dnsNames).toContain(first?.host);
    expect(spec.dnsNames).toContain(getEnv(server)['QUOTA_PEER_NAMES']);
  });

  test.each([
    [{}, 1],
    [{ extraEnv: [{ name: 'LOG_LEVEL', value: 'INFO' }] }, 1],
    [{ redis: { url: 'redis:6379' } }, 2],
    [{ redis: { existingSecret: 'redis' } }, 2],
    [{ settings: { REDIS_URL: 'redis:6379' } }, 2],
    [{ extraEnv: [{ name: 'REDIS_URL', value: 'redis:6379' }] }, 2],
    [{ extraEnvFrom: [{ secretRef: { name: 'redis' } }] }, 2],
    // The reused values of 0.16.2 have this number.
    [{ replicas: 2 }, 2],
    [{ replicas: 0, redis: { url: 'redis:6379' } }, 0],
  ])('with %j, runs %i replicas', async (values, replicas) => {
    const manifests = await renderChart(values);
    expect(findManifest(manifests, 'Deployment', 'w-weir')['spec'].replicas).toBe(replicas);
    expect(manifests.some(({ kind }) => kind === 'PodDisruptionBudget')).toBe(replicas > 1);
  });

  test('omits a file that is null, as the removed example is after `helm upgrade --reuse-values`', async () => {
    // Helm itself removes a null only if the chart has a default for that name.
    const files = { 'example.yaml': null, 'removed.yaml': null, 'shop.yaml': 'domain: shop' };
    const manifests = await renderChart({ limits: { files } });
    expect(findManifest(manifests, 'ConfigMap', 'w-weir-limits')['data']).toEqual({
      'shop.yaml': 'domain: shop',
    });
  });

  test("keeps the user's list of ports that bypass Istio's sidecar", async () => {
    const podAnnotations = { [EXCLUDED_PORTS]: '' };
    const server = findManifest(await renderChart({ podAnnotations }), 'Deployment', 'w-weir');
    expect(getPodAnnotations(server)).toEqual(podAnnotations);
  });

  test("prints no Envoy cluster for a gateway's ConfigMap", async () => {
    const notes = await renderChartNotes({ limits: { existingConfigMap: 'gateway-limits' } });
    expect(notes).toContain('helm test');
    expect(notes).not.toMatch(/cluster/);
  });

  test('renders the alerts with its own job name and a custom runbook URL', async () => {
    const runbooks = 'https://wiki.example/runbooks';
    const prometheusRule = { enabled: true, labels: { release: 'main' }, runbooks };
    const rule = findManifest(
      await renderChart({ metrics: { prometheusRule } }),
      'PrometheusRule',
      'w-weir',
    );
    expect(rule['metadata'].labels.release).toBe('main');
    const source = readFileSync(RULES, 'utf8')
      .replaceAll('job="weir"', 'job="limits/w-weir"')
      .replaceAll('job: weir', 'job: limits/w-weir')
      .replaceAll('https://weir.example/docs/runbooks.md', runbooks);
    expect(rule['spec']).toEqual(parse(source));
  });

  test("the monitoring guide's values set the release label", async () => {
    const page = readFileSync(new URL('../../docs/guides/monitoring.md', import.meta.url), 'utf8');
    const manifests = await renderChart(parse(/^metrics:\n[^`]+/m.exec(page)?.[0] ?? ''));
    for (const kind of ['PodMonitor', 'PrometheusRule'])
      expect(findManifest(manifests, kind, 'w-weir')['metadata'].labels.release).toBe(
        'kube-prometheus-stack',
      );
  });

  test('renames the severities of the alerts, and adds labels', async () => {
    const render = (values: object) =>
      renderChart({ metrics: { prometheusRule: { enabled: true, job: 'weir', ...values } } });
    const manifests = await render({
      severities: { page: 'critical', ticket: 'warning' },
      alertLabels: { team: 'a, b' },
    });
    const source = readFileSync(RULES, 'utf8')
      .replaceAll(/(?<=severity(?:: |="))page/g, 'critical')
      .replaceAll('severity: ticket', 'severity: warning')
      .replaceAll('service: weir', 'service: weir, team: "a, b"');
    expect(findManifest(manifests, 'PrometheusRule', 'w-weir')['spec']).toEqual(parse(source));
    await expect(render({ severities: { page: 'ticket' } })).rejects.toThrow(/must differ/);
    await expect(render({ alertLabels: { severity: 'x' } })).rejects.toThrow(/schema/);
  });

  test('refuses to change the number of running voters', async () => {
    const buildValues = (replicas: number) => ({
      quota: { voters: { enabled: true, replicas }, insecure: true },
    });
    const running = findManifest(await renderChart(buildValues(3)), 'StatefulSet', 'w-weir-voter');
    // Without a cluster, `lookup` finds nothing, so an extra object passes the StatefulSet to the check.
    const check = '{{ include `weir.checkVoterCount` (dict `root` . `running` .Values.global) }}';
    const upgrade = (replicas: number) =>
      renderChart({ ...buildValues(replicas), global: running, extraObjects: [{ check }] });
    await upgrade(3);
    await expect(upgrade(5)).rejects.toThrow(/cannot change from 3 to 5 .*#reset-the-group/);
    // A group that spans clusters lists more voters than one release runs.
    const settings = { QUOTA_PEERS: 'w-weir-voter-0=a:7080,b=b:7080,c=c:7080' };
    await renderChart({ ...buildValues(1), settings, global: running, extraObjects: [{ check }] });
  });

  test.each([
    [{ replica: 3 }, 'additional properties'],
    [{ quota: { voters: { enabled: true, replicas: 2 } } }, 'replicas'],
    [{ quota: { voters: { enabled: true } } }, 'quota.tlsSecret'],
    [{ image: { digest: 'latest' } }, 'digest'],
    [{ tls: { clientCertificates: true } }, 'set tls.existingSecret or certManager.issuerRef'],
    [{ networkPolicy: { enabled: true } }, 'set networkPolicy.from=all'],
    [{ networkPolicy: { enabled: true, from: 'gateway' } }, '/networkPolicy/from'],
  ])('rejects %j', async (values, text) => {
    await expect(renderChart(values)).rejects.toThrow(text);
  });
});

describe('the kustomize base', () => {
  test('runs the same pod as the chart', async () => {
    const manifests = await renderKustomization(join(KUSTOMIZE, 'base'));
    await validate(manifests);
    const settings = { REDIS_SOCKET_TYPE: 'tcp' };
    const [own, charts] = [
      getPodSpec(findManifest(manifests, 'Deployment', 'weir')),
      getPodSpec(findManifest(await renderChart({ settings }), 'Deployment', 'w-weir')),
    ];
    const byName = (pod: Manifest): Manifest => ({
      ...pod,
      containers: pod['containers'].map((container: Manifest) => ({
        ...container,
        // Kustomize takes this variable from a ConfigMap, and same-pods.test.ts compares its value.
        env: container['env']
          .filter(({ name }: Manifest) => name !== 'REPLICAS_DNS_NAME')
          .toSorted((a: Manifest, b: Manifest) => (a['name'] < b['name'] ? -1 : 1)),
      })),
      volumes: [],
      topologySpreadConstraints: [],
    });
    expect(byName(own)).toEqual(byName(charts));
  });

  test('starts only with a Redis, or if memory is chosen', async () => {
    const manifests = await renderKustomization(join(KUSTOMIZE, 'base'));
    const start = (env: Record<string, string>): string =>
      parseWorkloadSettings(findManifest(manifests, 'Deployment', 'weir'), env).settings.counters
        .backend;
    expect(() => start({})).toThrow(/^REDIS_URL must be set.*BACKEND_TYPE=memory/);
    expect(start({ REDIS_URL: 'redis:6379' })).toBe('redis');
    expect(start({ BACKEND_TYPE: 'memory' })).toBe('memory');
  });

  test('accepts all components together', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'weir-kustomize-'));
    const names = ['redis', 'voters', 'monitoring', 'dashboards', 'network-policy', 'tls'];
    const to = (path: string): string => relative(folder, join(KUSTOMIZE, path));
    writeFileSync(
      join(folder, 'kustomization.yaml'),
      JSON.stringify({
        resources: [to('base')],
        components: names.map((name) => to(`components/${name}`)),
      }),
    );
    const manifests = await renderKustomization(folder);
    rmSync(folder, { recursive: true });
    await validate(manifests);
    expectDashboards(findManifest(manifests, 'ConfigMap', 'weir-dashboards'));
    expect(findManifest(manifests, 'PrometheusRule', 'weir')['spec']).toEqual(
      parse(readFileSync(RULES, 'utf8')),
    );
    const { data } = findManifest(manifests, 'ConfigMap', 'weir-quota');
    for (const [kind, name, id] of [
      ['Deployment', 'weir', 'weir-abc'],
      ['StatefulSet', 'weir-voter', 'weir-voter-0'],
    ] as const) {
      const { settings } = parseWorkloadSettings(findManifest(manifests, kind, name), {
        ...data,
        QUOTA_NODE_ID: id,
      });
      expect(settings.quota.peers).toHaveLength(3);
      expect(getPodAnnotations(findManifest(manifests, kind, name))[EXCLUDED_PORTS]).toBe('9090');
    }
  });
});
