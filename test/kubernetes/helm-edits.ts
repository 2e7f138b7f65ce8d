/**
 * Follows the manual's removal of a limits file and a setting, and the runbook's emergency edit, on an installed release.
 * Upgrades and a rollback follow them, because a wrong command succeeds, and only a later Helm command fails.
 */
import { resolveEnv, resolveFiles } from '../shipped/rendered-pods.ts';
import { readCodeBlock } from '../support/docs/code-blocks.ts';

/** Runs a script beside `k8s` and `limits/shop.yaml`, and returns its stdout. Rejects if a command fails. */
type RunInClone = (script: string) => Promise<string>;

const UPGRADE = 'helm upgrade weir k8s/chart --namespace weir --reuse-values';

/** Sets EDITOR to a script that changes the limit in its file. */
const useEditor = (limit: number): string =>
  `echo 'sed -i -E "s/requests_per_unit: [0-9]+/requests_per_unit: ${limit}/" "$1"' > editor
export EDITOR="sh $PWD/editor"`;

const editAsPrinted = (limit: number): string =>
  `${useEditor(limit)}\n${readCodeBlock('runbooks.md', 'configmap weir-limits')}`;

const upgradeLimit = (limit: number): string => `${useEditor(limit)}
$EDITOR limits/shop.yaml
${UPGRADE} --set-file 'limits.files.shop\\.yaml=limits/shop.yaml'`;

const ADD = `sed 's/domain: shop/domain: old/' limits/shop.yaml > old.yaml
${UPGRADE} --set-file 'limits.files.old\\.yaml=old.yaml' --set settings.SHADOW_MODE=true`;
const REMOVE = readCodeBlock('guides/kubernetes.md', 'SHADOW_MODE=null');

const STEPS = {
  'add a file and a setting': ADD,
  'removal with --reuse-values': REMOVE.replace('--reset-then-reuse-values', '--reuse-values'),
  'repeat without --set': REMOVE.replaceAll(/--set \S+/g, ''),
  'add both again': ADD,
  'printed removal': REMOVE,
  'printed emergency edit': editAsPrinted(500),
  'put the edit in the values': upgradeLimit(500),
  'later upgrade': upgradeLimit(200),
  'second emergency edit': editAsPrinted(900),
  rollback: 'helm rollback weir --namespace weir',
  'third emergency edit': editAsPrinted(700),
  'upgrade without the edit': UPGRADE,
  'kubectl edit': `${useEditor(300)}\nkubectl -n weir edit configmap weir-limits`,
  'upgrade after kubectl edit': upgradeLimit(100),
  'repeat with --force-conflicts': `${upgradeLimit(100)} --force-conflicts`,
};

/** Lists the files that the cluster gives the replicas, each with its limit, and `SHADOW_MODE` if it is set. */
async function describeRelease(run: RunInClone): Promise<string> {
  const { items } = JSON.parse(await run('kubectl -n weir get deployment,configmap --output json'));
  const files = Object.entries(resolveFiles(items, 'server')).map(
    ([path, text]) => `${path.split('/').at(-1)}: ${/requests_per_unit: (\d+)/.exec(text)?.[1]}`,
  );
  const settings = 'SHADOW_MODE' in resolveEnv(items, 'server') ? ['SHADOW_MODE'] : [];
  return [...files, ...settings].join(', ');
}

/** Returns what is active after each step, or the step's error. */
export async function followHelmEdits(run: RunInClone): Promise<Record<string, string>> {
  const results: Record<string, string> = {};
  for (const [name, script] of Object.entries(STEPS))
    results[name] = await run(script).then(() => describeRelease(run), String);
  return results;
}
