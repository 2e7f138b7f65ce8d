/** The steps that put limits on routes, on a Gateway API gateway and on a sidecar. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { parse } from 'yaml';
import {
  buildAddressPatch,
  buildProxyConfig,
  findGuideBlock,
  type Resource,
  ROUTE_RECIPES,
  readIstioAddressPatches,
} from '../../integration/gateways/scenarios.ts';
import { ensureTimeInWindow } from '../../support/window.ts';
import { until } from '../cluster.ts';
import { HELM } from './install-istio.ts';
import {
  buildLimitsFiles,
  HERE,
  type Mesh,
  SIDECAR_DOMAIN,
  SIDECAR_LIMIT,
  toWeirMetric,
  WEIR_FUNCTION,
} from './mesh.ts';
import { buildEnvoyFilter, GATEWAY_API, INGRESS, type Place, SIDECAR } from './places.ts';

const SHOP = 'http://shop.example';
const ADDRESS = readIstioAddressPatches();
const CORS = parse(findGuideBlock('istio', 'CorsPolicy'));
/** In this block, no guard stands between reading the version and the upgrade. */
const REPLACE_ANNOTATION = "}')\n   helm upgrade";
const ORIGIN = 'https://app.example';
const LOGINS_PER_MINUTE = 5;
const REJECTED = /^envoy_cluster_ratelimit_over_limit/;

const from = (address: string): string => `--path-as-is -H 'x-forwarded-for: ${address}'`;

export async function limitLogins(mesh: Mesh): Promise<number[]> {
  await mesh.applyFilter(buildEnvoyFilter(INGRESS, CORS, ADDRESS));
  const values = { podAnnotations: { 'proxy.istio.io/config': buildProxyConfig() } };
  const upgrade = findGuideBlock('istio', REPLACE_ANNOTATION).replace(
    'k8s/gateways/istio-values.yaml',
    '-',
  );
  await mesh.replacePods(INGRESS.namespace, INGRESS.label, () =>
    mesh.run(upgrade, JSON.stringify(values)),
  );
  const allowed = [
    await mesh.sendBatch(7, `${SHOP}/login`, from('192.0.2.5')),
    await mesh.sendBatch(7, `${SHOP}/login`, from('192.0.2.6')),
  ];
  assert.deepEqual(allowed, [LOGINS_PER_MINUTE, LOGINS_PER_MINUTE]);

  const meshConfig = parse(findGuideBlock('istio', 'pathNormalization'));
  await mesh.run(
    `${HELM} upgrade istiod istio/istiod --reuse-values --force-conflicts --values -`,
    JSON.stringify({ meshConfig }),
  );
  await until(async () =>
    (await mesh.send(12, `${SHOP}//login`, crypto.randomUUID(), from('192.0.2.7'))).includes('429'),
  );
  return allowed;
}

/** Sends what a browser sends, and checks the headers that let its script read each filter's 429. */
export async function serveBrowser(mesh: Mesh): Promise<void> {
  for (const [path, limit] of [
    ['/login', LOGINS_PER_MINUTE],
    ['/', 100],
  ] as const) {
    await ensureTimeInWindow(60, 20);
    const user = crypto.randomUUID();
    const send = (count: number, flags: string) =>
      mesh.send(count, SHOP + path, user, `${from('192.0.2.8')} ${flags}`);
    for (const origin of [ORIGIN, 'https://other.example']) {
      const preflight = `-X OPTIONS -H 'origin: ${origin}' -H 'access-control-request-method: PUT'`;
      assert.doesNotMatch(await send(limit + 1, preflight), /429/);
    }
    assert.equal(await send(limit, `-H 'origin: ${ORIGIN}'`), '200 '.repeat(limit).trim());
    const rejection = await send(1, `-H 'origin: ${ORIGIN}' --dump-header -`);
    assert.match(rejection, /^HTTP\/1.1 429/);
    for (const header of [
      /^access-control-allow-origin: https:\/\/app\.example\r$/gm,
      /^access-control-expose-headers: \*,retry-after\r$/gm,
      /^retry-after: \d+\r$/gm,
    ])
      assert.equal(rejection.match(header)?.length, 1, rejection);
  }
}

/** Checks the running proxy's configuration, as the guide's last section does. */
async function checkDump(mesh: Mesh, { deployment, namespace }: Place): Promise<void> {
  const file = await mesh.run('echo ~/limits.yaml');
  const manifest = { apiVersion: 'v1', kind: 'ConfigMap', data: buildLimitsFiles() };
  writeFileSync(file, JSON.stringify(manifest));
  const command = findGuideBlock('istio', 'proxy-config all')
    .replace(INGRESS.deployment, deployment)
    .replace(INGRESS.namespace, namespace)
    .replace('k8s/gateways/istio.yaml', file);
  const report = await mesh.run(`${WEIR_FUNCTION}\n${command}`);
  assert.match(report, /: 0 errors/);
  assert.doesNotMatch(report, /15021|15090|has no rate limit filter/);
}

