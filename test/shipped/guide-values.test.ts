/** Renders the chart with the Helm values that the manual prints. */
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { beforeAll, expect, test } from 'vitest';
import { parse } from 'yaml';
import { CLI_SCRIPT } from '../support/cli-script.ts';
import { readCodeBlock } from '../support/docs/code-blocks.ts';
import { runShell } from '../support/docs/page-shell.ts';
import {
  installKubernetesTools,
  KUBECTL,
  type Manifest,
  parseManifests,
  renderChart,
} from './kubernetes-tools.ts';
import { resolveFiles } from './rendered-pods.ts';
import { startPods } from './rendered-processes.ts';

beforeAll(installKubernetesTools, 15 * 60_000);

test("the voters get Redis, and every pod gets the guide's certificate names and resources", async () => {
  const sizing = parse(readCodeBlock('guides/sizing.md', 'resources:'));
  const quota = parse(readCodeBlock('guides/global-quotas.md', 'tlsSecret:'));
  const names = readCodeBlock('guides/global-quotas.md', 'weir-voter-0.').trim().split('\n');
  const values = { ...sizing, ...quota, redis: { url: 'redis.example:6379' } };
  const manifests = await renderChart(values, ['--namespace=weir', '--set=fullnameOverride=weir']);
  const workloads = manifests.filter(({ kind }) => /^(?:Deployment|StatefulSet)$/.test(kind));
  expect(workloads).toHaveLength(2);
  for (const { spec } of workloads) {
    const { containers, volumes } = spec.template.spec;
    const [{ env, resources }] = containers;
    const read = (setting: string): string =>
      env.find(({ name }: Manifest) => name === setting)?.value ?? '';
    expect(read('REDIS_URL')).toBe('redis.example:6379');
    const hosts = read('QUOTA_PEERS').match(/(?<==)[^:]+/g) ?? [];
    expect([...hosts, read('QUOTA_PEER_NAMES')]).toEqual(names);
    expect(volumes).toContainEqual({ name: 'quota-tls', secret: { secretName: 'weir-quota-tls' } });
    expect(resources).toEqual(sizing.resources);
  }
});

test("the Datadog values send envoyproxy/ratelimit's metrics to the node's agent", async () => {
  await using agent = createSocket('udp4');
  await once(agent.bind(0, '127.0.0.1'), 'listening');
  let received = '';
  agent.on('message', (message) => (received += message.toString()));
  const values = parse(readCodeBlock('guides/monitoring.md', 'USE_DOG_STATSD'));
  const flags = `--set=replicas=1,settings.STATSD_PORT=${agent.address().port},settings.STATS_FLUSH_INTERVAL=100ms`;
  const { server } = await startPods(await renderChart(values, [flags]), {});
  await expect.poll(server[0]!.readReadiness).toBe('200 OK');
  await server[0]!.service.check('example', { remote_address: '192.0.2.1' });
  await expect.poll(() => received).toContain('rate_limit.example.remote_address.total_hits:1|c');
  expect(received).not.toContain('weir_');
});

test('the ConfigMap for Argo CD or Flux reaches the pods, and its check finds a mistake', async () => {
  const readBlock = (text: string): string => readCodeBlock('reference/deployment.md', text);
  const limits =
    'domain: shop\ndescriptors: [{ key: user, rate_limit: { unit: minute, requests_per_unit: 5 } }]\n';
  const setup = `mkdir limits && mv shop.yaml limits
kubectl() { '${KUBECTL}' "$@"; }
weir() { '${process.execPath}' '${CLI_SCRIPT}' "$@"; }`;
  const run = (script: string, text = limits): Promise<string> =>
    runShell(`${setup}\n${script}`, {
      'kustomization.yaml': readBlock('configMapGenerator'),
      'shop.yaml': text,
    });

  const manifests = [
    ...parseManifests(await run('kubectl kustomize .')),
    ...(await renderChart({ limits: { existingConfigMap: 'shop-limits' } })),
  ];
  expect(resolveFiles(manifests, 'server')).toEqual({ '/etc/weir/limits/shop.yaml': limits });
  const check = readBlock('weir check');
  await run(check);
  await expect(run(check, limits.replace('minute', 'minuet'))).rejects.toMatchObject({ code: 1 });
});
