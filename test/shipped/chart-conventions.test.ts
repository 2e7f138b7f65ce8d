/** Checks what Helm's users expect of any chart: valid labels, use as a dependency, `podSecurityContext` and `helm test`. */
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { parse } from 'yaml';
import { readCodeBlock } from '../support/docs/code-blocks.ts';
import { runShell } from '../support/docs/page-shell.ts';
import { freeServicePorts, spawnService } from '../support/service.ts';
import {
  HELM,
  installKubernetesTools,
  type Manifest,
  parseManifests,
  renderChart,
  validate,
} from './kubernetes-tools.ts';

const CHART = fileURLToPath(new URL('../../k8s/chart', import.meta.url));
const VOTERS = { quota: { voters: { enabled: true }, insecure: true } };
const RESTRICTED = { runAsNonRoot: true, seccompProfile: { type: 'RuntimeDefault' } };
const DEFAULT_CONTEXT = { ...RESTRICTED, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532 };
const NO_IDS = parse(readCodeBlock('reference/deployment.md', 'runAsUser')).podSecurityContext;

beforeAll(installKubernetesTools, 15 * 60_000);

/** Returns the pod templates, and then the test pod. */
const listPods = (manifests: readonly Manifest[]): Manifest[] =>
  manifests.flatMap((manifest) =>
    manifest['kind'] === 'Pod' ? manifest : (manifest['spec']?.template ?? []),
  );

const listContexts = (manifests: readonly Manifest[]): Manifest[] =>
  listPods(manifests).map(({ spec }) => spec.securityContext);

test("the revision that Flux appends to the chart's version changes nothing", async () => {
  const render = (version: string): Promise<string> =>
    runShell(
      `'${HELM}' package '${CHART}' --version ${version} >&2; '${HELM}' template w weir-*.tgz`,
    );
  expect(await render('1.2.3+0123456789ab')).toBe(await render('1.2.3'));
});

test.each([
  ['1.2.3-rc.1', '1.2.3-rc.1'],
  [`1.2.3@sha256:${'0'.repeat(64)}`, '1.2.3'],
  ['_nightly-', 'nightly'],
  [`${'a'.repeat(62)}.b`, 'a'.repeat(62)],
])('the image tag %s gives a valid label', async (tag, label) => {
  const [{ metadata, spec }] = listPods(await renderChart({ image: { tag } })) as [Manifest];
  expect(metadata.labels['app.kubernetes.io/version']).toBe(label);
  expect(spec.containers[0].image).toBe(`weir:${tag}`);
});

test('a parent chart can enable and disable the chart, and unset the IDs', async () => {
  const dependencies = [{ name: 'weir', version: '*', condition: 'weir.enabled' }];
  const parent = JSON.stringify({
    apiVersion: 'v2',
    name: 'parent',
    version: '1.0.0',
    dependencies,
  });
  const render = async (weir: Manifest): Promise<Manifest[]> => {
    const files = { 'Chart.yaml': parent, 'values.yaml': JSON.stringify({ weir }) };
    return parseManifests(
      await runShell(`mkdir charts; cp -R '${CHART}' charts/weir; '${HELM}' template w .`, files),
    );
  };
  expect(await render({ enabled: false })).toEqual([]);
  expect(listContexts(await render({ enabled: true, podSecurityContext: NO_IDS }))).toEqual([
    RESTRICTED,
    RESTRICTED,
  ]);
});

describe('podSecurityContext', () => {
  const CHANGES = {
    runAsUser: 1_000_680_000,
    runAsGroup: 0,
    runAsNonRoot: false,
    seccompProfile: { type: 'Unconfined' },
    supplementalGroups: [7],
  };

  test.each([
    ['has defaults', {}, DEFAULT_CONTEXT],
    ['may be missing, as in the reused values of 0.13.0', null, DEFAULT_CONTEXT],
    ['changes and adds fields', CHANGES, { ...CHANGES, fsGroup: 65532 }],
    ['unsets the IDs', NO_IDS, RESTRICTED],
    ['unsets the IDs with null', { runAsUser: null, runAsGroup: null, fsGroup: null }, RESTRICTED],
  ])('%s, for every pod', async (_, podSecurityContext, expected) => {
    const manifests = await renderChart({ ...VOTERS, podSecurityContext });
    expect(listContexts(manifests)).toEqual([expected, expected, expected]);
  });

  test('refuses a misspelled field', async () => {
    await expect(renderChart({ podSecurityContext: { runAsUsr: 1 } })).rejects.toThrow('runAsUsr');
  });
});

describe('the test pod', () => {
  async function readScript(port: number): Promise<string> {
    const [script] = listPods(await renderChart()).at(-1)!['spec'].containers[0].args;
    expect(script).toContain('w-weir.limits.svc:8080');
    return script.replace('w-weir.limits.svc:8080', `127.0.0.1:${port}`);
  }

  test('pulls the image as the replicas do, without a token or the label that Services select', async () => {
    const values = {
      imagePullSecrets: [{ name: 'registry' }],
      serviceAccountName: 'weir',
      nodeSelector: { pool: 'edge' },
      tolerations: [{ key: 'edge', operator: 'Exists' }],
    };
    const pod = listPods(await renderChart(values)).at(-1)!;
    await validate([pod]);
    expect(pod['spec']).toMatchObject({ ...values, automountServiceAccountToken: false });
    expect(pod['metadata'].labels['app.kubernetes.io/component']).toBeUndefined();
  });

  test('passes if a replica starts after it', async () => {
    const ports = await freeServicePorts();
    const child = execFile(process.execPath, ['-e', await readScript(ports.http)]);
    onTestFinished(() => void child.kill());
    let output = '';
    child.stdout?.on('data', (text) => (output += text));
    await expect.poll(() => output).toContain('ECONNREFUSED');
    await using _ = await spawnService({
      ports,
      files: { 'shop.yaml': 'domain: shop\ndescriptors: []\n' },
    });
    await expect.poll(() => child.exitCode).toBe(0);
  });

  test('fails if no replica becomes ready', async () => {
    const { http } = await freeServicePorts();
    const script = (await readScript(http)).replace('WAIT_MS_MAX = 120000', 'WAIT_MS_MAX = 500');
    await expect(promisify(execFile)(process.execPath, ['-e', script])).rejects.toMatchObject({
      code: 1,
      stdout: expect.stringContaining('No replica became ready in 0.5 s'),
    });
  });
});
