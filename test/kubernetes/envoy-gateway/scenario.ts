/**
 * guide.gateway.test.ts runs this script in an isolated network. It follows the Envoy Gateway guide and runbook, stops at the
 * first wrong result, and prints its measurements as JSON.
 */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { parse } from 'yaml';
import { readProjectFile } from '../../integration/gateways/scenarios.ts';
import { readCodeBlock } from '../../support/docs/code-blocks.ts';
import { Cluster, type ClusterOptions, type Manifest, until } from '../cluster.ts';
import { isReady } from '../dns.ts';
import { OLD_IMAGE, USER_VALUES, WEIR_IMAGE } from '../gateways/images.ts';
import { GATEWAY_IP, Operator } from '../gateways/operator.ts';
import { runSteps } from '../gateways/run-steps.ts';
import { Tally, type TallyResult } from '../gateways/tally.ts';
import { type Programs, PUBLISHED_CHART } from './programs.ts';

const HERE = 'test/kubernetes/envoy-gateway';
const KUBECTL = 'kubectl --namespace envoy-gateway-system';
const HELM = 'helm --namespace envoy-gateway-system';
const WEIR = `${KUBECTL} exec deployment/envoy-ratelimit -- weir`;
const RESTART_CONTROLLER = `${KUBECTL} rollout restart deployment/envoy-gateway
  ${KUBECTL} rollout status deployment/envoy-gateway`;
/** The address of the Service in redis.yaml. */
const REDIS_IP = '198.18.12.201';
const DAILY = 'http://shop.example/daily';
const TALLY = `http://${GATEWAY_IP}/tally`;
const TALLY_LIMIT = 1_000_000;
const OUTAGE_LIMIT = 200;
const TIMEOUT_TRIAL_MS = 60_000;
/** Identify the guide's code blocks. */
const [SWAP, WAIT, CHECK] = [
  'envoy-gateway-values.yaml\n',
  'kubectl wait',
  'check-shared-count.sh',
];
const POLICY = readCodeBlock('getting-started/envoy-gateway.md', 'kind: BackendTrafficPolicy');

const [options, programs] = JSON.parse(process.argv[2] ?? '') as [ClusterOptions, Programs];
const cluster = await Cluster.start(options);
const operator = new Operator({
  guide: 'getting-started/envoy-gateway.md',
  kubeconfig: cluster.kubeconfig,
  path: [programs.bin],
  replacement: [PUBLISHED_CHART, programs.chart],
});

/** Applies the guide's policy to another route, with a daily limit. It is not shared, so that both kinds of rule run. */
function limitRoute(name: string, requests: number): Promise<string> {
  const policy = parse(POLICY);
  policy.metadata.name = name;
  policy.spec.targetRefs[0].name = name;
  const limit = { requests, unit: 'Day' };
  Object.assign(policy.spec.rateLimit.global.rules[0], { limit, shared: undefined });
  return operator.run('kubectl apply -f -', JSON.stringify(policy));
}

function listPods(): Promise<Manifest[]> {
  return cluster.list('pods', 'app.kubernetes.io/name=envoy-ratelimit');
}

/** Waits until only two rate limit pods exist, which are ready and satisfy `isExpected`. */
function waitForPods(isExpected: (container: Manifest, pod: Manifest) => boolean): Promise<void> {
  return until(async () => {
    const pods = await listPods();
    const isDone = (pod: Manifest): boolean =>
      isReady(pod.status) &&
      !pod.metadata.deletionTimestamp &&
      isExpected(pod.spec.containers[0], pod);
    return pods.length === 2 && pods.every(isDone);
  });
}

const readVariable = ({ env }: Manifest, name: string): string | undefined =>
  env.find((variable: Manifest) => variable.name === name)?.value;

/** Waits until a new user gets 5 of 7 requests through. */
function waitForDailyLimit(): Promise<void> {
  const send = () => operator.send(7, DAILY, crypto.randomUUID());
  return until(async () => (await send()) === '200 200 200 200 200 429 429');
}