export async function limitGatewayApi(mesh: Mesh): Promise<number[]> {
  const { namespace, label, deployment } = GATEWAY_API;
  await mesh.run(`kubectl apply -f ${HERE}/gateway-api.yaml`);
  await mesh.waitForPods(namespace, label, (pods) => pods.length === 1);
  assert((await mesh.follow('--show-labels')).includes(label.replace(': ', '=')));
  const filter = buildEnvoyFilter(GATEWAY_API, ADDRESS);
  // The login item moves to a route, to test the name that Istio gives an HTTPRoute's rule.
  filter.spec.configPatches.at(-2).patch.value.typed_config.rate_limits = [];
  filter.spec.configPatches.push(buildAddressPatch('istio', 'shop.login.0', ROUTE_RECIPES.login));
  await mesh.applyFilter(filter);
  await mesh.annotate(GATEWAY_API, 'gateways.gateway.networking.k8s.io/api');
  const url = await mesh.run(
    `kubectl get service ${deployment} --namespace ${namespace} --output 'jsonpath=http://{.spec.clusterIP}'`,
  );
  await mesh.waitForLimit(url, 100);
  const allowed = [await mesh.sendBatch(150, `${url}/`), await mesh.sendBatch(7, `${url}/login`)];
  assert.equal(await mesh.readMetric(GATEWAY_API, REJECTED), 52);
  await checkDump(mesh, GATEWAY_API);

  const { workloadSelector: _, ...spec } = buildEnvoyFilter(GATEWAY_API).spec;
  const targetRefs = [{ group: 'gateway.networking.k8s.io', kind: 'Gateway', name: 'api' }];
  await mesh.applyFilter({ ...filter, spec: { ...spec, targetRefs } });
  // The login limit ends when the new filter arrives.
  await until(
    async () => !(await mesh.send(12, `${url}/login`, crypto.randomUUID())).includes('429'),
  );
  allowed.push(await mesh.sendBatch(150, `${url}/`));
  assert.deepEqual(allowed, [100, LOGINS_PER_MINUTE, 100]);
  await mesh.run(`kubectl delete -f ${HERE}/gateway-api.yaml`);
  return allowed;
}

function buildSidecarFilter(): Resource {
  const filter = buildEnvoyFilter(SIDECAR);
  filter.spec.configPatches[0].patch.value.typed_config.domain = SIDECAR_DOMAIN;
  return filter;
}

const waitForService = (mesh: Mesh): Promise<void> =>
  until(async () => (await mesh.send(1, `${SHOP}/`, crypto.randomUUID())) === '200');

/** The requests pass the ingress gateway's filter too, so a shared domain would count them twice. */
export async function limitSidecar(mesh: Mesh): Promise<number[]> {
  const { namespace, label, deployment } = SIDECAR;
  const restrictEgress = (...hosts: string[]): Resource => ({
    apiVersion: 'networking.istio.io/v1',
    kind: 'Sidecar',
    metadata: { name: deployment, namespace },
    spec: { workloadSelector: { labels: parse(label) }, egress: [{ hosts }] },
  });
  const filter = buildSidecarFilter();
  await mesh.apply(restrictEgress('./*', 'istio-system/*'));
  await mesh.applyFilter(filter);
  await mesh.annotate(SIDECAR, `deployment/${deployment}`);
  await waitForService(mesh);
  const allowed = [await mesh.sendBatch(10, `${SHOP}/`)];
  await mesh.apply(restrictEgress('./*', 'istio-system/*', 'weir/*'));
  await until(
    async () => (await mesh.readMetric(SIDECAR, toWeirMetric('membership_healthy'))) === 2,
  );
  allowed.push(await mesh.sendBatch(10, `${SHOP}/`));
  assert.deepEqual(allowed, [10, SIDECAR_LIMIT]);
  assert.equal(await mesh.readMetric(SIDECAR, REJECTED), 10 - SIDECAR_LIMIT);
  await checkDump(mesh, SIDECAR);
  await removeFromSidecar(mesh, filter);
  return allowed;
}

/** Restarts the service, because its open connections would keep the filter. */
function removeFromSidecar(mesh: Mesh, { metadata }: Resource): Promise<void> {
  const { namespace, label, deployment } = SIDECAR;
  return mesh.replacePods(namespace, label, () =>
    mesh.run(`kubectl delete envoyfilter ${metadata.name} --namespace ${metadata.namespace}
      kubectl rollout restart deployment/${deployment} --namespace ${namespace}`),
  );
}

/** Without a selector, the filter would reach Weir's sidecars too. */
export async function limitEverySidecar(mesh: Mesh): Promise<{ allowed: number; calls: number }> {
  const { namespace, label, deployment } = SIDECAR;
  const filter = buildSidecarFilter();
  filter.metadata.namespace = INGRESS.namespace;
  delete filter.spec.workloadSelector;
  await mesh.applyFilter(filter);
  await mesh.replacePods(namespace, label, () =>
    mesh.run(`kubectl rollout restart deployment/${deployment} --namespace ${namespace}`),
  );
  await waitForService(mesh);
  const readCalls = () => mesh.readMetric(SIDECAR, toWeirMetric('upstream_rq_total'));
  const before = await readCalls();
  const result = {
    allowed: await mesh.sendBatch(10, `${SHOP}/`),
    calls: (await readCalls()) - before,
  };
  assert.deepEqual(result, { allowed: SIDECAR_LIMIT, calls: 10 });
  await removeFromSidecar(mesh, filter);
  return result;
}
