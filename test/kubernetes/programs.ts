/** Installs the cluster's programs from Debian, or builds them from source. */
import { execFile } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { fromApt, fromPath, isProgram } from '../../scripts/program-sources.mjs';

const SOURCES = fileURLToPath(new URL('./programs', import.meta.url));
const FOLDER = fileURLToPath(new URL('../../.cache/kubernetes/1.36.3', import.meta.url));
const VERSION = 'k8s.io/component-base/version';
const FLAGS = `-s -w -X ${VERSION}.gitVersion=v1.36.3 -X ${VERSION}.gitMajor=1 -X ${VERSION}.gitMinor=36`;
const KUBERNETES = ['kube-apiserver', 'kube-controller-manager', 'kube-proxy', 'kube-scheduler'];
const BRIDGE = '/usr/lib/cni/bridge';

/**
 * Returns the directory of the Kubernetes binaries. `node` is the kubelet. The first build takes 10 CPU minutes and
 * 2 GB.
 */
export async function installKubernetesPrograms(
  names: readonly string[] = ['node', ...KUBERNETES],
): Promise<string> {
  for (const [name, program] of [
    ['containerd', 'containerd'],
    ['etcd-server', 'etcd'],
    ['iptables', 'iptables'],
  ] as const) {
    try {
      fromPath(program);
    } catch {
      fromApt(name, program);
    }
  }
  if (!isProgram(BRIDGE)) fromApt('containernetworking-plugins', 'sh');
  if (names.every((name) => isProgram(join(FOLDER, name)))) return FOLDER;
  mkdirSync(FOLDER, { recursive: true });
  const packages = names.map((name) =>
    name === 'node' ? './node' : `k8s.io/kubernetes/cmd/${name}`,
  );
  const half = Math.max(1, Math.floor(availableParallelism() / 2));
  const flags = ['-p', String(half), '-trimpath', '-ldflags', FLAGS, '-o', `${FOLDER}/`];
  await promisify(execFile)('nice', ['go', 'build', ...flags, ...packages], { cwd: SOURCES });
  return FOLDER;
}
