/**
 * rollout.test.ts runs this script in an isolated network. It runs the deployment guide's Helm block as printed, upgrades the
 * release, follows the manual's edits of it, and prints the results as JSON.
 */
import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import packageJson from '../../package.json' with { type: 'json' };
import { readCodeBlock } from '../support/docs/code-blocks.ts';
import { runShell } from '../support/docs/page-shell.ts';
import { Cluster, type ClusterOptions, until } from './cluster.ts';
import { followHelmEdits } from './helm-edits.ts';
import { buildRedis } from './redis.ts';

const K8S = fileURLToPath(new URL('../../k8s', import.meta.url));
const LIMITS = `domain: shop
descriptors:
  - { key: user, rate_limit: { unit: year, requests_per_unit: 5 } }
`;
/** The guide's replicas reserve all of a two-core node, so the new replica requests no CPU. */
const UPGRADE = `helm package k8s/chart --version ${packageJson.version}+0123456789ab
helm upgrade weir weir-*.tgz --namespace weir --reuse-values --wait \\
  --set replicas=1,podLabels.upgraded=yes --set-string resources.requests.cpu=0 \\
  --set podSecurityContext.runAsUser=1000680000,podSecurityContext.runAsGroup=,podSecurityContext.fsGroup=
helm test weir --namespace weir`;
const LIST_SNAPSHOT_OWNERS = `const folder = process.env.SNAPSHOT_DIR;
JSON.stringify(fs.readdirSync(folder).map((name) => fs.statSync(path.join(folder, name)).uid))`;

const [options, helm] = JSON.parse(process.argv[2] ?? '') as [ClusterOptions, string];
const cluster = await Cluster.start(options);

function runInClone(script: string): Promise<string> {
  const setup = `export KUBECONFIG='${cluster.kubeconfig}' PATH='${dirname(helm)}':"$PATH"
ln -s '${K8S}' k8s
mkdir limits && mv shop.yaml limits`;
  return runShell(`${setup}\n${script}`, { 'shop.yaml': LIMITS });
}

// The guide's Redis is `redis.example`.
cluster.kubectl('create', 'namespace', 'example');
await until(
  () => cluster.kubectl('get', '--namespace=example', 'serviceaccount', 'default') !== '',
);
cluster.apply(...buildRedis('example'));
const installed = await runInClone(readCodeBlock('guides/kubernetes.md', 'helm install'));

cluster.kubectl('label', 'namespace', 'weir', 'pod-security.kubernetes.io/enforce=restricted');
const upgraded = await runInClone(UPGRADE);
const [pod] = await cluster.list('pods', 'upgraded=yes');
const runInPod = (...command: string[]): string =>
  cluster.kubectl('exec', '--namespace=weir', pod?.['metadata'].name, '--', ...command);
const user = Number(runInPod('node', '-p', 'process.getuid()'));
runInPod('weir', 'override', 'set', 'shop', 'user=ann', '--limit', '9/year', '--reason', 'test');
let snapshotOwners: number[] = [];
await until(() => {
  snapshotOwners = JSON.parse(runInPod('node', '-p', LIST_SNAPSHOT_OWNERS));
  return snapshotOwners.length > 0;
});

const edits = await followHelmEdits(runInClone);

process.stdout.write(JSON.stringify({ installed, upgraded, user, snapshotOwners, edits }));
process.exit(0);
