/**
 * rollout.test.ts runs this script in an isolated network. It rolls the chart out with an invalid limits file and during a
 * Redis outage, stops at the first wrong result, and prints its measurements as JSON.
 */
import assert from 'node:assert/strict';
import { dirname } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { H2Client } from '../support/clients/h2-client.ts';
import { Cluster, type ClusterOptions, type Manifest, until } from './cluster.ts';
import { isReady } from './dns.ts';
import { Operator } from './gateways/operator.ts';
import { runSteps } from './gateways/run-steps.ts';
import {
  ABUSER_PAUSE_MS,
  expectReachableSiblings,
  limitThroughOutage,
  OUTAGE_LIMIT,
} from './outage.ts';
import { buildRedis } from './redis.ts';

const [FREE_LIMIT, PRO_LIMIT] = [2, 5];
const LIMITS = `domain: shop
descriptors:
  - { key: user, rate_limit: { unit: year, requests_per_unit: ${OUTAGE_LIMIT} } }
  - { key: customer, rate_limit: { unit: year, requests_per_unit: ${FREE_LIMIT}, plans: { pro: ${PRO_LIMIT} } } }
`;
const WITHOUT_PLANS = LIMITS.replace(/, plans: .*? }/, '');
const VALUES = {
  image: { registry: 'localhost', tag: 'latest' },
  redis: { url: 'redis:6379', timeout: '1s' },
  drainDelaySeconds: 5,
};
const WEIR = 'kubectl exec deployment/weir -- weir';
/** The kubelet probes readiness every 2 s. */
const STOPPED_ROLLOUT_SECONDS = 10;

const [options, helm] = JSON.parse(process.argv[2] ?? '') as [ClusterOptions, string];
const cluster = await Cluster.start(options);
const operator = new Operator({ kubeconfig: cluster.kubeconfig, path: [dirname(helm)] });

const listPods = (): Promise<Manifest[]> =>
  cluster.list('pods', 'app.kubernetes.io/component=server');

/** A new `revision` replaces the pods. */
function upgrade(revision: string, changes: Manifest = {}, limits = LIMITS): Promise<string> {
  const values = { ...VALUES, podLabels: { revision }, limits: { files: { 'shop.yaml': limits } } };
  const command = 'helm upgrade --install weir k8s/chart --values -';
  return operator.run(command, JSON.stringify({ ...values, ...changes }));
}

/** Waits until only ready pods of this revision remain. */
function waitForRevision(revision: string, count = 2): Promise<void> {
  return until(async () => {
    const pods = await listPods();
    const isDone = ({ metadata, status }: Manifest) =>
      metadata.labels.revision === revision && isReady(status);
    return pods.length === count && pods.every(isDone);
  });
}

async function listReadyAddresses(): Promise<string[]> {
  const ready = (await listPods()).filter(({ status }) => isReady(status));
  return ready.map(({ status }): string => status.podIP).toSorted();
}

/** Takes turns among the addresses, with one connection to each. Returns how many requests were allowed. */
async function send(addresses: readonly string[], descriptor: string, count: number, pauseMs = 0) {
  const [key = '', value = ''] = descriptor.split('=');
  const request = { domain: 'shop', descriptors: [{ entries: [{ key, value }] }] };
  const clients = await Promise.all(addresses.map((ip) => H2Client.open(`http://${ip}:8081`)));
  let allowed = 0;
  for (let index = 0; index < count; index++) {
    const { overallCode } = await clients[index % clients.length]!.call(request);
    if (overallCode === 'OK') allowed += 1;
    await sleep(pauseMs);
  }
  for (const client of clients) client[Symbol.dispose]();
  return allowed;
}

/** Checks that the first new pod stays unready for this reason, and that the old pods stay in service. */
async function expectStoppedRollout(revision: string, reason: RegExp, old: readonly string[]) {
  await until(async () => {
    const [pod] = await cluster.list('pods', `revision=${revision}`);
    return reason.test(await (await fetch(`http://${pod?.status.podIP}:8080/ready`)).text());
  });
  await assert.rejects(
    operator.run(`kubectl rollout status deployment/weir --timeout ${STOPPED_ROLLOUT_SECONDS}s`),
    /timed out/,
  );
  assert.deepEqual(await listReadyAddresses(), old);
}