/** Runs the runbook's first `weir` or `kubectl` command for Envoy Gateway that contains `text`. */
function followRunbook(text: string): Promise<string> {
  const [, section = ''] = readProjectFile('docs/runbooks.md').split('### Envoy Gateway\n');
  const commands = Array.from(section.matchAll(/`((?:weir|kubectl) [^`]+)`/g), ([, line]) => line);
  const command = commands.find((line) => line?.includes(text));
  assert(command, `the runbook has no command with ${text}`);
  return operator.run(
    `ns=envoy-gateway-system app=envoy-ratelimit\n${command.replace(/^weir/, WEIR)}`,
  );
}

async function installOldGateway(): Promise<void> {
  await operator.run(`kubectl apply -f ${HERE}/redis.yaml`);
  const applyCrds = `helm show crds ${PUBLISHED_CHART} | kubectl apply --server-side -f -`;
  await until(async () => (await operator.run(applyCrds)) !== '');
  await operator.run(`${HELM} install eg ${PUBLISHED_CHART} --skip-crds --timeout 10m \\
      --values ${HERE}/fixture-values.yaml --values ${USER_VALUES}
    kubectl create secret tls site --cert test/protocol/tls/server.pem --key test/protocol/tls/server.key.pem
    kubectl apply -f ${HERE}/site.yaml`);
  await operator.run('kubectl apply -f -', POLICY);
  await limitRoute('daily', 5);
  await limitRoute('tally', TALLY_LIMIT);
  await waitForPods(({ image }) => image === OLD_IMAGE);
  await waitForDailyLimit();
  assert.equal(await operator.send(3, DAILY, 'ann'), '200 200 200');
  await assert.rejects(operator.follow(CHECK), /FAILED: .* does not run Weir/);
}

async function swap(): Promise<void> {
  const [before] = await listPods();
  for (const text of ['.patch == null', 'KEY_FORMAT', SWAP, WAIT]) await operator.follow(text);
  assert.match(await operator.follow(CHECK), /OK: 2 replicas share one exact count/);
  await waitForPods(({ image }) => image === WEIR_IMAGE);
  const [after] = await listPods();
  const listOwn = (pod?: Manifest): string[] =>
    [pod?.spec.containers[0].env, pod?.spec.containers[0].volumeMounts, pod?.spec.volumes]
      .flat()
      .map((item) => JSON.stringify(item));
  assert.deepEqual(
    listOwn(before).filter((item) => !listOwn(after).includes(item)),
    [],
  );
  assert.equal(await operator.send(7, DAILY, 'ann'), '200 200 429 429 429 429 429');
  assert.equal(await operator.send(3, DAILY, 'bob'), '200 200 200');
  await checkListeners();
  const log = await operator.run(`${KUBECTL} logs deployment/envoy-ratelimit`);
  assert.doesNotMatch(log, /is not a setting/);
}

async function checkListeners(): Promise<void> {
  const expected = readCodeBlock('getting-started/envoy-gateway.md', '200 429').trim();
  assert.equal(await operator.follow('for url in'), expected);
}

async function tallyThroughChanges(): Promise<TallyResult> {
  const tally = new Tally(TALLY, 'steady');
  await limitRoute('tally', 2 * TALLY_LIMIT);
  await until(() => tally.limit === 2 * TALLY_LIMIT);

  const oldNames = new Set((await listPods()).map(({ metadata }) => metadata.name));
  await operator.run(`${KUBECTL} rollout restart deployment/envoy-ratelimit`);
  // The last old pod is still draining when the check starts.
  await operator.follow(WAIT);
  await operator.follow(CHECK);
  await waitForPods((_, { metadata }) => !oldNames.has(metadata.name));

  // The runbook says that the controller reverts the variables that it sets, and leaves added ones.
  await operator.run(`${KUBECTL} set env deployment/envoy-ratelimit LOG_LEVEL=warn ADDED=yes
    ${RESTART_CONTROLLER}`);
  await waitForPods(
    (container) =>
      readVariable(container, 'LOG_LEVEL') === 'info' && readVariable(container, 'ADDED') === 'yes',
  );
  await limitRoute('tally', TALLY_LIMIT);
  await until(() => tally.limit === TALLY_LIMIT);

  const result = await tally.stop();
  const { sent } = result;
  assert.deepEqual(result, { sent, failedOpen: 0, failed: 0, counted: sent });
  const redis = new Redis(6379, REDIS_IP, { password: 'secret' });
  assert.deepEqual(await redis.mget(await redis.keys('*tally*steady*')), [String(sent)]);
  redis.disconnect();
  return result;
}

async function rollOutWrongSetting(): Promise<void> {
  const oldNames = new Set((await listPods()).map(({ metadata }) => metadata.name));
  await operator.run(`${KUBECTL} set env deployment/envoy-ratelimit REDIS_AUTH=wrong`);
  await until(async () => {
    const pod = (await listPods()).find(({ metadata }) => !oldNames.has(metadata.name));
    const response = await fetch(`http://${pod?.status.podIP}:8080/healthcheck`);
    return response.status === 500 && (await response.text()).includes('password is wrong');
  });
  const ready = (await listPods()).filter(({ status }) => isReady(status));
  assert.deepEqual(new Set(ready.map(({ metadata }) => metadata.name)), oldNames);
  await operator.run(`${KUBECTL} rollout undo deployment/envoy-ratelimit`);
  await waitForPods((_, { metadata }) => oldNames.has(metadata.name));
}

