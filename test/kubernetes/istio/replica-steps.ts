/** The steps that install Weir, restart it and crash it, first outside the mesh and then in it. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { findGuideBlock } from '../../integration/gateways/scenarios.ts';
import { type Manifest, until } from '../cluster.ts';
import { WEIR_IMAGE } from '../gateways/images.ts';
import { GATEWAY_IP } from '../gateways/operator.ts';
import { Tally, type TallyResult } from '../gateways/tally.ts';
import {
  ABUSER_PAUSE_MS,
  expectReachableSiblings,
  limitThroughOutage,
  UNREACHABLE_NOTE,
} from '../outage.ts';
import {
  buildLimitsFiles,
  type Mesh,
  OUTAGE_USER,
  REDIS_TIMEOUT,
  TALLY_LIMIT,
  TALLY_USER,
  toWeirMetric,
  WEIR_PODS,
} from './mesh.ts';
import { buildEnvoyFilter, INGRESS } from './places.ts';

const SHOP = `http://${GATEWAY_IP}/`;
/** A crash can fail only the calls in flight. Without a retry, it fails 15 or more. */
const CALLS_IN_FLIGHT_MAX = 4;
/** The time for which a tally runs before a crash, so that both replicas have connections. */
const WARM_UP_MS = 3000;
const STATUS = 'kubectl exec --namespace weir deployment/weir -- weir status || true';
/** Prints how many requests were allowed. It runs in a replica's pod, because the gateway balances every call. */
const SEND_PINNED = `const [value, count] = process.argv.slice(2);
const body = JSON.stringify({ domain: 'istio', descriptors: [{ entries: [{ key: 'user', value }] }] });
let allowed = 0;
for (let index = 0; index < count; index++)
  if ((await fetch('http://127.0.0.1:8080/json', { method: 'POST', body })).ok) allowed += 1;
console.log(String(allowed));`;

export async function followGuide(mesh: Mesh): Promise<{ allowed: number }> {
  assert.match(await mesh.follow('--show-labels'), /istio=ingressgateway/);
  await mesh.follow('kubectl create namespace');
  await mesh.follow('helm install');
  await mesh.replacePods(INGRESS.namespace, INGRESS.label, () => mesh.follow('helm upgrade'));
  await assert.rejects(mesh.follow('helm upgrade'), /\nfalse\n$/);
  await mesh.applyFilter(buildEnvoyFilter(INGRESS));
  await mesh.waitForLimit(SHOP, 100);
  assert.match(await mesh.follow('check-shared-count.sh'), /OK: 2 replicas share one exact count/);
  const allowed = await mesh.sendBatch(150, SHOP);
  assert.equal(allowed, 100);
  assert.equal(await mesh.readMetric(INGRESS, /^envoy_cluster_ratelimit_over_limit/), 50);
  assert.equal(await mesh.follow('for url in'), findGuideBlock('istio', '200 429').trim());
  assert.match(await mesh.follow('proxy-config routes'), /^\*:80 login$/m);
  const report = await mesh.followWithWeir('proxy-config all');
  assert.match(report, /: 0 errors, 0 warnings/);
  assert.doesNotMatch(report, /15021|15090|has no rate limit filter/);
  return { allowed };
}

/** The kubelet updates the volume within about a minute, or at once if the pod's annotations change. */
export async function editLimits(mesh: Mesh): Promise<void> {
  const metadata = { name: 'gateway-limits', namespace: 'weir' };
  await mesh.apply({ apiVersion: 'v1', kind: 'ConfigMap', metadata, data: buildLimitsFiles() });
  await mesh.run('kubectl annotate pods --all --namespace weir edited=yes');
  await mesh.waitForLimit(SHOP, TALLY_LIMIT, TALLY_USER);
  await until(async () => (await mesh.run(STATUS)).startsWith('2 replicas, 1 rule set'));
}

async function runTally(change: () => Promise<unknown>): Promise<TallyResult> {
  const tally = new Tally(SHOP, TALLY_USER + Date.now());
  await change();
  return tally.stop();
}

async function tallyThroughRollout(mesh: Mesh, start: () => Promise<string>): Promise<TallyResult> {
  const readErrors = () => mesh.readMetric(INGRESS, /^envoy_cluster_ratelimit_error/);
  const errors = await readErrors();
  const result = await runTally(() => mesh.replacePods('weir', WEIR_PODS, start));
  const { sent } = result;
  assert.deepEqual(result, { sent, failedOpen: 0, failed: 0, counted: sent });
  assert.equal(await readErrors(), errors);
  return result;
}

export function restartReplicas(mesh: Mesh): Promise<TallyResult> {
  return tallyThroughRollout(mesh, () =>
    mesh.run('kubectl rollout restart deployment/weir --namespace weir'),
  );
}

export function restartInMesh(mesh: Mesh): Promise<TallyResult> {
  return expectReachableSiblings(
    () => mesh.run(STATUS),
    () => restartReplicas(mesh),
  );
}

/** Stops and restarts the Redis Deployment with this name and label. */
async function stopRedis(mesh: Mesh, namespace: string, name: string, label: string) {
  const user = OUTAGE_USER + Date.now();
  const [pod] = await mesh.listPods('weir', WEIR_PODS);
  const node = `kubectl exec -i --namespace weir ${pod?.metadata.name} -- node --input-type=module -`;
  const scale = async (replicas: number): Promise<void> => {
    await mesh.run(
      `kubectl scale deployment/${name} --namespace ${namespace} --replicas ${replicas}`,
    );
    await mesh.waitForPods(namespace, label, (pods) => pods.length === replicas);
  };
  const result = await limitThroughOutage({
    sendPinned: async (count) =>
      Number(await mesh.run(`${node} ${user}-pinned ${count}`, SEND_PINNED)),
    sendSpread: async (count) => {
      const statuses = await mesh.send(count, SHOP, user, `--rate ${1000 / ABUSER_PAUSE_MS}/s`);
      return statuses.match(/200/g)?.length ?? 0;
    },
    stopRedis: () => scale(0),
  });
  await scale(1);
  return result;
}

