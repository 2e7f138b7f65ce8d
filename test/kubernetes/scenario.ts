/**
 * rollout.test.ts runs this script in an isolated network. It installs the chart, and prints the call results of each
 * step as JSON.
 */
import { execFile } from 'node:child_process';
import { chmodSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { H2Client } from '../support/clients/h2-client.ts';
import { Cluster, type ClusterOptions, type Manifest, until } from './cluster.ts';
import { isReady } from './dns.ts';
import { buildRedis } from './redis.ts';
import { type Count, Traffic } from './traffic.ts';

const CHART = fileURLToPath(new URL('../../k8s/chart', import.meta.url));
const VOTERS = 3;
const WAIT = ['--wait', '--timeout=300s'];
/** One small limit, one that is never reached, and one leased limit. */
const LIMITS = `domain: shop
descriptors:
  - { key: user, rate_limit: { unit: year, requests_per_unit: 5 } }
  - { key: route, rate_limit: { unit: year, requests_per_unit: 100000000 } }
  - { key: tenant, value: big, rate_limit: { unit: year, requests_per_unit: 100000000, quota: leased } }
`;
const VALUES = {
  fullnameOverride: 'weir',
  image: { registry: 'localhost', tag: 'latest' },
  redis: { url: 'redis:6379' },
  limits: { files: { 'shop.yaml': LIMITS } },
  quota: { voters: { enabled: true, replicas: VOTERS }, insecure: true },
  metrics: { podMonitor: { enabled: true }, prometheusRule: { enabled: true }, dashboards: true },
  // The test's DNS records have a TTL of 1 s.
  drainDelaySeconds: 5,
  // A machine that runs a whole cluster is slow.
  settings: { REDIS_TIMEOUT: '1s', QUOTA_TIMEOUT: '1s' },
};

/** This user can log in, but cannot use Weir's keys. */
const DENIED_USER = ['--user', 'denied', 'on', '>made-up', '~other:*', '+@all'];

/** The cluster has no volume provisioner. */
function createVolumes(state: string): Manifest[] {
  return Array.from({ length: VOTERS }, (_, index) => {
    const path = join(state, `disk-${index}`);
    mkdirSync(path);
    chmodSync(path, 0o777);
    const capacity = { storage: '1Gi' };
    const spec = { capacity, accessModes: ['ReadWriteOnce'], hostPath: { path } };
    return {
      apiVersion: 'v1',
      kind: 'PersistentVolume',
      metadata: { name: `disk-${index}` },
      spec,
    };
  });
}

const [options, helmPath, crds] = JSON.parse(process.argv[2] ?? '') as [
  ClusterOptions,
  string,
  string,
];
const cluster = await Cluster.start(options);
const log = (text: string): boolean => process.stderr.write(`${text}\n`);
log('the cluster is ready');

async function helm(command: string, ...args: readonly string[]): Promise<void> {
  const flags = [`--kubeconfig=${cluster.kubeconfig}`, '--namespace=default'];
  await promisify(execFile)(helmPath, [command, 'weir', ...args, ...flags]);
  log(`helm ${command}`);
}

function listPods(component: string): Promise<Manifest[]> {
  return cluster.list('pods', `app.kubernetes.io/component=${component}`);
}

async function countReady(component: string): Promise<number> {
  const pods = await listPods(component);
  return pods.filter(({ metadata, status }) => !metadata.deletionTimestamp && isReady(status))
    .length;
}

/** Returns the voter whose metrics report it as the leader. */
async function findLeader(): Promise<string | undefined> {
  for (const { metadata, status } of await listPods('voter')) {
    const page = await fetch(`http://${status.podIP}:9090/metrics`).then((response) =>
      response.text(),
    );
    if (/^weir_quota_leader 1$/m.test(page)) return metadata.name;
  }
  return undefined;
}

/** Scrapes the targets of the stored PodMonitor, and returns the component of each pod that serves Weir's metrics. */
async function scrapeMonitoredPods(): Promise<string[]> {
  const { spec } = JSON.parse(cluster.kubectl('get', 'podmonitor', 'weir', '-o=json'));
  const [{ port, path = '/metrics' }] = spec.podMetricsEndpoints;
  const selector = Object.entries(spec.selector.matchLabels).map((label) => label.join('='));
  const components: string[] = [];
  for (const pod of await cluster.list('pods', selector.join())) {
    const { containerPort } = pod.spec.containers[0].ports.find(
      ({ name }: Manifest) => name === port,
    );
    const response = await fetch(`http://${pod.status.podIP}:${containerPort}${path}`);
    if (/^weir_/m.test(await response.text()))
      components.push(pod.metadata.labels['app.kubernetes.io/component']);
  }
  return components.toSorted();
}

/** Uses SIGKILL, like the OOM killer. */
function killPodProcess(pod: string): void {
  const [pid] = readdirSync('/proc').filter((name) => {
    if (!/^\d+$/.test(name)) return false;
    try {
      const environment = readFileSync(`/proc/${name}/environ`, 'utf8').split('\0');
      return environment.includes(`QUOTA_NODE_ID=${pod}`);
    } catch {
      // The process has exited or is a kernel thread.
      return false;
    }
  });
  process.kill(Number(pid), 'SIGKILL');
}

cluster.kubectl('create', `--filename=${crds}`);
await until(() => cluster.kubectl('get', 'podmonitors,prometheusrules') === '');
cluster.apply(...createVolumes(options.state), ...buildRedis('default', DENIED_USER));
const values = join(options.state, 'values.json');
writeFileSync(values, JSON.stringify(VALUES));
const release = [CHART, `--values=${values}`];
await helm('install', ...release, ...WAIT);
await until(async () => (await findLeader()) !== undefined);
const monitored = await scrapeMonitoredPods();
await helm('test', '--timeout=120s');

const ip = cluster.kubectl('get', 'service', 'weir', '-o=jsonpath={.spec.clusterIP}');
const address = `http://${ip}:8081`;
const buildRequest = (...entries: [string, string][]) => ({
  domain: 'shop',
  descriptors: entries.map(([key, value]) => ({ entries: [{ key, value }] })),
});
/** Each call has its own connection, so the calls reach both replicas. */
async function exceedLimit(user: string): Promise<unknown[]> {
  const codes: unknown[] = [];
  for (let time = 0; time < 6; time++) {
    using client = await H2Client.open(address);
    codes.push((await client.call(buildRequest(['user', user])))['overallCode']);
  }
  return codes;
}
const codes = await exceedLimit('ann');

const steps: Record<string, Count> = {};
const traffic = new Traffic(address, buildRequest(['route', 'search'], ['tenant', 'big']));
async function during(name: string, change: () => Promise<void>): Promise<void> {
  await change();
  await until(
    async () => (await countReady('server')) === 2 && (await countReady('voter')) === VOTERS,
  );
  await until(async () => (await findLeader()) !== undefined);
  steps[name] = await traffic.take();
  log(`${name}: ${JSON.stringify(steps[name])}`);
}
await during('upgrade', () => helm('upgrade', ...release, '--set=podLabels.new=yes', ...WAIT));
await during('rollback', () => helm('rollback', ...WAIT));
await during('eviction', async () =>
  cluster.evict((await listPods('server'))[0]?.['metadata'].name),
);
await during('killed leader', async () => {
  const leader = (await findLeader()) as string;
  killPodProcess(leader);
  // The pod counts as ready until the kubelet notices. The next step stops a second voter, so this one must be back.
  await until(async () => {
    const pod = (await listPods('voter')).find(({ metadata }) => metadata.name === leader);
    return (await fetch(`http://${pod?.['status'].podIP}:8080/ready`)).ok;
  });
});

async function listServers(): Promise<{ name: string; isReady: boolean; response: string }[]> {
  const pods = (await listPods('server')).filter(({ metadata }) => !metadata.deletionTimestamp);
  return Promise.all(
    pods.map(async ({ metadata, status }) => ({
      name: metadata.name,
      isReady: isReady(status),
      response: await (await fetch(`http://${status.podIP}:8080/ready`)).text(),
    })),
  );
}
const before = await listServers();
const deniedFlags = ['--set=settings.REDIS_AUTH=denied:made-up', '--wait', '--timeout=60s'];
const upgrade = await helm('upgrade', ...release, ...deniedFlags).then(() => 'succeeded', String);
await until(async () => (await listServers()).every(({ response }) => response !== 'starting\n'));
const denied = { upgrade, before, after: await listServers(), codes: await exceedLimit('bob') };
steps['denied user'] = await traffic.take();
log(`denied user: ${JSON.stringify({ ...denied, ...steps['denied user'] })}`);
await traffic.stop();

process.stdout.write(JSON.stringify({ monitored, codes, steps, denied }));
process.exit(0);