async function detectSeparateCounts(): Promise<void> {
  await operator.run(`${KUBECTL} set env deployment/envoy-ratelimit BACKEND_TYPE=memory`);
  await waitForPods((container) => readVariable(container, 'BACKEND_TYPE') === 'memory');
  await assert.rejects(operator.follow(CHECK), /FAILED: \S+ has counted [012] of 3 requests/);
  await operator.run(`${KUBECTL} set env deployment/envoy-ratelimit BACKEND_TYPE-`);
  await waitForPods((container) => readVariable(container, 'BACKEND_TYPE') === undefined);
}

async function takeEmergencyActions(): Promise<void> {
  const urls = ['http', 'https'].flatMap((scheme) =>
    ['/', '/tally'].map((path) => `${scheme}://shop.example${path}`),
  );
  /** Several requests reach both replicas. */
  const waitForStatus = (status: string, user: string, targets = urls) =>
    until(async () => {
      const statuses = await Promise.all(targets.map((url) => operator.send(4, url, user)));
      return statuses.flatMap((text) => text.split(' ')).every((actual) => actual === status);
    });
  await followRunbook("set '*' '*=eve'");
  await waitForStatus('429', 'eve');
  await waitForStatus('200', 'carol');
  await followRunbook("clear '*' '*=eve'");
  await waitForStatus('200', 'eve');
  await followRunbook("set '*' --mode open");
  await waitForStatus('200', 'ann', [DAILY]);
  await followRunbook("clear '*' --reason");
  await waitForStatus('429', 'ann', [DAILY]);
  await followRunbook('component=proxy');
  await operator.run(
    `${KUBECTL} rollout status deployment --selector app.kubernetes.io/component=proxy`,
  );
  await waitForDailyLimit();
}

