/** Renders the examples of docs/guides/kubernetes.md, and runs the resulting pods as processes with a real Redis. */
import { fileURLToPath } from 'node:url';
import { beforeAll, describe, expect, test } from 'vitest';
import { parse } from 'yaml';
import { readPem } from '../protocol/tls/pems.ts';
import { readCodeBlock } from '../support/docs/code-blocks.ts';
import { runShell } from '../support/docs/page-shell.ts';
import { DOCUMENTED_RULES } from '../support/docs/redis-user.ts';
import { freePort } from '../support/free-ports.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import { buildTlsArgs, SKIPS_TLS_TESTS } from '../support/redis/tls-redis.ts';
import { StallWatch } from '../support/runner/stall-watch.ts';
import { expectUnlessStalled } from '../support/timing.ts';
import {
  HELM,
  installKubernetesTools,
  KUBECTL,
  type Manifest,
  parseManifests,
  renderOverlay,
  validate,
} from './kubernetes-tools.ts';
import { buildSecret, resolveEnv, resolveFiles } from './rendered-pods.ts';
import { type RunningPod, startPods } from './rendered-processes.ts';

const K8S = fileURLToPath(new URL('../../k8s', import.meta.url));
const LIMITS = `domain: shop
descriptors:
  - { key: user, rate_limit: { unit: year, requests_per_unit: 5 } }
`;
const LEASED_LIMITS = `${LIMITS}  - { key: tenant, rate_limit: { unit: year, requests_per_unit: 40, quota: leased } }
`;
const OVERLAY = {
  configMapGenerator: [
    { name: 'weir-limits', behavior: 'replace', literals: [`shop.yaml=${LEASED_LIMITS}`] },
  ],
};
const QUOTA_TLS = buildSecret('weir-quota-tls', {
  'tls.crt': readPem('server'),
  'tls.key': readPem('server.key'),
  'ca.crt': readPem('ca'),
});
/** Makes `kubectl` and `helm` print what they would send to a cluster. test/kubernetes/installation.ts runs `helm test`. */
const WITHOUT_CLUSTER = `export KUBECONFIG=/dev/null
ln -s '${K8S}' k8s
mkdir limits && mv shop.yaml limits
kubectl() { '${KUBECTL}' "$@" --dry-run=client --output=yaml; echo ---; }
helm() {
  [ "$1" != test ] || return 0
  shift
  for word; do
    shift
    case $word in --install | --reuse-values) ;; *) set -- "$@" "$word" ;; esac
  done
  '${HELM}' template "$@"
}`;
const POLL = { interval: 200 };
/** The status reports a stall's effects for a minute, which would use up the default timeout. */
const STATUS_POLL = { ...POLL, timeout: 120_000 };

beforeAll(installKubernetesTools, 15 * 60_000);

const readExample = (text: string): string => readCodeBlock('guides/kubernetes.md', text);

async function renderCommands(script: string): Promise<Manifest[]> {
  const files = { 'shop.yaml': LIMITS, 'redis-ca.crt': readPem('ca').toString() };
  return parseManifests(await runShell(`${WITHOUT_CLUSTER}\n${script}`, files));
}

const renderSecret = (auth: string): Promise<Manifest[]> =>
  renderCommands(`REDIS_AUTH='${auth}'\n${readExample('create secret')}`);

async function waitUntilReady(pods: Record<string, RunningPod[]>): Promise<void> {
  for (const pod of Object.values(pods).flat())
    await expect.poll(pod.readReadiness, POLL).toBe('200 OK');
}

/** Sends the requests to the replicas in turn. */
async function countAllowed(
  replicas: readonly RunningPod[],
  requests: number,
  descriptor: Record<string, string>,
): Promise<number> {
  let allowed = 0;
  for (let index = 0; index < requests; index++) {
    const { service } = replicas[index % replicas.length]!;
    if ((await service.check('shop', descriptor)) === 200) allowed += 1;
  }
  return allowed;
}

const expectCleanStatus = (pod: RunningPod, replicas: number): Promise<void> =>
  expect
    .poll(() => pod.weir('status'), STATUS_POLL)
    .toMatch(new RegExp(`^0\n${replicas} replicas`));

test('the Helm command installs only your limits, with Redis', async () => {
  const manifests = await renderCommands(readExample('helm install'));
  expect(resolveFiles(manifests, 'server')).toEqual({ '/etc/weir/limits/shop.yaml': LIMITS });
  expect(resolveEnv(manifests, 'server')['REDIS_URL']).toBe('redis.example:6379');
});