export async function stopRedisInMesh(mesh: Mesh): Promise<{ pinned: number; abuser: number }> {
  const result = await stopRedis(mesh, 'shop', 'redis', 'app: redis');
  // The following steps need exact counts.
  for (const { status } of await mesh.listPods('weir', WEIR_PODS)) {
    const readMetrics = async () => (await fetch(`http://${status.podIP}:9090/metrics`)).text();
    await until(async () => /^weir_store_healthy\S* 1$/m.test(await readMetrics()));
  }
  return result;
}

export const stopKustomizedRedis = (mesh: Mesh): Promise<{ pinned: number; abuser: number }> =>
  stopRedis(mesh, 'weir', 'weir-redis', 'app.kubernetes.io/component: redis');

export async function crashReplica(mesh: Mesh): Promise<TallyResult & { retries: number }> {
  const readRetries = () => mesh.readMetric(INGRESS, toWeirMetric('upstream_rq_retry'));
  const countRestarts = (pods: Manifest[]): number =>
    pods.reduce((sum, { status }) => sum + status.containerStatuses[0].restartCount, 0);
  const [pods, retries] = [await mesh.listPods('weir', WEIR_PODS), await readRetries()];
  const container = pods[0]?.status.containerStatuses[0].containerID.replace('containerd://', '');
  const result = await runTally(async () => {
    await sleep(WARM_UP_MS);
    await mesh.run(
      `ctr --address /run/containerd.sock --namespace k8s.io tasks kill --signal SIGKILL ${container}`,
    );
    await mesh.waitForPods('weir', WEIR_PODS, (now) => countRestarts(now) > countRestarts(pods));
  });
  const { sent, failedOpen, failed, counted } = result;
  const isExact = failed === 0 && counted <= sent && counted >= sent - failedOpen;
  assert(isExact && failedOpen <= CALLS_IN_FLIGHT_MAX, JSON.stringify(result));
  return { ...result, retries: (await readRetries()) - retries };
}

export async function joinMesh(mesh: Mesh): Promise<TallyResult> {
  const readHandshakes = () => mesh.readMetric(INGRESS, toWeirMetric('ssl_handshake'));
  assert.equal(await readHandshakes(), 0);
  const result = await tallyThroughRollout(mesh, () => mesh.follow('istio-injection=enabled'));
  assert((await readHandshakes()) > 0);
  await mesh.apply({
    apiVersion: 'security.istio.io/v1',
    kind: 'PeerAuthentication',
    metadata: { name: 'default', namespace: 'istio-system' },
    spec: { mtls: { mode: 'STRICT' } },
  });
  await checkStrictPods(mesh, 'weir');
  await mesh.run('helm test weir --namespace weir');
  return result;
}

/** Waits until each replica's sidecar refuses plaintext, and then scrapes the replica from outside the mesh. */
async function checkStrictPods(mesh: Mesh, namespace: string): Promise<void> {
  const pods = await mesh.listPods(namespace, WEIR_PODS);
  assert.equal(pods.length, 2);
  for (const { status } of pods) {
    const get = (target: string) =>
      mesh.run(`curl -so /dev/null -w '%{http_code}' http://${status.podIP}:${target} || true`);
    await until(async () => (await get('8080/livez')) === '000');
    assert.equal(await get('9090/metrics'), '200');
  }
}

/** Replaces the chart with the Kustomize base and its Redis. */
export async function installKustomization(mesh: Mesh): Promise<{ allowed: number }> {
  await mesh.run(`helm uninstall weir --namespace weir
    kubectl delete pods --all --namespace weir --grace-period 1`);
  const folder = await mesh.run(
    'mkdir -p ~/overlay && cp -r k8s/kustomize ~/overlay && echo ~/overlay',
  );
  const literals = Object.entries(buildLimitsFiles()).map((entry) => entry.join('='));
  const timeout = {
    op: 'add',
    path: '/spec/template/spec/containers/0/env/-',
    value: { name: 'REDIS_TIMEOUT', value: REDIS_TIMEOUT },
  };
  const kustomization = {
    namespace: 'weir',
    resources: ['kustomize/base'],
    components: ['kustomize/components/redis'],
    images: [{ name: 'weir', newName: WEIR_IMAGE.split(':')[0] }],
    patches: [{ target: { kind: 'Deployment', name: 'weir' }, patch: JSON.stringify([timeout]) }],
    configMapGenerator: [{ name: 'weir-limits', behavior: 'replace', literals }],
  };
  writeFileSync(`${folder}/kustomization.yaml`, JSON.stringify(kustomization));
  await mesh.run(
    'kubectl apply -k ~/overlay && kubectl rollout status deployment --namespace weir',
  );
  await checkStrictPods(mesh, 'weir');
  await mesh.waitForLimit(SHOP, 100);
  const allowed = await mesh.sendBatch(150, SHOP);
  assert.equal(allowed, 100);
  return { allowed };
}

/** Shows that a strict mesh needs this Service, and that `weir status` notices its absence. */
export async function removeSiblingsService(mesh: Mesh): Promise<void> {
  await mesh.run(`kubectl delete service weir-siblings --namespace weir
    kubectl scale deployment/weir --namespace weir --replicas 3`);
  await until(async () => UNREACHABLE_NOTE.test(await mesh.run(STATUS)));
  await mesh.run('kubectl apply -k ~/overlay');
}
