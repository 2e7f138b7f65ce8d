/** Fetches or builds the programs that every gateway's test runs, and caches them in `.cache/kubernetes`. */
import { mkdirSync, readFileSync, renameSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { fromApt, fromConda, fromPath, isProgram } from '../../../scripts/program-sources.mjs';
import { buildGoProgram } from '../../integration/gateways/go-build.ts';
import type { Gateway } from '../../integration/gateways/scenarios.ts';
import { CLIENT_PACKAGES } from '../../shipped/kubernetes-tools.ts';
import type { ClusterOptions } from '../cluster.ts';
import { installKubernetesPrograms } from '../programs.ts';

export const HOME = fileURLToPath(new URL('../../../.cache/kubernetes', import.meta.url));
export const PAUSE_IMAGE = 'localhost/pause:1';

/** These packages also contain a kubelet, which must not run because it changes the host's kernel settings. */
const CONDA_PACKAGES = {
  'linux-64/kubernetes-server-1.34.3-h6950dcc_0.conda':
    '631a0431adb3dde7c9599b4dc0f8b8b2c53d2c7bb3b1dc558f66adef0024c907',
  'linux-64/kubernetes-node-1.34.3-h6950dcc_0.conda':
    'd1f62e267993e810823d9feecd9937b0295115d285a703e345630a9df4131c16',
  ...CLIENT_PACKAGES,
};

export interface ClusterPrograms {
  /** The directory of the control plane, kube-proxy, kubectl and Helm. */
  readonly bin: string;
  readonly kubelet: string;
}

export async function installClusterPrograms(): Promise<ClusterPrograms> {
  mkdirSync(HOME, { recursive: true });
  for (const program of ['curl', 'jq']) {
    try {
      fromPath(program);
    } catch {
      fromApt(program, program);
    }
  }
  return {
    bin: dirname(await fromConda(CONDA_PACKAGES, join(HOME, 'conda'), 'helm')),
    kubelet: join(await installKubernetesPrograms(['node']), 'node'),
  };
}

export function buildClusterOptions(
  gateway: Gateway,
  { bin, kubelet }: ClusterPrograms,
  images: string,
): ClusterOptions {
  const state = join(HOME, `${gateway}-state`);
  const kubectl = join(bin, 'kubectl');
  return { programs: bin, kubelet, kubectl, images, pauseImage: PAUSE_IMAGE, state };
}

/** The recorder's module pins the gateway's version, so the recordings and the live test use the same one. */
const getModuleFolder = (gateway: Gateway): string =>
  fileURLToPath(new URL(`../../integration/gateways/recorders/${gateway}`, import.meta.url));

/** Returns the version of a Go module, without the leading v. */
export function readModuleVersion(gateway: Gateway, module: string): string {
  const text = readFileSync(join(getModuleFolder(gateway), 'go.mod'), 'utf8');
  const [, version] = new RegExp(`${module} v(\\S+)`).exec(text) ?? [];
  if (version === undefined) throw new Error(`the ${gateway} recorder does not require ${module}`);
  return version;
}

/** Builds one of the tools in a recorder's module, unless `path` exists. */
export async function ensureTool(
  gateway: Gateway,
  source: string,
  path: string,
  variables: readonly string[] = [],
): Promise<void> {
  if (isProgram(path)) return;
  mkdirSync(dirname(path), { recursive: true });
  await buildGoProgram(getModuleFolder(gateway), source, `${path}.new`, variables);
  renameSync(`${path}.new`, path);
}