test('with Kustomize, an edit of the limits changes only their ConfigMap, so no pod restarts', async () => {
  const [before, after] = await Promise.all([
    renderOverlay(['redis']),
    renderOverlay(['redis'], OVERLAY),
  ]);
  const omitLimits = (manifests: Manifest[]) =>
    manifests.filter(({ metadata }) => metadata.name !== 'weir-limits');
  expect(resolveFiles(after, 'server')).toEqual({ '/etc/weir/limits/shop.yaml': LEASED_LIMITS });
  expect(omitLimits(after)).toEqual(omitLimits(before));
});

test("Kustomize's voters keep a leased limit exact beyond 1,024 leased counters", async () => {
  await using redis = await startRedis();
  const manifests = [...(await renderOverlay(['redis', 'voters'], OVERLAY)), QUOTA_TLS];
  const pods = await startPods(manifests, { 'weir-redis:6379': redis.port });
  await waitUntilReady(pods);
  const [first] = pods.server as [RunningPod];
  for (const { service } of pods.server) await service.waitForMetric('weir_quota_leased', 1);

  await using stalls = new StallWatch();
  for (let batch = 0; batch < 22; batch++) {
    const tenants = Array.from({ length: 50 }, (_, index) => `tenant-${batch}-${index}`);
    await Promise.all(tenants.map((tenant) => first.service.check('shop', { tenant })));
  }
  const allowed = await countAllowed(pods.server, 160, { tenant: 'new' });
  let degraded = 0;
  for (const { service } of pods.server)
    degraded += await service.metricSum('weir_degraded_charges_total');
  // If a stall makes the leader miss QUOTA_TIMEOUT, the failure mode decides, and the status reports that for a minute.
  expectUnlessStalled(stalls.wasStalled && degraded > 0, () =>
    expect({ allowed, degraded }).toEqual({ allowed: 40, degraded: 0 }),
  );
  // This attempt is now retried, unless a later assertion fails too.
  if (degraded > 0) return;
  await expectCleanStatus(first, 5);
  // In a Redis outage, the idle voters must not take a share of each limit.
  await first.service.waitForMetric('weir_local_share_replicas', 2);
});

describe.skipIf(SKIPS_TLS_TESTS)('a Redis with a password and TLS', () => {
  /** The pods get only the TLS port. */
  async function startOwnRedis() {
    const tlsPort = await freePort();
    const access = ['--requirepass', 'made-up', '--user', 'weir', ...DOCUMENTED_RULES];
    const args = [...buildTlsArgs(tlsPort, 'server'), '--tls-auth-clients', 'no', ...access];
    const server = await startRedis({ args, password: 'made-up' });
    return {
      ports: { 'redis.example:6379': tlsPort },
      [Symbol.asyncDispose]: () => server[Symbol.asyncDispose](),
    };
  }
  const renderHelm = async (auth: string): Promise<Manifest[]> => [
    ...(await renderSecret(auth)),
    ...(await renderCommands(
      `${readExample('helm upgrade --install').trimEnd()} --set-file 'limits.files.shop\\.yaml=limits/shop.yaml'`,
    )),
  ];

  test("is shared by the chart's replicas", async () => {
    await using redis = await startOwnRedis();
    const pods = await startPods(await renderHelm('made-up'), redis.ports);
    await waitUntilReady(pods);
    expect(await countAllowed(pods.server, 12, { user: 'ann' })).toBe(5);
    await expectCleanStatus(pods.server[0]!, 2);
  });

  test("keeps the chart's replicas unready if the password is wrong", async () => {
    await using redis = await startOwnRedis();
    const { server } = await startPods(await renderHelm('wrong'), redis.ports);
    await expect.poll(server[0]!.readReadiness, POLL).toMatch(/^500 .*REDIS_AUTH/);
  });

  test("is shared by Kustomize's replicas and voters", async () => {
    await using redis = await startOwnRedis();
    const overlay = { ...OVERLAY, ...parse(readExample('REDIS_TLS_CACERT')) };
    const manifests = await renderOverlay(['voters'], overlay);
    await validate(manifests);
    const secrets = [...(await renderSecret('weir:password')), QUOTA_TLS];
    const pods = await startPods([...manifests, ...secrets], redis.ports);
    await waitUntilReady(pods);
    expect(await countAllowed(pods.server, 12, { user: 'ann' })).toBe(5);
    await expectCleanStatus(pods.server[0]!, 5);
  });
});