async function install(): Promise<void> {
  cluster.apply(...buildRedis('default'));
  await upgrade('first', { replicas: 3 });
  await waitForRevision('first', 3);
  for (const name of ['acme', 'bolt'])
    await operator.run(`${WEIR} customer set shop customer=${name} --plan pro --reason test`);
}

function scaleDownAndRollOut(): Promise<void> {
  return expectReachableSiblings(
    () => operator.run(`${WEIR} status || true`),
    async () => {
      await upgrade('first');
      await waitForRevision('first');
      await upgrade('second');
      await waitForRevision('second');
    },
  );
}

/** The chart's example.yaml stays valid, which alone would make a new pod ready. */
async function rollOutInvalidFile(): Promise<void> {
  const old = await listReadyAddresses();
  await upgrade('typo', {}, LIMITS.replace('year', 'yaer'));
  await expectStoppedRollout('typo', /shop\.yaml is invalid/, old);
  // The kubelet updates a volume within about a minute, or at once if the pod's annotations change.
  await operator.run('kubectl annotate pods --selector revision=second edited=yes');
  for (const ip of old) {
    const readMetrics = async () => (await fetch(`http://${ip}:9090/metrics`)).text();
    await until(async () => /^\w+config_load_error [1-9]/m.test(await readMetrics()));
  }
  assert.deepEqual(await listReadyAddresses(), old);
  assert.equal(await send(old, 'customer=free', 10), FREE_LIMIT);
  await upgrade('typo');
  await waitForRevision('typo');
}

async function rollOutWithoutRedis(): Promise<{ pinned: number; abuser: number }> {
  const old = await listReadyAddresses();
  const result = await limitThroughOutage({
    sendPinned: (count) => send(old.slice(0, 1), 'user=pinned', count),
    sendSpread: (count) => send(old, 'user=abuser', count, ABUSER_PAUSE_MS),
    stopRedis: async () => {
      await operator.run('kubectl delete pod redis');
      await upgrade('outage');
      await expectStoppedRollout('outage', /customer records have not loaded/, old);
    },
  });
  assert.equal(await send(old.slice(0, 1), 'customer=acme', 10), PRO_LIMIT);
  // Redis returns empty, so the plans survive only if an old pod restores them.
  cluster.apply(...buildRedis('default'));
  await waitForRevision('outage');
  assert.equal(await send(await listReadyAddresses(), 'customer=bolt', 10), PRO_LIMIT);
  return result;
}

/** Only the ready pods hold the new one back, because it needs no customer records. */
async function rollOutWithoutPlans(): Promise<{ during: number; after: number }> {
  await upgrade('plain', {}, WITHOUT_PLANS);
  await waitForRevision('plain');
  const old = await listReadyAddresses();
  await operator.run('kubectl delete pod redis');
  const before = await send(old.slice(0, 1), 'user=eve', OUTAGE_LIMIT);
  await upgrade('waiting', {}, WITHOUT_PLANS);
  await expectStoppedRollout('waiting', /has not reached a writable Redis/, old);
  const during = before + (await send(await listReadyAddresses(), 'user=eve', OUTAGE_LIMIT));
  cluster.apply(...buildRedis('default'));
  await waitForRevision('waiting');
  return { during, after: await send(await listReadyAddresses(), 'user=eve', OUTAGE_LIMIT) };
}

/** Returns how many requests of a new client the replacement allows while Redis is still down. */
async function replaceOnlyPod(): Promise<number> {
  await upgrade('waiting', { replicas: 1 }, WITHOUT_PLANS);
  await waitForRevision('waiting', 1);
  const [old] = await listPods();
  await operator.run('kubectl delete pod redis');
  await operator.run(`kubectl delete pod ${old?.metadata.name}`);
  await waitForRevision('waiting', 1);
  return send(await listReadyAddresses(), 'user=bob', 2 * OUTAGE_LIMIT);
}

const STEPS = {
  install,
  scaleDownAndRollOut,
  rollOutInvalidFile,
  rollOutWithoutRedis,
  rollOutWithoutPlans,
  replaceOnlyPod,
};
const LOGS = 'kubectl logs --selector app.kubernetes.io/name=weir --prefix --tail=30';
await runSteps(STEPS, operator, LOGS);