async function addOwnLimits(): Promise<void> {
  await operator.follow('enableEnvoyPatchPolicy');
  await operator.run(`kubectl apply -f k8s/gateways/envoy-gateway-patch.yaml
    helm install weir k8s/chart --namespace weir --wait --timeout 10m \\
      --set image.repository=${WEIR_IMAGE.split(':')[0]} --set limits.existingConfigMap=gateway-limits \\
      --set redis.url=redis.redis-system.svc.cluster.local:6379 --set redis.existingSecret=redis \\
      --set resources.requests.cpu=100m --set-string settings.REDIS_TIMEOUT=1s`);
  // Only the patch limits this route to 100 requests per minute.
  const waitForPatch = () =>
    until(async () => (await operator.send(250, TALLY, crypto.randomUUID())).includes('429'));
  await waitForPatch();
  await operator.follow(SWAP);
  await operator.run(`${KUBECTL} rollout status deployment/envoy-gateway`);
  assert.match(
    await operator.run(`${KUBECTL} get configmap envoy-gateway-config -o yaml`),
    /enableEnvoyPatchPolicy: true/,
  );
  await waitForPatch();
  assert.match(await operator.follow(CHECK), /^2 replicas, 1 rule set.*OK: 2 replicas/s);
  const ownCheck = readCodeBlock('getting-started/istio.md', CHECK);
  assert.match(await operator.run(ownCheck), /2 replicas, 1 rule set.*OK: 2 replicas/s);
  await operator.run(`kubectl delete -f k8s/gateways/envoy-gateway-patch.yaml
    helm uninstall weir --namespace weir`);
}

async function goBack(): Promise<void> {
  await operator.follow('helm rollback', 'revision=1');
  await waitForPods(({ image, envFrom }) => image === OLD_IMAGE && envFrom === undefined);
  await waitForDailyLimit();
  assert.equal(await operator.send(3, DAILY, 'bob'), '200 200 429');
}

/** Returns how many calls fail open with the shipped timeout. That depends on the machine, so it is only reported. */
async function installAnew(): Promise<TallyResult> {
  await operator.run(`${HELM} upgrade eg ${PUBLISHED_CHART} --reset-values --values ${HERE}/fixture-values.yaml
    ${RESTART_CONTROLLER}
    ${KUBECTL} delete --ignore-not-found configmap/weir-settings deployment/envoy-ratelimit`);
  await operator.follow('envoy-gateway-enable-values.yaml');
  await operator.follow(WAIT);
  await waitForPods(({ image }) => image === WEIR_IMAGE);
  await waitForDailyLimit();
  assert.match(await operator.follow(CHECK), /OK: 2 replicas/);
  const tally = new Tally(TALLY, 'trial');
  await sleep(TIMEOUT_TRIAL_MS);
  return tally.stop();
}

/** Redis loses its counts, so this step comes last. Each `send` uses one connection. */
async function stopRedis(): Promise<{ allowedInOutage: number }> {
  const tally = new Tally(TALLY, 'probe');
  await limitRoute('tally', OUTAGE_LIMIT);
  await until(() => tally.limit === OUTAGE_LIMIT);
  await tally.stop();
  const countAllowed = async (requests: number): Promise<number> =>
    (await operator.send(requests, TALLY, 'dan')).split(' ').filter((status) => status === '200')
      .length;
  const half = OUTAGE_LIMIT / 2;
  assert.equal(await countAllowed(half), half);
  await operator.run(
    'kubectl --namespace redis-system delete deployment/redis --cascade=foreground',
  );
  await waitForPods(({ image }) => image === WEIR_IMAGE);
  assert.equal(await countAllowed(half), half);
  // Failing open would pass so far too. Each of the two pods may allow the half that remained.
  const excess = await countAllowed(2 * OUTAGE_LIMIT);
  assert(excess < OUTAGE_LIMIT, `${excess} requests above the limit were allowed`);
  return { allowedInOutage: half + excess };
}

const STEPS = {
  installOldGateway,
  swap,
  tallyThroughChanges,
  rollOutWrongSetting,
  detectSeparateCounts,
  takeEmergencyActions,
  addOwnLimits,
  goBack,
  installAnew,
  stopRedis,
};
const LOGS = `${KUBECTL} logs --selector app.kubernetes.io/name=envoy-ratelimit --prefix --tail=30`;
await runSteps(STEPS, operator, LOGS);
